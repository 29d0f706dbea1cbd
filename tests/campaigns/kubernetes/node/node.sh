#!/bin/bash
# A real single-node cluster for tests: kubelet, containerd, runc, the bridge plugin and kube-proxy.
# It has no route to the outside, and changes files only in the folder that NODE_DIR names.
#
#   node.sh serve          start the cluster, print "ready", and end it when standard input ends
#   node.sh run COMMAND    run a command on the node, with the cluster's KUBECONFIG
#
# node.py calls this script. It checks that the machine can run it, puts the programs on PATH, and
# names in NODE_TOOLS the folder with Debian's packages.
set -euo pipefail

NODE_DIR=$(realpath -m "${NODE_DIR:?must name the folder of the cluster}")
SELF=$(realpath "$0")
TOOLS=${NODE_TOOLS:?must name the folder of the unpacked packages}
STATE=$NODE_DIR/state
NODE_IP=10.244.0.1
POD_NETWORK=10.244.0.0/24
SERVICE_NETWORK=10.96.0.0/16
export NODE_DIR KUBECONFIG=$STATE/kubeconfig PATH=$TOOLS/usr/bin:$TOOLS/usr/sbin:$PATH:/usr/sbin

fail() {
  echo "node.sh: $*" >&2
  exit 1
}

# wait_for WHAT COMMAND...
wait_for() {
  local what=$1 end=$((SECONDS + 300))
  shift
  until "$@" > /dev/null 2>&1; do
    ((SECONDS < end)) || fail "gave up waiting for $what; see $STATE/log"
    sleep 0.5
  done
}

# Print the id of the first process of the cluster, if the cluster runs.
first_process() {
  local parent
  parent=$(cat "$STATE/pid" 2> /dev/null) || return 1
  grep -qzxF "NODE_DIR=$NODE_DIR" "/proc/$parent/environ" 2> /dev/null && pgrep --parent "$parent"
}

# Standard input also ends when the tests are killed, so the cluster never outlives them.
serve() {
  [[ ! -e $STATE ]] || fail "$STATE exists already"
  trap down EXIT
  trap 'exit 1' HUP INT TERM PIPE
  up < /dev/null >&2
  echo ready
  while read -r; do :; done
}

up() {
  mkdir -p "$STATE"/{log,lib,tmp,hosts,cni,volumes}
  chmod 700 "$STATE"
  write_credentials
  write_configuration
  setsid "$SELF" isolate < /dev/null > "$STATE/log/node.log" 2>&1 &
  wait_for "the namespaces" test -e "$STATE/isolated"
  run "$SELF" populate
}

run() {
  local process
  process=$(first_process) || fail "the cluster does not run"
  TMPDIR=$STATE/tmp KUBECACHEDIR=$STATE/tmp/kubectl HELM_CACHE_HOME=$STATE/tmp/helm \
    nsenter --target "$process" --mount --net --pid --ipc --uts --cgroup env --chdir "$PWD" "$@"
}

# The end of the first process ends all others, and their mounts and networks go with them.
down() {
  local process cgroup
  if process=$(first_process); then
    kill -KILL "$process"
    wait_for "the end of the cluster" test ! -e "/proc/$process"
  fi
  if [[ -e $STATE/cgroups ]]; then
    while read -r cgroup; do
      [[ ! -d $cgroup ]] || wait_for "$cgroup to be empty" find "$cgroup" -depth -type d -delete
    done < "$STATE/cgroups"
  fi
  rm -rf --one-file-system "$STATE"
}

# One certificate serves as the authority, as every server and as every client but the tests.
write_credentials() {
  openssl req -x509 -newkey rsa:2048 -nodes -days 7 -subj /O=system:masters/CN=admin \
    -addext "subjectAltName=IP:$NODE_IP,IP:10.96.0.1,IP:127.0.0.1,DNS:kubernetes.default.svc" \
    -keyout "$STATE/key.pem" -out "$STATE/cert.pem" 2> /dev/null
  echo "$(openssl rand -hex 24),admin,1,system:masters" > "$STATE/tokens.csv"
  install -m 600 /dev/stdin "$KUBECONFIG" << END
apiVersion: v1
kind: Config
clusters: [{name: node, cluster: {server: "https://$NODE_IP:6443", certificate-authority: cert.pem}}]
users: [{name: admin, user: {client-certificate: cert.pem, client-key: key.pem}}]
contexts: [{name: node, context: {cluster: node, user: admin}}]
current-context: node
END
}

# No program asks for a lower OOM score or higher limits than it has inherited.
write_configuration() {
  cat > "$STATE/containerd.toml" << END
version = 2
disabled_plugins = ["io.containerd.internal.v1.opt", "io.containerd.snapshotter.v1.aufs"]
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "localhost/pause:1"
restrict_oom_score_adj = true
cni = {bin_dir = "$TOOLS/usr/lib/cni", conf_dir = "$STATE/cni"}
END
  cat > "$STATE/cni/pods.conflist" << END
{"cniVersion": "1.0.0", "name": "pods", "plugins": [{
  "type": "bridge", "bridge": "pods", "isDefaultGateway": true, "hairpinMode": true,
  "ipam": {"type": "host-local", "subnet": "$POD_NETWORK"}}]}
END
  cat > "$STATE/kubelet.yaml" << END
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
address: $NODE_IP
authentication: {x509: {clientCAFile: $STATE/cert.pem}}
containerRuntimeEndpoint: unix:///run/containerd/containerd.sock
runtimeRequestTimeout: 10m
nodeLeaseDurationSeconds: 120
clusterDNS: [$NODE_IP]
clusterDomain: cluster.local
resolvConf: ""
volumePluginDir: /var/lib/kubelet/volume-plugins
protectKernelDefaults: true
makeIPTablesUtilChains: false
failSwapOn: false
volumeStatsAggPeriod: 5s
oomScoreAdj: 0
maxOpenFiles: $(ulimit -Hn)
evictionHard: {memory.available: "0%", nodefs.available: "0%", imagefs.available: "0%"}
imageGCHighThresholdPercent: 100
END
}

# Each cgroup of the cluster is a child of the caller's, so the caller's limits still apply.
isolate() {
  local controller path parent cgroup
  echo $$ > "$STATE/pid"
  while IFS=: read -r _ controller path; do
    controller=${controller#name=}
    parent=/sys/fs/cgroup/${controller:-unified}${path%/}
    cgroup=$parent/epochgate-node-$$
    mkdir "$cgroup"
    echo "$cgroup" >> "$STATE/cgroups"
    if [[ $controller == cpuset ]]; then
      cat "$parent/cpuset.cpus" > "$cgroup/cpuset.cpus"
      cat "$parent/cpuset.mems" > "$cgroup/cpuset.mems"
    fi
    # With the default weight, all programs of the cluster together would count as one process.
    [[ ! -e $cgroup/cpu.shares ]] || echo 4096 > "$cgroup/cpu.shares"
    echo $$ > "$cgroup/cgroup.procs"
  done <<< "$(cat /proc/self/cgroup)"
  exec unshare --mount --net --pid --ipc --uts --cgroup --fork --kill-child --mount-proc \
    catatonit -- "$SELF" boot
}

boot() {
  [[ $PPID == 1 && $(cat /proc/1/comm) == catatonit ]] || fail "use 'node.sh serve'"
  mount_private_views
  hostname node
  ip link set lo up
  ip link add pods address 02:00:00:00:00:01 type bridge
  ip address add "$NODE_IP/24" dev pods
  ip link set pods up
  ip route add "$SERVICE_NETWORK" dev pods
  touch "$STATE/isolated"
  cd "$STATE"
  export TMPDIR=$STATE/tmp KUBECACHEDIR=$STATE/tmp/kubectl
  start_programs
  wait
}

mount_private_views() {
  local controller setting
  mount --bind "$NODE_DIR" "$NODE_DIR"
  mount --bind "$STATE/lib" /var/lib
  mount --bind "$STATE/log" /var/log
  mount -t tmpfs tmpfs /run

  # The settings under net belong to the network namespace. All others are the machine's.
  mount --bind /proc/sys /proc/sys
  mount --bind /proc/sys/net /proc/sys/net
  mount -o remount,bind,ro /proc/sys
  # The kubelet starts only if it reads these values, so it gets files that contain them.
  for setting in vm/overcommit_memory=1 vm/panic_on_oom=0 kernel/panic=10 kernel/panic_on_oops=1 \
    kernel/keys/root_maxkeys=1000000 kernel/keys/root_maxbytes=25000000; do
    echo "${setting#*=}" > /run/setting
    mount --bind -o ro /run/setting "/proc/sys/${setting%=*}"
    rm /run/setting
  done

  umount --recursive --lazy /sys
  mount -t sysfs -o ro sysfs /sys
  mount -t tmpfs tmpfs /sys/fs/cgroup
  for controller in $(cut -d: -f2 /proc/self/cgroup); do
    mkdir "/sys/fs/cgroup/${controller#name=}"
    mount -t cgroup -o "$controller" cgroup "/sys/fs/cgroup/${controller#name=}"
  done

  mount -o remount,bind,ro /
  mount --make-rshared /
}

spawn() {
  "$@" > "$STATE/log/$1.log" 2>&1 &
}

start_programs() {
  local controller=(--kubeconfig="$KUBECONFIG" --leader-elect=false --secure-port=0)
  spawn containerd --config containerd.toml
  spawn etcd --data-dir=etcd --unsafe-no-fsync --listen-client-urls=http://127.0.0.1:2379 \
    --advertise-client-urls=http://127.0.0.1:2379
  spawn kube-apiserver --etcd-servers=http://127.0.0.1:2379 --advertise-address="$NODE_IP" \
    --tls-cert-file=cert.pem --tls-private-key-file=key.pem --client-ca-file=cert.pem \
    --kubelet-client-certificate=cert.pem --kubelet-client-key=key.pem \
    --token-auth-file=tokens.csv --feature-gates=MutatingAdmissionPolicy=true \
    --runtime-config=admissionregistration.k8s.io/v1beta1=true --enable-priority-and-fairness=false \
    --kubelet-preferred-address-types=InternalIP --authorization-mode=RBAC --allow-privileged \
    --service-account-issuer=https://kubernetes.default.svc --service-account-key-file=key.pem \
    --service-account-signing-key-file=key.pem --service-cluster-ip-range="$SERVICE_NETWORK"
  wait_for "the API server" kubectl get --raw /readyz
  spawn kube-controller-manager "${controller[@]}" --root-ca-file=cert.pem \
    --service-account-private-key-file=key.pem --node-monitor-grace-period=10m \
    --kube-api-qps=500 --kube-api-burst=500 --pvclaimbinder-sync-period=1s \
    --flex-volume-plugin-dir=/var/lib/kubelet/volume-plugins
  spawn kube-scheduler "${controller[@]}"
  spawn kubelet --config=kubelet.yaml --kubeconfig="$KUBECONFIG" --node-ip="$NODE_IP"
  spawn kube-proxy --kubeconfig="$KUBECONFIG" --proxy-mode=nftables --cluster-cidr="$POD_NETWORK" \
    --oom-score-adj=0 --conntrack-max-per-core=0 --conntrack-tcp-timeout-established=0 \
    --conntrack-tcp-timeout-close-wait=0
  LD_LIBRARY_PATH=$(echo "$TOOLS"/usr/lib/*-linux-gnu) \
    spawn dnsmasq --no-daemon --conf-file=/dev/null --no-resolv --no-hosts --local=/#/ \
    --hostsdir="$STATE/hosts" --listen-address="$NODE_IP" --bind-interfaces
  spawn publish_services
}

# dnsmasq stands in for CoreDNS. It knows only Services that have an address.
publish_services() {
  local name address
  local line='{.metadata.name}.{.metadata.namespace} {.spec.clusterIP}{"\n"}'
  while sleep 1; do
    kubectl get services --all-namespaces --watch --output "jsonpath=$line" |
      while read -r name address; do
        [[ $address != [0-9]* ]] || echo "$address $name.svc.cluster.local" > "$STATE/hosts/$name"
      done || true
  done
}

populate() {
  wait_for containerd ctr version
  wait_for "the node" kubectl wait node/node --for=condition=Ready --timeout=10s
  # The kernel remembers an unanswered attempt to reach a deleted pod for two minutes by default,
  # and sends the next connection from the same port there, too. The setting is that of the node.
  wait_for "connection tracking" sysctl net.netfilter.nf_conntrack_tcp_timeout_syn_sent=5
  # On a busy machine, the pods go before the control plane.
  echo 16384 > /sys/fs/cgroup/cpu/kubepods/cpu.shares
  storage | kubectl apply --filename - > /dev/null
}

# The kubelet applies fsGroup to local volumes, as it does to the disks of a cloud.
storage() {
  cat << END
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata: {name: local, annotations: {storageclass.kubernetes.io/is-default-class: "true"}}
provisioner: kubernetes.io/no-provisioner
END
  for number in {1..16}; do
    mkdir "$STATE/volumes/$number"
    cat << END
---
apiVersion: v1
kind: PersistentVolume
metadata: {name: local-$number}
spec:
  storageClassName: local
  capacity: {storage: 50Gi}
  accessModes: [ReadWriteOnce]
  local: {path: $STATE/volumes/$number}
  nodeAffinity:
    required:
      nodeSelectorTerms: [matchExpressions: [{key: kubernetes.io/hostname, operator: Exists}]]
END
  done
}

case ${1:-} in
  serve | run | isolate | boot | populate) "$@" ;;
  *) fail "use serve or run COMMAND" ;;
esac
