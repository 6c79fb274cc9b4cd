#!/usr/bin/env bash
# Starts four real k6 runners at the same instant, against a small web shop on this machine.
set -euo pipefail
cd "$(dirname "$0")/.."

# $K6 comes first, then the k6 on the PATH, then that of the tests.
k6=$(K6=${K6:-$(type -P k6 || true)} tools/get.sh k6)
echo "building the demo, which takes some minutes the first time" >&2
cargo build ${CI:+--locked} --bin tminus-agent --bin tminus --bin load-target

# The shop ends when its standard input is closed, so it goes even if this script is killed.
coproc shop { exec target/debug/load-target; }
# shellcheck disable=SC2154 # bash names shop_PID after the coproc
trap '[[ -z ${shop_PID:-} ]] || { kill "$shop_PID"; wait "$shop_PID" || true; }' EXIT
read -r TARGET <&"${shop[0]}"
# k6 reports its use to its makers over the internet, which can hold up its end.
export TARGET K6_NO_USAGE_REPORT=true PATH="$PWD/target/debug:$PATH"
echo "running examples/checkout.js with four runners, against a shop that exists only during this demo" >&2
tminus local --runners 4 -- "$(realpath "$k6")" run examples/checkout.js
echo "To run a script of your own, install tminus (see README.md), and type: tminus local SCRIPT --runners 4" >&2
