#!/usr/bin/env bash
# Runs load tests with the programs that are about to be published. They use musl, and those of all other tests glibc.
#
# usage: .github/scripts/test-programs.sh SCHEDULER AGENT K6
set -euo pipefail
(($# == 3)) || { echo "usage: .github/scripts/test-programs.sh SCHEDULER AGENT K6" >&2 && exit 2; }
root=$(realpath "$(dirname "$0")/../..")
work=$(mktemp --directory)
install "$1" "$work/tminus"
install "$2" "$work/tminus-agent"
install "$3" "$work/k6"
cd "$work"
export PATH=$work:$PATH K6_NO_USAGE_REPORT=true

coproc shop { exec python3 "$root/examples/shop.py" 0; }
trap 'kill $!; rm -r "$work"' EXIT
read -r url <&"${shop[0]}"

# expect CODE THRESHOLD
expect() {
    local code=0
    tminus local "$root/tests/scripts/rows.js" --runners 3 --setup once -e "TARGET=$url" \
        --threshold 'http_req_failed: rate==0' --threshold "$2" || code=$?
    ((code == $1)) || { echo "expected the exit code $1, but got $code" >&2 && exit 1; }
}
expect 0 'http_reqs{name:row}: count==36'
expect 99 'http_reqs{name:row}: count>36'
