#!/usr/bin/env bash
# Packs the programs of build-linux.sh and build-macos.sh for each system, and writes SHA256SUMS and krew's tminus.yaml.
#
# usage: .github/scripts/pack.sh URL
#
# URL is the address below which the release's files will be.
set -euo pipefail
cd "$(dirname "$0")/../.."

url=${1:?usage: .github/scripts/pack.sh URL}
programs=$(mktemp --directory)
trap 'rm -r "$programs"' EXIT
# GitHub's artifacts lose the permission to be run.
chmod +x tminus-{agent,scheduler}-*
for system in {linux,darwin}-{amd64,arm64}; do
    mkdir "$programs/$system"
    cp "tminus-scheduler-$system" "$programs/$system/tminus"
    # Each archive has the agents for the nodes of both architectures.
    for architecture in amd64 arm64; do
        [[ $system == "linux-$architecture" ]] && name=tminus-agent || name=tminus-agent-$architecture
        cp "tminus-agent-linux-$architecture" "$programs/$system/$name"
    done
    tools/dist.sh "$programs/$system" "$system" ./tminus-scheduler-linux-amd64
done
sha256sum tminus-*-{linux,darwin}-* >SHA256SUMS
tools/krew.sh "$url" SHA256SUMS >tminus.yaml
