# One image runs the storage nodes, the operator and the CSI driver.
image:
  repository: localhost/skerry
  tag: "" # default: the chart's appVersion
  pullPolicy: IfNotPresent
imagePullSecrets: []

operator:
  # false installs only the CSI driver, for a Skerry cluster outside Kubernetes.
  enabled: true
  resources:
    requests: {cpu: 10m, memory: 64Mi}
  nodeSelector: {}
  tolerations: []

# The spec of the SkerryCluster: see `kubectl explain skerrycluster.spec`. Select hosts and devices here.
cluster:
  nodes: [] # - name: worker-1
  nodeSelector: {}
  devices: [] # - path: /dev/disk/by-id/nvme-SAMSUNG_MZQL2*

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
