# `StatefulSet`: stable names, and a volume for each pod, so the cars outlast the end of all pods.
# `Deployment`: each pod is a new node without a volume. When the last one ends, the cars are gone.
kind: StatefulSet
replicas: 3
# Required: how many pods must find each other before they bootstrap a cluster. Use a majority of the replicas, so that
# a pod that is cut off or has a new volume waits for the others. After a full stop, no pod is ready before that many
# run. It does not follow `replicas`, because a change restarts all pods.
minNodes: null
# Sets `declarative_roles`: a role ends when no pod declares it any more.
declarativeRoles: true

image:
  repository: parking-lot
  # Put a tag that looks like a number in quotes.
  tag: latest
  pullPolicy: IfNotPresent

discovery:
  # `kubernetes` watches the API server, and gets a service account with a role. `dns` needs neither.
  kind: kubernetes
  # The options of that strategy, as TOML. By default it finds the pods of this release.
  options: ""

# A secret with the items `key`, `token` and `metrics-token`. Without a name, the chart makes one, and keeps it.
# Name one if you render the chart without a cluster, as Argo CD does: each rendering would make another key.
# Name one also before you rotate the key: `helm rollback` would bring the former one back.
existingSecret: ""

# Only for a StatefulSet. Kubernetes does not let an upgrade change it.
volume:
  size: 1Gi
  # Empty for the default class.
  storageClass: ""

# A start needs twice the memory of the rows: see docs/kubernetes.md.
resources:
  requests:
    cpu: 100m
    memory: 64Mi
  limits:
    memory: 256Mi

# How long a node may read its data file, before it answers a probe.
startupSeconds: 600

# In preStop the roles finish and move, and the rows are handed over. Allow the longest stop grace plus ten seconds.
terminationGracePeriodSeconds: 30

# With `DoNotSchedule`, a pod rather waits than crowd a host.
spreadOverHosts: ScheduleAnyway

# These go into the pods as they are.
imagePullSecrets: []
nodeSelector: {}
tolerations: []
affinity: {}
podAnnotations: {}
# They do not replace the labels of the chart.
podLabels: {}

# For IPv6, write "[::]".
inspectorHost: 0.0.0.0

metrics:
  # Needs the Prometheus operator. Without it, use monitoring/prometheus.yaml.
  serviceMonitor: false
  # Of the ServiceMonitor. kube-prometheus-stack needs `release`, with the name of its own release.
  labels: {}
  # The item of the secret for Prometheus. By default `metrics-token`, or `token` if `existingSecret` lacks that.
  # Set it if you render the chart without a cluster. Set `token` for a program that knows no metrics token.
  tokenKey: ""

networkPolicy:
  # Lets only the pods of this release reach each other. Their outgoing traffic stays free.
  enabled: false
  # Who else may reach the inspector, as the `from` of a network policy. For example:
  # [{ namespaceSelector: { matchLabels: { kubernetes.io/metadata.name: monitoring } } }]
  inspectorFrom: []

# The variables of the container. They also replace those that the chart computes.
# Each pod needs its own UNISONO_NODE, such as "eu-$(POD_NAME)". Prometheus always gets its token from the secret.
env:
  # Without it, the example logs only the errors of the library.
  RUST_LOG: warn
  UNISONO_KEY_MODE: require
  UNISONO_NET: "0.0.0.0/0, ::/0"
  # The service and the network policy follow it. Choose it at the install: pods look for each other at their own port.
  UNISONO_OWN_PORT: 4871
  UNISONO_BROADCAST: false
