#!/usr/bin/env bash
# Runs a command beside NTPsec, which has Debian's default limits, and listens on 127.0.0.1:123.
#
# Both run in a network of their own, and in a user namespace, from which NTPsec cannot set this machine's clock.
set -euo pipefail
project=$(realpath "$(dirname "$0")/..")
root=$project/$("$project/tools/get.sh" ntpsec)
if [[ -z ${TMINUS_BESIDE_NTPSEC-} ]]; then
    TMINUS_BESIDE_NTPSEC=true exec unshare --user --map-root-user --net "$0" "$@"
fi

directory=$(mktemp -d)
trap 'kill $(jobs -p); rm -r "$directory"' EXIT
libraries=$root/usr/lib/$(uname -m)-linux-gnu
LD_LIBRARY_PATH=$libraries PATH=$root/bin:$root/usr/bin:$PATH ip link set lo up
{
    # Debian's other lines name servers on the internet, and exempt 127.0.0.1 from the limits.
    grep '^restrict default.* limited' "$root/etc/ntpsec/ntp.conf"
    printf '%s\n' 'tos orphan 1 orphanwait 0' 'disable ntp kernel'
} >"$directory/ntp.conf"
LD_LIBRARY_PATH=$libraries "$root/usr/sbin/ntpd" --nofork --configfile "$directory/ntp.conf" >"$directory/log" 2>&1 &
"$@" || {
    cat "$directory/log" >&2
    exit 1
}
