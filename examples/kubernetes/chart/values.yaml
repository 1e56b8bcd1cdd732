# `StatefulSet`: stable names, and a volume for each pod, so the cars outlast the end of all pods.
# `Deployment`: each pod is a new node without a volume. When the last one ends, the cars are gone.
kind: StatefulSet
replicas: 3

image:
  repository: parking-lot
  tag: latest
  pullPolicy: IfNotPresent

discovery:
  # `kubernetes` watches the API server, and gets a service account with a role. `dns` needs neither.
  kind: kubernetes
  # The options of that strategy, as TOML. By default it finds the pods of this release.
  options: ""

# A secret with the items `key` and `token`. Without a name, the first install makes one, and upgrades keep it.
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

# For IPv6, write "[::]".
inspectorHost: 0.0.0.0

metrics:
  # Needs the Prometheus operator. Without it, use monitoring/prometheus.yaml.
  serviceMonitor: false

# The variables of the container. They also replace those that the chart computes.
env:
  RUST_LOG: warn
  UNISONO_KEY_MODE: require
  UNISONO_NET: "0.0.0.0/0, ::/0"
  UNISONO_OWN_PORT: 4871
  UNISONO_BROADCAST: false
