#!/usr/bin/env bash
# Inside tests/cluster.sh: runs one more node, with its own network, containerd and kubelet, until it gets SIGTERM.
#
#   tests/node.sh 2 -11 &
#
# This is node-2 at 10.89.0.2, and the clocks of its pods are 11 s behind, which needs x86-64. Numbers go from 2 to 9.
# Only pods that tolerate the taint `added` run there. `ip link set to-node-2 down` cuts it off.
set -euo pipefail
(($# == 2)) || { echo "usage: tests/node.sh NUMBER SECONDS_AHEAD" >&2 && exit 2; }
name=node-$1 address=10.89.0.$1 pods=10.$((100 + $1)).0.0/16
directory=${TMINUS_CLUSTER:?run it in tests/cluster.sh}/$name
cgroup=${TMINUS_CLUSTER##*/}-$name

# The outer half starts this script again in namespaces of its own. tests/cluster.sh removes the cgroups.
if [[ $$ != 1 ]]; then
    # shellcheck disable=SC2329 # called by a trap
    clean_up() {
        set +e
        kill -KILL $! && wait $!
        kubectl delete node "$name"
        ip link delete "to-$name"
        ip netns delete "$name"
        ip route delete "$pods"
        rm -r "$directory"
    } &>/dev/null

    mkdir "$directory"
    trap clean_up EXIT
    echo "$2" >"$directory/seconds-ahead"
    [[ $2 == 0 ]] || cc -O -pthread -o "$directory/skew" "$(dirname "$0")/skew.c" -ldl
    ctr --namespace k8s.io images list --quiet | grep '^docker.io/grafana/k6@' >"$directory/digests"
    awk -v name="$cgroup" '$3 ~ /^cgroup/ { print $2 "/" name }' /proc/mounts | xargs mkdir -p
    echo 1 >/proc/sys/net/ipv4/ip_forward
    ip netns add "$name"
    ip link add "to-$name" up master node type veth peer name eth0 netns "$name"
    ip route add "$pods" via "$address"
    setpriv --pdeathsig KILL nsenter --net="/run/netns/$name" \
        unshare --mount --pid --fork --kill-child --mount-proc "$0" "$@" &
    wait $!
    exit
fi

ip -batch - <<COMMANDS
link set lo up
address add $address/24 dev eth0
link set eth0 up
route add default via 10.89.0.1
COMMANDS

containerd_config=$(</etc/containerd/config.toml)
network_config=$(</etc/cni/net.d/pods.conflist)
for own in /run/{containerd,netns} /var/lib/{kubelet,cni} /var/log/{pods,containers} /etc/{containerd,cni/net.d}; do
    mkdir -p "$own"
    mount -t tmpfs "$name" "$own"
done
echo "${network_config/10.88.0.0\/16/$pods}" >/etc/cni/net.d/pods.conflist
echo "$containerd_config" >/etc/containerd/config.toml
if [[ $2 != 0 ]]; then
    cat >"$directory/runc" <<SCRIPT
#!/usr/bin/env bash
[[ " \$* " != *" create "* ]] || exec '$directory/skew' '$directory/seconds-ahead' runc "\$@"
exec runc "\$@"
SCRIPT
    chmod +x "$directory/runc"
    cat >>/etc/containerd/config.toml <<CONFIG
[plugins.'io.containerd.cri.v1.runtime'.containerd.runtimes.runc]
runtime_type = 'io.containerd.runc.v2'
options = {BinaryName = '$directory/runc'}
CONFIG
fi

containerd &>"$directory/containerd.log" &
until ctr version &>/dev/null; do
    kill -0 $!
    sleep 0.1
done
tar --create --directory /run/build/archive . | ctr --namespace k8s.io images import - >/dev/null
xargs ctr --namespace k8s.io images tag --force docker.io/grafana/k6:2.2.0 <"$directory/digests" >/dev/null
kubelet --config /run/kubelet.yaml --cgroup-root "/$cgroup" --kubeconfig "$KUBECONFIG" --hostname-override "$name" \
    --node-ip "$address" --register-with-taints added=true:NoSchedule &>"$directory/kubelet.log" &
wait $!
