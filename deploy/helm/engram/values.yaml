# docs/guides/operations/kubernetes.md explains how to install, scale and repair a cluster.

# Nodes. Decommission a node before you lower this.
replicas: 3

image:
  # Build it with `make image`, and push it to your registry.
  repository: engram
  # Default: the chart's appVersion.
  tag: ""
  pullPolicy: IfNotPresent
  pullSecrets: []

tls:
  # Required: a secret with the files of `engram cert create-node`. All pods share the certificate.
  secretName: ""
  # Keys in that secret. cert-manager names the last two tls.crt and tls.key.
  ca: ca.crt
  certificate: node.crt
  key: node.key
  # The key of a CA certificate in that secret. If set, clients must present a certificate of that CA.
  clientCa: ""
  # The secret that holds cluster.key. Default: secretName.
  clusterKeySecretName: ""

tokens:
  # Required: a secret with the file of hashes that `engram token create` writes.
  secretName: ""
  key: tokens

# Run without TLS and tokens: whoever reaches a pod can read and change everything.
insecure: false

storage:
  # Kubernetes does not let an upgrade change these.
  size: 20Gi
  className: ""

# Each node derives its memory budget from limits.memory.
resources:
  requests:
    cpu: "1"
    memory: 2Gi
  limits:
    memory: 2Gi

zones:
  # The pod label from which a node learns its zone. Kubernetes 1.35 and later copy it from the machine.
  podLabel: topology.kubernetes.io/zone
  # What to do with a pod that cannot be spread evenly: ScheduleAnyway or DoNotSchedule.
  acrossZones: ScheduleAnyway
  acrossMachines: ScheduleAnyway

# For clients.
service:
  type: ClusterIP
  annotations: {}

# Port 7687, for Neo4j's drivers (docs/guides/bolt.md). From outside Kubernetes, use a bolt+s:// URL: routing names the pods.
bolt:
  enabled: false

# One pod that runs `engram backup create --follow`. Nothing else may follow into the same repository.
backup:
  enabled: false
  # Required, one of the two: s3://BUCKET/PREFIX, or an existing volume claim, whose directory `repository` is used.
  bucket: ""
  claimName: ""
  retention: 7d
  # Public keys (age1…) to encrypt to.
  recipients: []
  # Required unless insecure: a secret with an admin's token itself, not with its hash.
  token:
    secretName: ""
    key: token
  # Required with tls.clientCa: a secret with tls.crt and tls.key of a client.
  clientCertificateSecretName: ""
  # A secret whose keys become variables, such as AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY and AWS_REGION.
  credentialsSecretName: ""
  # An existing service account, for a role in place of keys.
  serviceAccountName: ""
  resources:
    requests:
      cpu: 100m
      memory: 256Mi
    limits:
      memory: 1Gi
  # Such as --space=notes.
  extraArgs: []
  extraEnv: []
  extraVolumes: []
  extraVolumeMounts: []
  podAnnotations: {}

disruptionBudget:
  enabled: true
  maxUnavailable: 1

# Opens the peer port only to this release's pods, and /metrics, which needs no token, only to metricsFrom.
networkPolicy:
  enabled: false
  # Lists of NetworkPolicyPeer. An empty clientsFrom admits all clients.
  clientsFrom: []
  metricsFrom: []

# Needs the Prometheus Operator.
serviceMonitor:
  enabled: false
  interval: 15s
  labels: {}

# Time that a node may take to open its store.
startupSeconds: 600
# false: a change reaches the pods when you run deploy/helm/roll-out.sh.
# true: Kubernetes restarts them at once, even if that takes the majority away.
autoRollout: false
# Time that a restarted pod must be ready before the next one stops. With autoRollout, it needs Kubernetes 1.34.
minReadySeconds: 30
# A stopping node finishes requests, hands over its primaries and saves its indexes.
terminationGracePeriodSeconds: 60

clusterDomain: cluster.local
# "[::]" for pods with IPv6 addresses.
listenHost: 0.0.0.0
logFormat: json

# Further options as TOML (docs/reference/configuration.md). A change needs a rollout.
config: ""
extraEnv: []
extraVolumes: []
extraVolumeMounts: []

podSecurityContext:
  runAsNonRoot: true
  runAsUser: 10001
  runAsGroup: 10001
  fsGroup: 10001
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile:
    type: RuntimeDefault
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities:
    drop: [ALL]

fullnameOverride: ""
podAnnotations: {}
podLabels: {}
priorityClassName: ""
nodeSelector: {}
tolerations: []
# The chart adds a preference for machines without a pod of this release.
affinity: {}
