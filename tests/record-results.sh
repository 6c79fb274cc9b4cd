#!/usr/bin/env bash
# Records what a release stores: one result of each kind, and a history of them all. Later releases must open them whole.
#
# usage: tests/record-results.sh PROGRAMS tests/released/VERSION
set -euo pipefail
(($# == 2)) || { echo "usage: tests/record-results.sh PROGRAMS tests/released/VERSION" >&2 && exit 2; }
root=$(realpath "$(dirname "$0")/..")
programs=$(realpath "$1")
mkdir -p "$2"
recorded=$(realpath "$2")
k6=$(cd "$root" && realpath "$(tools/get.sh k6)")

coproc shop { exec python3 "$root/examples/shop.py" 0; }
work=$(mktemp --directory)
# shellcheck disable=SC2154 # bash names shop_PID after the coproc
trap 'kill "$shop_PID"; rm -r "$work"' EXIT
read -r TARGET <&"${shop[0]}"
cd "$work"
cp "$root"/tests/scripts/stored/*.js .
mkdir bin
ln -s "$k6" bin/k6
export TARGET K6_NO_USAGE_REPORT=true PATH=$programs:$work/bin:$PATH

# record KIND EXIT_CODE [OPTION]…
record() {
    local code=0
    tminus local --runners 2 --results "results/$1" --history history "${@:3}" || code=$?
    ((code == $2)) || { echo "$0: $1 ended with $code instead of $2" >&2 && exit 1; }
}

for name in counted warm first second failing; do
    cp steady.js "$name.js"
done
printf '%s\n' 'k6 run first.js' 'k6 run second.js' >suite.sh

record steps 99 steps.js
record warm-up 0 warm.js --warm-up 50%
record suite 0 -- sh suite.sh
record search 0 limit.js --find-limit
LIMIT=1 record failed 99 failing.js
record start-only 0 counted.js --start-only

# No later release reads the pages or the logs. The result of a trial is that of any run.
find results history \( -name '*.json' -o -name '*.build' \) ! -path '*/trial-*' -exec cp --parents -t "$recorded" {} +
