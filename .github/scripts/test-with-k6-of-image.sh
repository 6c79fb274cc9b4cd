#!/usr/bin/env bash
# Runs tests with the k6 version that users get in a cluster, from k6's own release. Needs GH_TOKEN.
#
# usage: .github/scripts/test-with-k6-of-image.sh MAKE_TARGET…
set -euo pipefail
(($# > 0)) || { echo "usage: .github/scripts/test-with-k6-of-image.sh MAKE_TARGET…" >&2 && exit 2; }
cd "$(dirname "$0")/../.."

version=$(sed -En 's|^ARG K6_IMAGE=grafana/k6:([0-9.]+).*|\1|p' docker/agent.Dockerfile)
directory=$(mktemp --directory)
trap 'rm -r "$directory"' EXIT
# For the tests that give up root's rights.
chmod o+x "$directory"
gh release download "v$version" --repo grafana/k6 --pattern '*linux-amd64.tar.gz' --output - |
    tar --extract --gzip --strip-components 1 --directory "$directory"
K6=$directory/k6 .github/scripts/as-root.sh make "$@"
