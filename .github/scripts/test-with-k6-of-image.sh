#!/usr/bin/env bash
# Runs the tests with the k6 version that users get in a cluster, from k6's own release. These include the cluster tests
# that .ci/run has no time for. Needs GH_TOKEN.
set -euo pipefail
cd "$(dirname "$0")/../.."

version=$(sed -En 's|^ARG K6_IMAGE=grafana/k6:([0-9.]+).*|\1|p' docker/agent.Dockerfile)
directory=$(mktemp --directory)
trap 'rm -r "$directory"' EXIT
# For the tests that give up root's rights.
chmod o+x "$directory"
gh release download "v$version" --repo grafana/k6 --pattern '*linux-amd64.tar.gz' --output - |
    tar --extract --gzip --strip-components 1 --directory "$directory"
# The same settings as in .ci/run, so that nothing is compiled again.
CI=true CARGO_INCREMENTAL=0 K6=$directory/k6 .github/scripts/as-root.sh make test test-slow test-cluster
