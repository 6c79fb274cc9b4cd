#!/usr/bin/env bash
# Runs a command as tests/cluster.sh does, beside a second cluster of the same kind. Needs what `cargo test` has built.
#
#   tests/clusters.sh cargo test --workspace --test cluster --offline -- two_clusters::
#
# Both clusters have the same addresses, each in a network of its own. What they share is $TMINUS_OTHER_CLUSTER. This
# directory has
#   certificate  the CA of the other API server, whose name is 10.96.0.1
#   api          a socket that leads to that API server
#   target       a socket for the command, if it listens there. In the other cluster, it is 10.89.0.1:8080
# In the other cluster, the NTP server 10.89.0.1:124 is a minute ahead.
set -euo pipefail
tests=$(realpath "$(dirname "$0")")
programs=$tests/../target/debug

if [[ ${1-} == --in-other-cluster ]]; then
    "$programs/relay" "$TMINUS_OTHER_CLUSTER/api" 10.96.0.1:443 &
    "$programs/relay" 10.89.0.1:8080 "$TMINUS_OTHER_CLUSTER/target" &
    "$programs/ntp-liar" 10.89.0.1:124 60 &
    cp --dereference "$TMINUS_CLUSTER/certificate" "$TMINUS_OTHER_CLUSTER"
    wait
    exit
fi

(($# > 0)) || { echo "usage: tests/clusters.sh COMMAND [ARG…]" >&2 && exit 2; }
TMINUS_OTHER_CLUSTER=$(mktemp --directory --tmpdir tminus-other-cluster.XXXXXX)
export TMINUS_OTHER_CLUSTER
"$tests/cluster.sh" "$0" --in-other-cluster &
other=$!
trap 'kill $other 2>/dev/null; wait $other || true; rm -r "$TMINUS_OTHER_CLUSTER"' EXIT
until [[ -e $TMINUS_OTHER_CLUSTER/certificate ]]; do
    kill -0 $other
    sleep 0.1
done
"$tests/cluster.sh" "$@"
