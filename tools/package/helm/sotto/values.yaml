# The values of the sotto chart. docs/kubernetes.md describes how to operate it.

image:
  repository: sotto
  tag: ""  # default: the chart's appVersion
  pullPolicy: IfNotPresent
imagePullSecrets: []

# The sotto cluster's name. It cannot change later. Default: the name of the StatefulSet.
cluster: ""
# The DNS domain of the Kubernetes cluster.
clusterDomain: cluster.local

# Whether `helm install` runs the Job that creates the cluster.
bootstrap: true
# The Unix time after which that Job does nothing. Default: one hour after the chart is rendered.
bootstrapNotAfter: 0

# Settings of sottod for all pods, as in docs/reference/configuration.md. Example:
# rotation.interval: 7d
settings: {}

# Issuers hold the CA key on their volumes.
issuers:
  replicas: 3
  # A Secret of your own with the key `secret`. Default: the chart generates one.
  existingSecret: ""
  webUi:
    enabled: false  # open it with `kubectl port-forward sotto-0 7980`
  storage:
    size: 1Gi
    storageClassName: ""  # default: the Kubernetes cluster's default class
  resources:
    requests: {cpu: 10m, memory: 32Mi}
  config: ""  # a drop-in file in TOML, for [[service]] and [[handler]]
  extraEnv: []
  extraVolumes: []
  extraVolumeMounts: []
  podLabels: {}
  podAnnotations: {}
  nodeSelector: {}
  tolerations: []
  affinity: {}  # default: prefer one issuer on each node

# Members have no volume. Each new pod joins as a new host.
members:
  kind: Deployment  # or DaemonSet, whose members are named after their nodes
  replicas: 0  # of the Deployment
  existingSecret: ""
  # How long a stopped member stays listed. A change applies only to a new member secret.
  forgetAfter: 1m
  # Limits all members to these names, such as ["service:web", "lock:web-*"]. An empty list sets no
  # rule, and lifts none; ["unlimited"] lifts it. See docs/limited-groups.md.
  allow: []
  resources:
    requests: {cpu: 10m, memory: 32Mi}
  config: ""  # a drop-in file in TOML, for [[service]] and [[handler]]
  extraEnv: []
  extraVolumes: []
  extraVolumeMounts: []
  podLabels: {}
  podAnnotations: {}
  nodeSelector: {}
  tolerations: []
  affinity: {}

# Limits incoming traffic. Each list has NetworkPolicy peers. Default: the pods of this namespace.
networkPolicy:
  enabled: false
  gossipFrom: [{podSelector: {}}]  # port 7950; the chart's own pods are always allowed
  metricsFrom: [{podSelector: {}}]  # port 7951

# Needs the Prometheus Operator.
podMonitor:
  enabled: false
  labels: {}
  interval: ""  # default: the scrape interval of Prometheus

podSecurityContext:
  runAsNonRoot: true
  runAsUser: 65532
  runAsGroup: 65532
  fsGroup: 65532
  seccompProfile: {type: RuntimeDefault}
securityContext:
  readOnlyRootFilesystem: true
  allowPrivilegeEscalation: false
  capabilities: {drop: [ALL]}
