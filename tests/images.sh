#!/usr/bin/env bash
# Checks that what each Dockerfile copies, with .dockerignore, is enough to compile: `make test-images`. Needs root.
#
# The image with Rust cannot be pulled everywhere, so a real builder only copies, and this machine's cargo compiles.
set -euo pipefail
cd "$(dirname "$0")/.."
node=$(realpath "$(tools/get.sh node)")
work=$(mktemp --directory)
trap 'rm -r "$work"' EXIT
echo '{"default": [{"type": "insecureAcceptAnything"}]}' >"$work/policy.json"
libraries=$(find "$node" -type d -path '*/lib/*-linux-gnu' -printf '%p:')

for dockerfile in docker/*.Dockerfile; do
    { echo 'FROM scratch' && grep '^COPY [^-]' "$dockerfile"; } >"$work/Dockerfile"
    PATH=$node/usr/bin:$PATH LD_LIBRARY_PATH=${libraries%:} \
        buildah --root "$work/images" --runroot "$work/run" --storage-driver vfs \
        bud --quiet --isolation chroot --signature-policy "$work/policy.json" \
        --file "$work/Dockerfile" --output "$work/source" . >/dev/null
    cargo check --locked --workspace --bins --manifest-path "$work/source/Cargo.toml" --target-dir target
    rm -r "$work/source"
    echo "$dockerfile copies all that it compiles"
done
