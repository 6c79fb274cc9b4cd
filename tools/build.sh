#!/usr/bin/env bash
# Builds both programs, or those that a `--package` names, static, for the architecture ARCH (amd64 or arm64), and prints the
# directory that has them.
# For arm64 on an amd64 machine, it uses rustup's target, and the C compiler of `tools/get.sh arm64`.
#
# usage: tools/build.sh ARCH [OPTION OF cargo build]…
set -euo pipefail
cd "$(dirname "$0")/.."

arch=${1:?usage: tools/build.sh ARCH [OPTION OF cargo build]…}
shift
case $arch in
    amd64) machine=x86_64 ;;
    arm64) machine=aarch64 ;;
    *) echo "tools/build.sh: there is no tminus for '$arch', only for amd64 and arm64" >&2 && exit 2 ;;
esac
target=$machine-unknown-linux-gnu
if [[ $machine != $(uname -m) ]]; then
    [[ $arch == arm64 ]] || { echo "tools/build.sh: build for $arch on such a machine" >&2 && exit 2; }
    libraries=$(realpath "$(tools/get.sh arm64)")
    rustup target add "$target" >&2
    export PATH=$libraries/usr/bin:$PATH LD_LIBRARY_PATH=$libraries/usr/lib/x86_64-linux-gnu
    export CC_aarch64_unknown_linux_gnu=aarch64-linux-gnu-gcc AR_aarch64_unknown_linux_gnu=aarch64-linux-gnu-ar
    export CARGO_TARGET_AARCH64_UNKNOWN_LINUX_GNU_LINKER=aarch64-linux-gnu-gcc
fi
# Only the programs for the target are static, and not those that the build itself runs.
export "CARGO_TARGET_${machine^^}_UNKNOWN_LINUX_GNU_RUSTFLAGS=-C target-feature=+crt-static"
[[ " $* " == *' --package '* ]] || set -- --package tminus-agent --package tminus-scheduler "$@"
cargo build --target "$target" "$@" >&2
for option; do
    [[ $option != --release ]] || profile=release
done
echo "target/$target/${profile:-debug}"
