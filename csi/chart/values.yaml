# docs/operations/kubernetes.md explains these.

# Where you have pushed the image of scripts/image, with its tag.
image: ""
imagePullPolicy: IfNotPresent
imagePullSecrets: []

# From `cairn token create --role host --provisioner`; or the name of a Secret with the key "token".
token: ""
tokenSecret: ""
# In place of the addresses that each node has stored when it joined.
masters: []

# The Cairn volume for the claims of every StorageClass that names none.
volume: k8s
storageClass:
  name: cairn  # empty: create none
  default: false
  reclaimPolicy: Delete
  parameters: {}

# Give each Cairn cluster its own.
driverName: cairn
kubeletDirectory: /var/lib/kubelet
stateDirectory: /var/lib/cairn-csi
nodeSelector: {}
# Further variables of all containers, by name.
env: {}
# Serve /metrics on the ports below beyond each node's loopback address.
exposeMetrics: false

mount:
  options: ""
  port: 9441
  resources:
    requests: {cpu: 100m, memory: 256Mi}
    limits: {memory: 4Gi}
node:
  evictOnLostMount: false
  port: 9442
  resources:
    requests: {cpu: 10m, memory: 32Mi}
controller:
  port: 9444
  tolerations: []
  resources:
    requests: {cpu: 10m, memory: 64Mi}

# The images of Kubernetes' SIG Storage: REPOSITORY/csi-NAME:TAG. An empty tag leaves one out.
sidecars:
  repository: ""
  provisioner: v6.3.0
  resizer: v2.2.1
  snapshotter: v8.6.0  # only where VolumeSnapshots are installed
