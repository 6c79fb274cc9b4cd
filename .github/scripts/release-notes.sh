#!/usr/bin/env bash
# Prints a version's section of the changelog. Fails unless the tag, Cargo.toml and the changelog agree on the version.
#
# usage: .github/scripts/release-notes.sh TAG
set -euo pipefail
cd "$(dirname "$0")/../.."

tag=${1:?usage: .github/scripts/release-notes.sh TAG}
version=$(sed -En 's/^version = "(.+)"$/\1/p' Cargo.toml)
[[ $tag == "v$version" ]] || { echo "the tag is $tag, but Cargo.toml has the version $version" >&2 && exit 1; }
# A heading is `## 1.2.3`, or `## 1.2.3, not released yet`.
if grep -q "^## ${version}[ ,].*not released yet" CHANGELOG.md; then
    echo "CHANGELOG.md says that $version is not released yet: remove that from its heading, and tag again" >&2
    exit 1
fi
notes=$(awk -F '[ ,]' -v version="$version" '$1 == "##" { is_wanted = $2 == version; next } is_wanted' CHANGELOG.md)
[[ -n $notes ]] || { echo "CHANGELOG.md has no section for $version" >&2 && exit 1; }
# On the page of a release, links are not relative to the repository's files.
manual=$GITHUB_SERVER_URL/$GITHUB_REPOSITORY/blob/$tag/docs
echo "${notes//](docs/]($manual}"
