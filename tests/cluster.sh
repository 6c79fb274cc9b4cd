#!/usr/bin/env bash
# Runs a command on a one-node Kubernetes of its own, which ends with the command. Needs root, but no Docker or systemd.
#
#   tests/cluster.sh kubectl get nodes
#   tests/cluster.sh bash
#
# The command runs in the node's network, mount and PID namespaces, as the cluster's administrator. The directory
# $TMINUS_CLUSTER has there:
#   NAME.log, NAME.pid  of each daemon, such as kube-apiserver
#   NAME.sh             starts that daemon again
#   certificate         the CA of the API server, https://10.96.0.1, for kubeconfigs of other users
# Pods reach the node, and its NTP server, at 10.89.0.1. The images are tminus-k6:1, tminus-scheduler:1, k6 alone under the
# names of its real image, shop-load-tests:1 with an entrypoint that runs k6, and busybox:1. In them, k6 is the program $K6, or
# else the one of `make test`; tminus is from $TMINUS_PROGRAMS. $TMINUS_AGENT is the agent that `tminus run` brings along.
# $KUBERNETES chooses another version than that of tools/get.sh, such as 1.29.4.
# If $TMINUS_ARM64 is the directory of `tools/get.sh arm64`, there is also grafana/k6:arm64, whose programs are emulated.
set -euo pipefail
root=$(realpath "$(dirname "$0")/..")

(($# > 0)) || { echo "usage: tests/cluster.sh COMMAND [ARG…]" >&2 && exit 2; }

# Gets what is missing, which needs the machine's network; inside, where this runs again, all is there.
tools=$(cd "$root" && tools/get.sh etcd node kubernetes containerd chronyd k6 | xargs -d '\n' realpath)
IFS=$'\n' read -r -d '' etcd node kubernetes containerd chronyd k6 <<<"$tools" || [[ -n $k6 ]]

# The outer half starts this script again in namespaces of its own, and removes what is left after that.
if [[ $$ != 1 || -z ${TMINUS_CLUSTER-} ]]; then
    # shellcheck disable=SC2329 # called by a trap
    clean_up() {
        # After a signal, the kernel may take a moment to end the processes there.
        [[ ! -e $emulator ]] || echo -1 >"$emulator"
        for _ in {1..100}; do
            find /sys/fs/cgroup -depth -type d -path "*/${TMINUS_CLUSTER##*/}*" -delete &&
                rm -r "$TMINUS_CLUSTER" && break
            sleep 0.1
        done 2>/dev/null
    }

    # Has the kernel run programs of arm64 by an emulator, in containers as well.
    register_emulator() {
        local header='\x7fELF\x02\x01\x01\x00\x00\x00\x00\x00\x00\x00\x00\x00\x02\x00\xb7\x00'
        local mask='\xff\xff\xff\xff\xff\xff\xff\x00\xff\xff\xff\xff\xff\xff\xff\xff\xfe\xff\xff\xff'
        [[ -e /proc/sys/fs/binfmt_misc/register ]] || mount -t binfmt_misc none /proc/sys/fs/binfmt_misc
        printf '%s' ":${emulator##*/}:M::$header:$mask:$(realpath "$TMINUS_ARM64")/usr/bin/qemu-aarch64-static:OCF" \
            >/proc/sys/fs/binfmt_misc/register
    }

    TMINUS_CLUSTER=$(mktemp --directory --tmpdir tminus-cluster.XXXXXX)
    export TMINUS_CLUSTER
    # The kernel's entry for programs of arm64, which exists as long as the cluster.
    emulator=/proc/sys/fs/binfmt_misc/${TMINUS_CLUSTER##*/}
    trap clean_up EXIT
    [[ -z ${TMINUS_ARM64-} ]] || register_emulator
    # Version 2 of cgroups has one hierarchy, version 1 has one for each controller.
    awk -v name="${TMINUS_CLUSTER##*/}" '$3 ~ /^cgroup/ { print $2 "/" name }' /proc/mounts | xargs mkdir
    # In version 2 a cgroup has only the controllers that are handed down to it.
    if [[ -e /sys/fs/cgroup/cgroup.controllers ]]; then
        sed 's/[^ ]\+/+&/g' /sys/fs/cgroup/cgroup.controllers >/sys/fs/cgroup/cgroup.subtree_control
    fi

    # --pdeathsig and --kill-child end the namespaces with this script, however it ends. In the background, because bash
    # handles no signal while it waits for a foreground command; but with its input, and without ignoring SIGINT.
    env --default-signal=INT,QUIT setpriv --pdeathsig KILL \
        unshare --net --mount --pid --fork --kill-child --mount-proc "$0" "$@" <&0 &
    trap '{ kill -KILL $! && wait $!; } 2>/dev/null || exit 130' INT
    trap '{ kill -KILL $! && wait $!; } 2>/dev/null || exit 143' TERM HUP
    wait $!
    exit
fi

# What is written to these directories from here on is in memory, and gone with the namespace.
mount -t tmpfs run /run
for directory in etc var; do
    mkdir -p /run/overlay/$directory{,.work}
    mount -t overlay -o lowerdir=/$directory,upperdir=/run/overlay/$directory,workdir=/run/overlay/$directory.work none /$directory
done
# The kubelet changes these settings, which are the whole machine's, unless it finds what it wants.
for setting in vm/overcommit_memory=1 kernel/panic=10 kernel/panic_on_oops=1; do
    echo "${setting#*=}" >"/run/${setting##*/}"
    mount --bind "/run/${setting##*/}" "/proc/sys/${setting%=*}"
done

export TMINUS_AGENT=/run/build/source/target/release/tminus-agent
PATH=$kubernetes:$containerd:$etcd/usr/bin:${chronyd%/*}:$node/usr/sbin:$node/usr/bin:$node/sbin:$node/bin:$PATH
export KUBECONFIG=$TMINUS_CLUSTER/admin.kubeconfig KUBECACHEDIR=$TMINUS_CLUSTER/cache
unset http_proxy https_proxy all_proxy HTTP_PROXY HTTPS_PROXY ALL_PROXY
find "$node" -type d -path '*/lib/*-linux-gnu' -exec ldconfig -X {} +

# start DAEMON ARG…
start() {
    cat >"$TMINUS_CLUSTER/$1.sh" <<SCRIPT
#!/usr/bin/env bash
cd '$TMINUS_CLUSTER'
export PATH='$PATH'
# In a session of its own, an interrupt from the terminal does not reach it.
setsid ${*@Q} </dev/null >>'$1.log' 2>&1 &
echo \$! >'$1.pid'
SCRIPT
    chmod +x "$TMINUS_CLUSTER/$1.sh"
    "$TMINUS_CLUSTER/$1.sh"
}

# await DAEMON COMMAND…: waits until the command succeeds.
await() {
    local end=$((SECONDS + 60))
    until "${@:2}" &>/dev/null; do
        ((SECONDS < end)) || fail "$1"
        kill -0 "$(<"$TMINUS_CLUSTER/$1.pid")" 2>/dev/null || fail "$1"
        sleep 0.1
    done
}

# fail NAME: shows the end of a log.
fail() {
    echo "cluster: $1 failed:" >&2
    tail -n 20 "$TMINUS_CLUSTER/$1.log" >&2
    exit 1
}

# build IMAGE DIRECTORY DOCKERFILE [ARG=VALUE]…
build() {
    local arguments=("${@:4}")
    "${buildah[@]}" bud --isolation chroot --pull-never --tag "$1" --file "$3" "${arguments[@]/#/--build-arg=}" "$2"
}
buildah=(buildah --root /run/images --storage-driver overlay)

# Nothing can be pulled, so the Dockerfiles are built on images of programs that this machine has.
build_images() {
    local name programs default_image archive=oci:archive:docker.io/library
    # grafana/k6:VERSION@DIGEST, as `run` names the image of a script. The examples name it without the digest.
    default_image=$(sed -n 's/^ARG K6_IMAGE=//p' "$root/docker/agent.Dockerfile")
    programs=$(cd "$root" && realpath "${TMINUS_PROGRAMS:?the directory of static programs}")
    # A machine that has buildah has its settings too, and tools/get.sh unpacks neither.
    [[ ! -d $node/etc/containers ]] || cp -r "$node/etc/containers" /etc
    mkdir -p /run/build/{busybox/bin,source/target/release}
    cd /run/build

    mkdir -m 1777 busybox/tmp
    cp "$(type -P busybox)" busybox/bin
    # The Dockerfiles call these to compile, which has been done. tests/images.sh compiles what they really copy.
    printf '#!/bin/sh\n' | tee busybox/bin/apk >busybox/bin/cargo
    chmod +x busybox/bin/{apk,cargo}
    for name in tminus-agent tminus; do
        strip -o "source/target/release/$name" "$programs/$name"
        # The shared libraries, of which a static program has none.
        ldd "$programs/$name" | grep -o '/[^ ]*' | xargs -r cp --parents --dereference -t busybox || true
    done
    # The loader needs it for libraries outside its usual directories, such as those of a newer GCC.
    cp --parents /etc/ld.so.cache busybox
    # Its command is for the container that keeps a pod's namespaces.
    build busybox:1 busybox - <<'DOCKERFILE'
FROM scratch
COPY . /
RUN ["/bin/busybox", "--install", "-s", "/bin"]
ENV PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin
CMD ["sleep", "infinity"]
DOCKERFILE
    mkdir -p k6/usr/bin
    cp "$k6" k6/usr/bin/k6
    # conda-forge's k6 uses no libraries, but is started by the dynamic loader.
    readelf --program-headers "$k6" | sed -n 's/.*program interpreter: \(.*\)]/\1/p' |
        xargs -r cp --parents --dereference -t k6
    build k6:1 k6 - <<'DOCKERFILE'
FROM busybox:1
COPY . /
USER 12345:12345
ENTRYPOINT ["k6"]
DOCKERFILE
    build tminus-k6:1 source "$root/docker/agent.Dockerfile" RUST_IMAGE=busybox:1 K6_IMAGE=k6:1
    build "$archive/tminus-scheduler:1" source "$root/docker/scheduler.Dockerfile" \
        RUST_IMAGE=busybox:1 ALPINE_IMAGE=busybox:1
    build shop-load-tests:1 k6 - <<'DOCKERFILE'
FROM k6:1
ENTRYPOINT ["/bin/sh", "-c", "echo starting; exec k6 run \"$SCRIPT\""]
DOCKERFILE
    for name in busybox:1 tminus-k6:1 shop-load-tests:1; do
        "${buildah[@]}" push --disable-compression "$name" "$archive/$name"
    done
    # The tests' own manifests have a fixed tag.
    for name in "${default_image%@*}" grafana/k6:2.2.0; do
        "${buildah[@]}" push --disable-compression k6:1 "${archive%library}$name"
    done
    if [[ -n ${TMINUS_ARM64-} ]]; then
        (cd "$root" && cp -r "$TMINUS_ARM64/image" /run/build/arm64 && cp "$TMINUS_ARM64/k6" /run/build/arm64/usr/bin)
        install -d -m 1777 arm64/tmp
        ln -sf dash arm64/bin/sh
        build k6-arm64:1 arm64 - <<'DOCKERFILE'
FROM scratch
COPY . /
ENV PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin
USER 12345:12345
ENTRYPOINT ["k6"]
DOCKERFILE
        "${buildah[@]}" push --disable-compression k6-arm64:1 "${archive%library}grafana/k6:arm64"
    fi
    # buildah and containerd look for an image's name in different places.
    sed -i 's/org.opencontainers.image.ref.name/io.containerd.image.name/g' archive/index.json
    tar --create --directory archive . | ctr --namespace k8s.io images import -
    ctr --namespace k8s.io images tag "docker.io/${default_image%@*}" "docker.io/grafana/k6@${default_image#*@}"
}

# The API server is at its service's address itself, so nothing has to forward to it. So is metrics-server, at 10.96.0.50,
# if a test starts it (tests/src/monitoring.rs). The kubelet wants a default route. Without a MAC address of its own,
# the bridge would change it as other nodes come and go.
ip -batch - <<COMMANDS
link set lo up
address add 10.96.0.1/32 dev lo
address add 10.96.0.50/32 dev lo
link add node address 02:00:00:00:00:01 type bridge
address add 10.89.0.1/24 dev node
link set node up
route add default dev node
COMMANDS

mkdir -p /etc/containerd /etc/cni/net.d
cat >/etc/containerd/config.toml <<CONFIG
version = 3
# Not in /var, which is an overlay: containers are overlays as well, and cannot lie on one.
root = '/run/containerd/root'
[plugins.'io.containerd.cri.v1.images'.pinned_images]
sandbox = 'busybox:1'
[plugins.'io.containerd.cri.v1.runtime']
restrict_oom_score_adj = true
[plugins.'io.containerd.cri.v1.runtime'.cni]
bin_dirs = ['$node/usr/lib/cni']
CONFIG
cat >/etc/cni/net.d/pods.conflist <<CONFIG
{"cniVersion": "1.0.0", "name": "pods", "plugins": [{
    "type": "bridge", "bridge": "pods", "isGateway": true,
    "ipam": {"type": "host-local", "ranges": [[{"subnet": "10.88.0.0/16"}]], "routes": [{"dst": "0.0.0.0/0"}]}
}]}
CONFIG
start containerd
await containerd ctr version
build_images &>"$TMINUS_CLUSTER/images.log" &
images=$!
start chronyd -x -d -U -u root 'local stratum 1' 'allow all' 'pidfile /run/chronyd.pid'
start etcd --data-dir /run/etcd

echo 'admin,admin,admin,system:masters' >/run/tokens.csv
cat >"$KUBECONFIG" <<CONFIG
apiVersion: v1
kind: Config
current-context: admin
clusters: [{name: test, cluster: {server: https://10.96.0.1, certificate-authority: $TMINUS_CLUSTER/certificate}}]
users: [{name: admin, user: {token: admin}}]
contexts: [{name: admin, context: {cluster: test, user: admin}}]
CONFIG
# The API server makes the certificate and its key, which signs the tokens of service accounts as well.
ln -s /run/kubernetes/apiserver.crt "$TMINUS_CLUSTER/certificate"
key=/run/kubernetes/apiserver.key
# With this certificate, the API server passes requests on to extensions such as metrics-server. It is its own CA.
openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=front-proxy -addext extendedKeyUsage=clientAuth \
    -keyout /run/front-proxy.key -out /run/front-proxy.crt 2>/dev/null
# Kubernetes 1.29 has admission policies only as a beta feature, which is off by default.
beta_features=()
if [[ ${KUBERNETES-} == 1.29.* ]]; then
    beta_features=(--feature-gates ValidatingAdmissionPolicy=true --runtime-config admissionregistration.k8s.io/v1beta1)
fi
start kube-apiserver "${beta_features[@]}" --etcd-servers http://127.0.0.1:2379 --secure-port 443 --cert-dir /run/kubernetes \
    --advertise-address 10.89.0.1 --service-cluster-ip-range 10.96.0.0/24 --kubelet-preferred-address-types InternalIP \
    --authorization-mode RBAC --token-auth-file /run/tokens.csv --service-account-key-file $key \
    --service-account-signing-key-file $key --service-account-issuer https://kubernetes.default.svc \
    --proxy-client-cert-file /run/front-proxy.crt --proxy-client-key-file /run/front-proxy.key \
    --requestheader-client-ca-file /run/front-proxy.crt \
    --requestheader-username-headers X-Remote-User --requestheader-group-headers X-Remote-Group
await kube-apiserver kubectl get --raw /readyz
start kube-controller-manager --kubeconfig "$KUBECONFIG" --leader-elect=false --secure-port 0 \
    --service-account-private-key-file $key --root-ca-file "$TMINUS_CLUSTER/certificate"
start kube-scheduler --kubeconfig "$KUBECONFIG" --leader-elect=false --secure-port 0

cat >/run/kubelet.yaml <<CONFIG
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
# Nobody else is in this network.
authentication: {anonymous: {enabled: true}, webhook: {enabled: false}}
authorization: {mode: AlwaysAllow}
containerRuntimeEndpoint: unix:///run/containerd/containerd.sock
cgroupDriver: cgroupfs
cgroupRoot: /${TMINUS_CLUSTER##*/}
enforceNodeAllocatable: []
# The machine may have swap and cgroups of version 1, and root may have fewer rights than usual.
failSwapOn: false
$(kubelet --help | grep fail-cgroupv1 >/dev/null && echo "failCgroupV1: false")
oomScoreAdj: 0
featureGates: {KubeletInUserNamespace: true}
# There is no DNS, but without a server's address each pod gets a warning.
clusterDNS: [10.89.0.1]
resolvConf: ""
CONFIG
start kubelet --config /run/kubelet.yaml --kubeconfig "$KUBECONFIG" --hostname-override node --node-ip 10.89.0.1

wait $images || fail images
await kube-controller-manager kubectl get serviceaccount default
await kubelet kubectl wait --for condition=Ready --timeout 1s node/node
echo "cluster: ready after $SECONDS s" >&2
"$@"
