# Starts Kubernetes on a container host, as a cluster of one machine. It has no NetworkPolicy controller, and its volumes
# are directories. The images in /var/tmp/*.tar are imported. The log of each program is in /var/log.
set -eu
mkdir -p /var/lib/kubernetes /etc/cni/net.d
cd /var/lib/kubernetes

start() { "$@" >"/var/log/$1.log" 2>&1 </dev/null & }
wait_until() { timeout 300 sh -c "until $1; do sleep 1; done" >/dev/null; }

# One certificate serves the API, and its key signs the tokens of service accounts. All programs log in as one admin.
openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=kubernetes -addext subjectAltName=IP:10.0.0.1 -keyout key.pem -out cert.pem
token=$(openssl rand -hex 16)
echo "$token,admin,admin,system:masters" >tokens.csv
kubectl config set-cluster test --server https://10.0.0.1:6443 --certificate-authority cert.pem --embed-certs
kubectl config set-credentials admin --token "$token"
kubectl config set-context test --cluster test --user admin
kubectl config use-context test
login=--kubeconfig=$HOME/.kube/config

cat >containerd.toml <<END
version = 2
disabled_plugins = ["io.containerd.internal.v1.opt"]
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "localhost/pause:latest"
restrict_oom_score_adj = true
cni.bin_dir = "/usr/lib/cni"
END
cat >/etc/cni/net.d/00-pods.conflist <<END
{"cniVersion": "1.0.0", "name": "pods", "plugins": [{"type": "bridge", "isDefaultGateway": true, "hairpinMode": true,
  "ipam": {"type": "host-local", "subnet": "10.1.0.0/24"}}]}
END
# The kubelet creates no cgroups of its own, and deletes no pod or image when this computer's disk is rather full.
cat >kubelet.yaml <<END
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
authentication: {anonymous: {enabled: true}, webhook: {enabled: false}}
authorization: {mode: AlwaysAllow}
clusterDNS: [10.0.0.1]
clusterDomain: cluster.local
cgroupsPerQOS: false
enforceNodeAllocatable: []
evictionHard: {memory.available: 100Mi}
imageGCHighThresholdPercent: 100
failSwapOn: false
oomScoreAdj: $(cat /proc/self/oom_score_adj)
volumePluginDir: /var/lib/kubelet/volume-plugins
END
# The times to live are those that kubeadm configures.
cat >Corefile <<END
. {
  kubernetes cluster.local {
    kubeconfig $HOME/.kube/config test
    ttl 30
  }
  cache 30
}
END

start containerd --config containerd.toml
start etcd
start kube-apiserver --etcd-servers http://127.0.0.1:2379 --advertise-address 10.0.0.1 \
  --service-cluster-ip-range 10.2.0.0/24 --tls-cert-file cert.pem --tls-private-key-file key.pem --token-auth-file tokens.csv \
  --service-account-issuer test --service-account-key-file cert.pem --service-account-signing-key-file key.pem
tar -cC /usr/bin catatonit | podman import --change 'ENTRYPOINT ["/catatonit", "-P"]' - localhost/pause
podman save --output /var/tmp/pause.tar localhost/pause
wait_until 'ctr version'
for image in /var/tmp/*.tar; do ctr --namespace k8s.io images import "$image"; done
wait_until 'kubectl get --raw /readyz'
start kube-controller-manager "$login" --leader-elect=false
start kube-scheduler "$login" --leader-elect=false
# The size of the table of connections is a setting of the whole computer, so kube-proxy must leave it alone.
start kube-proxy "$login" --conntrack-max-per-core 0 --oom-score-adj "$(cat /proc/self/oom_score_adj)"
start kubelet "$login" --config kubelet.yaml --node-ip 10.0.0.1 --node-labels topology.kubernetes.io/zone=zone-a
start coredns

# A new claim gets one of these volumes. None is used twice.
kubectl create -f - <<END
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata: {name: local, annotations: {storageclass.kubernetes.io/is-default-class: "true"}}
provisioner: kubernetes.io/no-provisioner
volumeBindingMode: WaitForFirstConsumer
END
for number in $(seq 24); do
  mkdir -p "/var/lib/volumes/$number"
  cat <<END
---
apiVersion: v1
kind: PersistentVolume
metadata: {name: volume-$number}
spec:
  storageClassName: local
  capacity: {storage: 100Gi}
  accessModes: [ReadWriteOnce]
  local: {path: /var/lib/volumes/$number}
  nodeAffinity: {required: {nodeSelectorTerms: [matchExpressions: [{key: kubernetes.io/hostname, operator: Exists}]]}}
END
done | kubectl create -f -
wait_until 'kubectl get serviceaccount/default && kubectl wait --for=condition=ready node/machine'
