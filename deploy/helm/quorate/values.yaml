# The values of the chart. docs/operating/kubernetes.md shows how to install and operate it.

# The image that you have built from the repository's Dockerfile, with its tag. It is required.
image: ""
imagePullSecrets: []

# The number of pods. Pod 0 runs the node n1, pod 1 runs n2, and so on. Changing it does not add or remove a node.
nodes: 3

# If true, the nodes require TLS and a login, and the cluster plan must be written with --secure.
# If false, anybody who can reach a pod can read and delete every topic, unless the cluster is locked.
secure: true

# The volume of each node. Kubernetes does not allow changing these values after the installation.
storage:
  size: 20Gi
  # An empty name selects the default storage class.
  className: ""

resources:
  requests:
    cpu: "1"
    memory: 1Gi

# Variables for `quorate server start`, such as QUORATE_LEVEL_MAX. They replace those that the chart sets.
env: {}

# The pods are spread evenly over the values of these labels. A machine that lacks one of them gets no pod.
spreadOver:
  - topology.kubernetes.io/zone
  - kubernetes.io/hostname

# The zones of the pods, in order. They are needed only before Kubernetes 1.35, where a pod does not learn its zone.
zones: []

nodeSelector: {}
tolerations: []

backup:
  # The volume for the backups, as in a pod's `volumes` but without a name. Without it, there is no backup job.
  # For example: {persistentVolumeClaim: {claimName: backups}} or {nfs: {server: files.example.com, path: /backups}}
  volume: {}
  schedule: "0 * * * *"
  # The number of backups to keep.
  keep: 48
  resources:
    requests:
      cpu: 500m
      memory: 512Mi
