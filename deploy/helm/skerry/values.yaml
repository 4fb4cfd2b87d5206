# One image runs the storage nodes, the operator and the CSI driver.
image:
  repository: localhost/skerry
  tag: "" # default: the chart's appVersion
  pullPolicy: IfNotPresent
imagePullSecrets: []

# A ResourceQuota for the system priority classes. GKE admits no such pod without it.
priorityQuota: true
# Lets `helm uninstall` go ahead although volumes are attached. Their I/O then hangs.
allowUninstallWhileAttached: false

operator:
  # false installs only the CSI driver, for a Skerry cluster outside Kubernetes.
  enabled: true
  priorityClassName: system-cluster-critical
  resources:
    requests: {cpu: 10m, memory: 64Mi}
  nodeSelector: {}
  tolerations: []

# The spec of the SkerryCluster: see `kubectl explain skerrycluster.spec`. Select hosts and devices here.
cluster:
  nodes: [] # - name: worker-1
  nodeSelector: {}
  devices: [] # - path: /dev/disk/by-id/nvme-SAMSUNG_MZQL2*
  # encryptDevices: true
  # Without a request or limit, a node requests cpu: 500m and memory: 1Gi, which is enough for a trial.
  resources: {} # requests: {cpu: 2, memory: 4Gi}

# The specs of SkerryPools, by name: see `kubectl explain skerrypool.spec`.
pools:
  default:
    storageClass:
      name: skerry

# These need the Prometheus operator.
prometheus:
  rules: false
  podMonitor: false
  labels: {}

csi:
  enabled: true
  driverName: csi.skerry.io
  # Starts the names of all claims' images and volumes, and is the scope of the driver's tokens.
  prefix: k8s-
  # With the keys endpoints, token and ca.crt. The operator creates both; without it, you do.
  controllerSecret: skerry-csi-controller
  nodeSecret: skerry-csi-node
  # HOST[:PORT] for ReadWriteMany volumes. Default: the operator's Service.
  nfsAddress: ""
  # The network from which workers reach Skerry, such as 10.1.0.0/24. Default: their node addresses.
  storageNetwork: ""
  # Generates the key with which workers authenticate. Your own, in the Secret skerry-csi-dhchap, takes precedence.
  # Turn this off and create your own if the chart is rendered without access to the cluster, as by `helm template`.
  generateKey: true
  # Keeps pods from using their worker's address at NVMe and NFS ports, with nftables.
  firewall:
    enabled: true
    # The networks of other NFS or NVMe servers that pods connect to themselves.
    allowTo: []
    # The networks of pods that are exempt. They can reach all claims of their worker.
    allowFrom: []
    # More ports to guard.
    ports: []
  # The servers that `nfs` volumes in pod specs may name, spelled as they are there. Leave Skerry out.
  # "*" admits all, so that such pods can reach the shared claims of their worker.
  inlineNfsServers: []
  kubeletDir: /var/lib/kubelet
  # For pools that the operator does not manage: {name, parameters, default, reclaimPolicy, mountOptions}.
  storageClasses: []
  # Created if Kubernetes has the snapshot CRDs. Empty: none.
  snapshotClass: skerry
  # Publish the pools' free space to the scheduler.
  storageCapacity: false
  sidecars:
    provisioner: registry.k8s.io/sig-storage/csi-provisioner:v6.3.0
    attacher: registry.k8s.io/sig-storage/csi-attacher:v4.12.0
    resizer: registry.k8s.io/sig-storage/csi-resizer:v2.2.0
    snapshotter: registry.k8s.io/sig-storage/csi-snapshotter:v8.6.0
  controller:
    replicas: 2
    priorityClassName: system-cluster-critical
    resources: # of each container
      requests: {cpu: 10m, memory: 32Mi}
    nodeSelector: {kubernetes.io/os: linux}
    tolerations: []
  node:
    priorityClassName: system-node-critical
    resources:
      requests: {cpu: 10m, memory: 32Mi}
    nodeSelector: {kubernetes.io/os: linux}
    tolerations: [{operator: Exists}]
