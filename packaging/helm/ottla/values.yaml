# See kubernetes.md in the manual.

# The number of nodes. Up to three of the nodes that exist at installation are the seeds, which form
# the controller quorum. Lowering the number decommissions the nodes with the highest IDs first.
replicas: 3

image:
  repository: ottla
  # The default is the chart's appVersion. Put a numeric tag in quotes.
  tag: ""
  pullPolicy: IfNotPresent
imagePullSecrets: []

# The volume of each node. Kubernetes does not allow an upgrade to change these values.
storage:
  size: 20Gi
  # The default is the cluster's default storage class.
  class: ""

# Node settings, such as `num.partitions: 6`. They override the chart's own settings.
config: {}

tls:
  # A secret with tls.crt, tls.key (in PKCS #8 format) and ca.crt. If it is set, all Kafka listeners use TLS.
  secretName: ""

auth:
  # A secret with the administrator's username and password. If it is set, clients authenticate with
  # SCRAM, and other users need ACLs.
  secretName: ""

# Access from outside Kubernetes, through one service per node.
external:
  # One of none, NodePort and LoadBalancer.
  type: none
  # If it is set, a node advertises POD.DOMAIN instead of its host's or load balancer's address.
  domain: ""
  # With NodePort, node N uses this port plus N. Kubernetes assigns 30000 to 30085 to other services last.
  firstNodePort: 30010
  # Annotations for the services.
  annotations: {}
  # Whether the services may be created although their clients need no credentials.
  allowUnauthenticated: false

# With auth.secretName, a NetworkPolicy closes the metrics port, which has no authentication and
# reveals the names of topics and groups. The other listeners stay open to all clients.
networkPolicy:
  # Policies add up, so turn this off if your own policies restrict access to the nodes.
  enabled: true
  # The peers that may read the metrics, such as
  # [{namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: monitoring}}}].
  metricsFrom: []

resources:
  requests:
    cpu: 250m
    memory: 512Mi

nodeSelector: {}
tolerations: []
# By default, the pods prefer different hosts.
affinity: {}
topologySpreadConstraints: []
priorityClassName: ""

podAnnotations: {}
podLabels: {}
serviceAccountAnnotations: {}

podSecurityContext:
  runAsNonRoot: true
  runAsUser: 10001
  runAsGroup: 10001
  fsGroup: 10001
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile:
    type: RuntimeDefault

# Additional environment variables for the nodes. A setting can refer to one as ${env:NAME}.
extraEnv: []

# The DNS domain of the Kubernetes cluster.
clusterDomain: cluster.local
