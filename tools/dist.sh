#!/usr/bin/env bash
# Packs the programs of a directory as tminus-VERSION-SYSTEM-ARCH.tar.gz, to be unpacked into /usr/local or ~/.local.
# A list of all that is linked into them is beside it, as an SBOM in the format CycloneDX.
#
# usage: tools/dist.sh DIRECTORY [SYSTEM-ARCH [SCHEDULER]]
#
# DIRECTORY has tminus, and tminus-agent for its own system or for others, such as tminus-agent-arm64. SYSTEM-ARCH is
# linux-amd64, for instance; without it, it is that of this machine. For another one, SCHEDULER is a tminus that runs
# here, and prints the version and the completions.
set -euo pipefail
cd "$(dirname "$0")/.."

programs=${1:?usage: tools/dist.sh DIRECTORY [SYSTEM-ARCH [SCHEDULER]]}
case $(uname -m) in
    x86_64) here=linux-amd64 ;;
    aarch64) here=linux-arm64 ;;
    *) here=linux-$(uname -m) ;;
esac
system=${2:-$here}
scheduler=${3:-$programs/tminus}
case $system in
    linux-amd64) target=x86_64-unknown-linux-musl ;;
    linux-arm64) target=aarch64-unknown-linux-musl ;;
    darwin-amd64) target=x86_64-apple-darwin ;;
    darwin-arm64) target=aarch64-apple-darwin ;;
    *) target=$(uname -m)-unknown-linux-musl ;;
esac
version=$("$scheduler" --version | cut -d ' ' -f 2)
staged=$(mktemp -d)
trap 'rm -r "$staged"' EXIT
mkdir "$staged/bin"
for program in "$programs"/tminus{,-agent,-agent-amd64,-agent-arm64}; do
    [[ ! -f $program ]] || install -t "$staged/bin" "$program"
done
# The same program has two names. Neither is a link, as krew unpacks no links.
install "$programs/tminus" "$staged/bin/tminus-scheduler"
install -D -m 644 -t "$staged/share/doc/tminus" LICENSE docs/summary.schema.json
install -D -m 644 -t "$staged/share/doc/tminus/examples" examples/*
name=tminus-$version-$system
tools/linked.py "$version" "$target" "$staged/share/doc/tminus/LICENSES-OF-PACKAGES" "$name.cdx.json"
mkdir -p "$staged"/share/{bash-completion/completions,zsh/site-functions,fish/vendor_completions.d}
for command in tminus tminus-scheduler; do
    # The program prints them for the name by which it is started.
    completion() (exec -a "$command" "$scheduler" completion "$1")
    completion bash >"$staged/share/bash-completion/completions/$command"
    completion zsh >"$staged/share/zsh/site-functions/_$command"
    completion fish >"$staged/share/fish/vendor_completions.d/$command.fish"
done
tar --create --gzip --owner 0 --group 0 --file "$name.tar.gz" --directory "$staged" bin share
echo "$name.tar.gz"
