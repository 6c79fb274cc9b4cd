#!/usr/bin/env python3
"""Describes what is linked into both programs, from the sources that cargo has built them from.

usage: tools/linked.py VERSION TARGET LICENCES SBOM

LICENCES gets the names, the licences and the copyright notices, for people. SBOM gets the same list for programs, in the format CycloneDX.
"""

import json
import subprocess
import sys
import tomllib
from pathlib import Path
from typing import Any

Json = dict[str, Any]

PROGRAMS = ["tminus-agent", "tminus-scheduler"]
NOTICES = ("license", "licence", "copying", "copyright", "notice", "unlicense")


def main(version: str, target: str, licences: str, sbom: str) -> None:
    command = ["cargo", "metadata", "--locked", "--format-version=1", f"--filter-platform={target}"]
    metadata = json.loads(subprocess.run(command, check=True, stdout=subprocess.PIPE).stdout)
    linked = linked_packages(metadata)
    Path(licences).write_text(licence_texts(linked), encoding="utf-8")
    Path(sbom).write_text(json.dumps(bill_of_materials(version, linked), indent=1) + "\n", encoding="utf-8")


def linked_packages(metadata: Json) -> list[Json]:
    """All packages that the programs need when they run. Others are only needed to build or to test them."""
    packages = {package["id"]: package for package in metadata["packages"]}
    nodes = {node["id"]: node for node in metadata["resolve"]["nodes"]}
    waiting = [id for id, package in packages.items() if package["name"] in PROGRAMS]
    found = set(waiting)
    while waiting:
        for dependency in nodes[waiting.pop()]["deps"]:
            is_linked = any(kind["kind"] is None for kind in dependency["dep_kinds"])
            is_macro = any("proc-macro" in target["kind"] for target in packages[dependency["pkg"]]["targets"])
            if is_linked and not is_macro and dependency["pkg"] not in found:
                found.add(dependency["pkg"])
                waiting.append(dependency["pkg"])
    # The packages of this project have no source, as they are not from a registry.
    others = [packages[id] for id in found if packages[id]["source"]]
    return sorted(others, key=lambda package: (package["name"], package["version"]))


def licence_texts(linked: list[Json]) -> str:
    """The notices of all packages. Most have the same texts, so each text is there once, with the packages that have it."""
    lines = [
        "Both programs contain these packages. tminus itself has the Apache License 2.0, see LICENSE.",
        "",
        "They also contain Rust's standard library (Apache-2.0 OR MIT, © the Rust Project contributors) and the system's C library:",
        "in releases musl (MIT, © Rich Felker and others), in builds of your own often the GNU C Library (LGPL-2.1-or-later).",
        "",
    ]
    packages_by_text: dict[str, list[str]] = {}
    for package in linked:
        name = f"{package['name']} {package['version']}"
        lines.append(f"{name}: {package['license']}")
        for file in sorted(Path(package["manifest_path"]).parent.iterdir()):
            if file.is_file() and file.name.lower().startswith(NOTICES):
                text = file.read_text(encoding="utf-8", errors="replace").strip()
                packages_by_text.setdefault(text, []).append(name)
    for text, names in packages_by_text.items():
        lines += ["", "=" * 100, ", ".join(dict.fromkeys(names)), "", text]
    return "\n".join(lines) + "\n"


def bill_of_materials(version: str, linked: list[Json]) -> Json:
    lock = tomllib.loads(Path("Cargo.lock").read_text(encoding="utf-8"))
    checksums = {(package["name"], package["version"]): package.get("checksum") for package in lock["package"]}
    components = []
    for package in linked:
        name, its_version = package["name"], package["version"]
        components.append(
            {
                "type": "library",
                "bom-ref": f"pkg:cargo/{name}@{its_version}",
                "name": name,
                "version": its_version,
                "purl": f"pkg:cargo/{name}@{its_version}",
                # Some old packages write `MIT/Apache-2.0`, which is no valid expression.
                "licenses": [{"expression": package["license"].replace("/", " OR ")}],
                "hashes": [{"alg": "SHA-256", "content": checksums[name, its_version]}],
            }
        )
    program = {"type": "application", "name": "tminus", "version": version, "bom-ref": "tminus"}
    return {
        "bomFormat": "CycloneDX",
        "specVersion": "1.5",
        "version": 1,
        "metadata": {"component": program},
        "components": components,
    }


if __name__ == "__main__":
    if len(sys.argv) != 5:
        sys.exit(__doc__)
    main(*sys.argv[1:])
