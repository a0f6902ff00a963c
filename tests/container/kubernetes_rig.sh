#!/bin/bash
# Runs a command against a one-node Kubernetes in private mount, network and PID namespaces.
# There is no route out, the cgroups are read-only, and no sysctl of the host changes.
#
#   tests/container/kubernetes_rig.sh IMAGE.tar -- COMMAND...
#
# Run it as root. IMAGE.tar is an OCI archive, and pods see it as localhost/sotto:test. The command
# gets KUBECONFIG, and a temporary directory in RIG. Everything stops when the command exits.
set -euo pipefail

if [ -z "${RIG:-}" ]; then
  export RIG
  RIG=$(mktemp -d)
  trap 'rm -rf "$RIG"' EXIT
  unshare --mount --net --uts --ipc --pid --fork --kill-child --mount-proc --propagation private \
    bash "$0" "$@"
  exit
fi
# With a RIG from elsewhere, the mounts below would hit the host.
[ $$ -eq 1 ] || { echo "unset RIG first" >&2; exit 2; }

image=$(realpath "$1") here=$PWD ip=10.88.0.1
shift 2
mount -t tmpfs tmpfs "$RIG"
cd "$RIG"
export KUBECONFIG=$RIG/kubeconfig HOME=$RIG

isolate() {
  hostname node1
  ip link set lo up
  ip link add br0 address 02:00:00:00:00:01 type bridge
  ip addr add $ip/24 dev br0
  ip link set br0 up
  local path setting
  for path in /run /var/log /var/lib; do mount -t tmpfs tmpfs $path; done
  echo "nameserver $ip" >resolv.conf
  mount --bind resolv.conf /etc/resolv.conf
  printf '127.0.0.1 localhost\n%s node1\n' $ip >hosts
  mount --bind hosts /etc/hosts
  mkdir sys
  mount -t sysfs sysfs sys
  for path in class/net devices/virtual/net; do mount --bind sys/$path /sys/$path; done
  ! mountpoint -q /sys/fs/cgroup/unified || umount /sys/fs/cgroup/unified
  for path in /sys/fs/cgroup/* /sys/fs/cgroup; do
    ! mountpoint -q "$path" || mount -o remount,bind,ro "$path"
  done
  # The kubelet requires these machine-wide values. It sees files instead, and writes none.
  for setting in vm/overcommit_memory=1 kernel/panic=10 kernel/panic_on_oops=1; do
    path=$(basename "${setting%=*}")
    echo "${setting#*=}" >"$path"
    mount --bind "$path" "/proc/sys/${setting%=*}"
  done
  mount --make-rshared /
}

configure_containerd() {
  mkdir -p pause/bin cni
  cp /bin/busybox pause/bin/sleep
  umoci init --layout oci
  umoci new --image oci:1
  umoci insert --image oci:1 pause /
  umoci config --image oci:1 --config.entrypoint /bin/sleep --config.entrypoint 1000000
  tar -C oci -cf pause.tar .
  printf '#!/bin/sh\nexec crun --cgroup-manager=disabled "$@"\n' >runtime
  chmod +x runtime
  cat >cni/10.conflist <<END
{"cniVersion": "1.0.0", "name": "pods", "plugins": [
  {"type": "bridge", "bridge": "br0", "isGateway": true,
   "ipam": {"type": "host-local", "subnet": "10.88.0.0/24", "routes": [{"dst": "0.0.0.0/0"}]}}]}
END
  cat >containerd.toml <<END
version = 2
root = "$RIG/containerd"
disabled_plugins = ["io.containerd.internal.v1.opt"]
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "localhost/pause:1"
disable_cgroup = true
disable_apparmor = true
restrict_oom_score_adj = true
cni = { bin_dir = "/usr/lib/cni", conf_dir = "$RIG/cni" }
[plugins."io.containerd.grpc.v1.cri".containerd.runtimes.runc]
runtime_type = "io.containerd.runc.v2"
options = { BinaryName = "$RIG/runtime" }
END
}

configure_kubernetes() {
  cat >kubelet.yaml <<END
kind: KubeletConfiguration
apiVersion: kubelet.config.k8s.io/v1beta1
address: $ip
authentication: {anonymous: {enabled: true}, webhook: {enabled: false}}
authorization: {mode: AlwaysAllow}
cgroupsPerQOS: false
enforceNodeAllocatable: []
protectKernelDefaults: true
oomScoreAdj: 0
failSwapOn: false
makeIPTablesUtilChains: false
evictionHard: {nodefs.available: "0%"}
imageGCHighThresholdPercent: 100
localStorageCapacityIsolation: false
clusterDNS: [$ip]
clusterDomain: cluster.local
volumePluginDir: $RIG/plugins
END
  openssl genrsa -out sa.key 2048 2>/dev/null
  local token
  token=$(openssl rand -hex 16)
  echo "$token,admin,admin,system:masters" >tokens.csv
  cat >kubeconfig <<END
apiVersion: v1
kind: Config
current-context: rig
contexts: [{name: rig, context: {cluster: rig, user: admin}}]
clusters: [{name: rig, cluster: {server: "https://$ip:6443", insecure-skip-tls-verify: true}}]
users: [{name: admin, user: {token: "$token"}}]
END
  chmod 600 kubeconfig
  cat >Corefile <<END
.:53 {
  bind $ip
  loadbalance
  kubernetes cluster.local {
    kubeconfig $KUBECONFIG rig
  }
}
END
}

start() { setsid -f "$@" >"$1.log" 2>&1 </dev/null; }

await() {
  for _ in $(seq 300); do
    "$@" >/dev/null 2>&1 && return
    sleep 1
  done
  tail -n 5 ./*.log
  exit 2
}

isolate
configure_containerd
configure_kubernetes
start etcd --data-dir etcd
start containerd --config containerd.toml
start kube-apiserver --etcd-servers=http://127.0.0.1:2379 --bind-address=$ip \
  --advertise-address=$ip --cert-dir=certs --service-account-key-file=sa.key \
  --service-account-signing-key-file=sa.key --token-auth-file=tokens.csv \
  --service-account-issuer=https://kubernetes.default.svc --authorization-mode=RBAC \
  --service-cluster-ip-range=10.96.0.0/24
await kubectl get --raw /readyz
ctr -n k8s.io images import --base-name localhost/pause pause.tar >/dev/null
ctr -n k8s.io images import --index-name localhost/sotto:test "$image" >/dev/null
start kube-controller-manager --kubeconfig=kubeconfig --secure-port=0 --leader-elect=false \
  --service-account-private-key-file=sa.key --root-ca-file=certs/apiserver.crt \
  --flex-volume-plugin-dir="$RIG/plugins"
start kube-scheduler --kubeconfig=kubeconfig --secure-port=0 --leader-elect=false
start kubelet --config=kubelet.yaml --kubeconfig=kubeconfig --root-dir="$RIG/kubelet" --node-ip=$ip
start coredns -conf Corefile
await kubectl wait --for=condition=Ready node/node1 --timeout=1s
await kubectl get serviceaccount default
cd "$here"
"$@"
