# The comment above a value is its documentation: helm/logcluster/README.md has all of them in one table, which "make chart-values" writes.

# The number of nodes. Each is a broker, and the first five are controllers, too.
replicas: 3

# The name and app.kubernetes.io/instance label of all objects. Defaults to the release name, or RELEASE-CHART in a subchart. It cannot change later.
fullnameOverride: ""

# Accepts a release name that the chart truncates to 40 characters, or 24 in a subchart. Use it only for an existing cluster: releases with the same prefix would share volumes.
allowShortenedName: false

# Whether jobs run as Helm hooks: true, false, or auto to use hooks if Helm can reach the cluster. With auto, "helm template", kustomize and Argo CD get plain jobs.
hooks: auto

# Stops all nodes, and keeps everything else.
stopped: false
# While the nodes are stopped, each volume gets a pod RELEASE-shell-ID with this image, such as busybox, to copy files.
shellImage: ""
# While the nodes are stopped, {inspect: [0, 2]} shows the metadata of these controllers, and {from: 2, followers: [0]} continues from one of them.
# fromSucceeded: true leaves out the job of that controller. Without hooks, followers need it.
recoverQuorum: {}

controllers:
  # The number of dedicated controllers, 3 or 5; other nodes are then brokers only. It cannot change from or to 0 later.
  replicas: 0
  # The volume size of each dedicated controller.
  size: 5Gi
  # Resource requests and limits of each dedicated controller.
  resources: {requests: {cpu: 100m, memory: 128Mi}, limits: {memory: 512Mi}}

image:
  # The repository to which you pushed the image from "make image".
  repository: logcluster
  # The image tag. Defaults to the chart's application version.
  tag: ""
  # Pins the image, as sha256:...; the tag is then informational.
  digest: ""
  # The image pull policy.
  pullPolicy: IfNotPresent
  # Names of secrets for a private registry.
  pullSecrets: []

# The client listeners. Each has a name, a port and a type: internal, nodePort, loadBalancer or ingress. Optional fields are gateway: true for a single address, tls: true, and authentication: scram, certificate or oauth. See "Listeners" and "Security" below.
listeners:
  - {name: internal, port: 9092, type: internal}

portForward:
  # The port of each pod's loopback gateway, for kubectl port-forward. It uses the TLS and authentication of the first internal listener. It is disabled by 0.
  port: 9192

security:
  # plain, or tls for mTLS between nodes. Switch a running cluster in three upgrades: tlsOffered, tlsPreferred, tls.
  betweenNodes: plain
  # Enables authorization, which denies everything that no ACL allows.
  acls: false
  # Superuser principals, such as User:admin. Nodes are always superusers.
  superUsers: []
  # Accepts a listener or console without authentication on a node port, load balancer or ingress. Anyone who reaches it has full access.
  exposeWithoutAuthentication: false

tls:
  # Your own Secret with tls.crt, tls.key and ca.crt. Without it and without an issuer, the chart generates a certificate once and keeps it.
  secret: ""
  # The subject of that certificate, such as CN=kafka,O=example; needed with security.acls.
  subject: ""
  # The issuerRef with which cert-manager issues and renews the certificate, such as {name: company-ca, kind: ClusterIssuer}.
  issuer: {}
  # Additional names and addresses for the certificate, such as those of the machines for a nodePort listener.
  hosts: []

# Users with their ACLs, as a list: {name: shop, acls: [{resource: topic/orders, operations: [read, write]}]}. None is ever deleted. See "Security" below.
users: []

# Broker settings, such as log.retention.hours: 72. They are checked before any pod restarts.
config: {}

# Topics to create and change, as a list: {name: orders, partitions: 12, replicas: 3, config: {retention.ms: 86400000}}. Each upgrade removes the unlisted settings of these topics. No topic is ever deleted.
topics: []

# Settings of groups and queues, as a list: {group: workers, config: {share.retry.backoff.ms: 1000}}. Each upgrade removes the unlisted settings of these groups.
groups: []

persistence:
  # Stores data on persistent volumes. If false, deleting a pod deletes its data; use that only for tests.
  enabled: true
  # Your own claim, for a single node. Several nodes use the claims data-RELEASE-0, data-RELEASE-1, ... if you create them first.
  existingClaim: ""
  # The volume size of each node. "helm upgrade" with another size prints instructions for resizing.
  size: 10Gi
  # The storage class; empty for the default of the cluster.
  storageClass: ""
  # Allows installation despite leftover volumes of a removed release, whose data is not used.
  ignoreFormerRelease: false
  # Starts volumes copied from another namespace or release as an independent cluster. Otherwise their nodes refuse to start.
  restoreBackup: false

bucket:
  # Where topics with remote.storage.enable keep their old segments: s3://BUCKET/PREFIX, optionally with ?region=NAME or ?endpoint=URL; or azure://ACCOUNT/CONTAINER/PREFIX. Empty for no tiered storage.
  url: ""
  # The name of a Secret with the keys AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or for Azure AZURE_STORAGE_CONNECTION_STRING. Empty if the serviceAccount or the machine has a role.
  secret: ""

backup:
  # The backup repository, with the same address forms and credentials as bucket. Empty disables backups.
  url: ""
  # The maximum backup lag (RPO), in minutes.
  lagMinutes: 5
  # The backup retention, in days.
  keepDays: 7
  # Topic name patterns to back up, with * and ?. Empty for all topics.
  include: []
  # Topic name patterns to omit from the backup.
  exclude: []
  # The name of a Secret whose entry key encrypts user credentials, which are otherwise not backed up. Keep a copy outside the cluster.
  keySecret: ""

# Requests and limits of each node. A node adapts its buffers to its memory limit.
resources: {requests: {cpu: 250m, memory: 256Mi}, limits: {memory: 1Gi}}

topologySpread:
  # The topology label across which pods are spread. The zone or region becomes broker.rack, which spreads each partition's replicas.
  key: topology.kubernetes.io/zone
  # Whether that label becomes broker.rack: auto, true or false. Kubernetes copies the label to pods since 1.35, so auto rejects several nodes on an older version. There, use false, or true if a feature gate or webhook copies the label.
  racks: auto
  # ScheduleAnyway, or DoNotSchedule to keep a pod pending instead of placing two in one zone.
  whenUnsatisfiable: ScheduleAnyway

rebalance:
  # The cron schedule of a job that rebalances partitions, such as "0 3 * * *". Empty for no job.
  schedule: ""
  # The job moves partitions only if the busiest broker exceeds the mean by this percentage, or if replicas must be spread over racks.
  thresholdPercent: 20
  # The replication throttle per broker, in bytes/s.
  throttle: 50MB

podDisruptionBudget:
  # Lets Kubernetes evict one node at a time.
  enabled: true

# The shutdown timeout in seconds. A node waits until it is safe to stop, but reserves the last 60 seconds, or half of the timeout, to transfer leadership.
terminationGracePeriodSeconds: 660

metrics:
  # Creates a ServiceMonitor for the Prometheus operator.
  serviceMonitor: false
  # The name from users as which the ServiceMonitor authenticates. With security.acls, it may describe all topics and groups. A cluster with authentication hides topic and group series from anonymous scrapes. See "Alerts" below.
  user: ""
  # Creates a PrometheusRule with the alerts in files/alerts.yaml.
  prometheusRule: false
  # Creates a ConfigMap with the dashboard in files/dashboard.json, labelled for Grafana's sidecar.
  dashboard: false
  # Labels of these three objects, by which the operator selects them.
  labels: {}
  # Serves RabbitMQ metrics on port 15692 of each broker, without authentication. The ServiceMonitor includes them.
  rabbitmq: false
  # The certificates of cert-manager whose expiry raises an alert, as a regular expression for their names; empty for RELEASE and RELEASE-*. See "Alerts" below.
  certificates: ""

console:
  # Serves the web console in each broker's pod, on port 9292. It is reached through kubectl port-forward.
  enabled: false
  # Exposes the console as the Service NAME-console of this type: ClusterIP, NodePort or LoadBalancer. Outside Kubernetes it requires a listener with authentication, or SSO.
  service: ""
  # Serves HTTPS with the certificate of the nodes: true, false, or auto for true if the console has a Service and the nodes have a certificate.
  tls: auto
  # The host names under which browsers open it, such as that of your Ingress.
  hosts: []
  # The name of the cluster on each page. Empty for the start of its id.
  name: ""
  # Rejects all changes, regardless of the user's permissions.
  readOnly: false
  # The OpenID Connect issuer URL for SSO. If any listener requires authentication, one must use oauth.
  oidcIssuer: ""
  # The console's OpenID Connect client id.
  oidcClientId: logcluster
  # The name of a Secret whose key clientSecret has the secret of that client. Empty for a public client.
  oidcSecret: ""

amqp:
  # The name of the listener whose TLS and users RabbitMQ clients get, at the Service NAME-amqp on port 5672, or 5671 with TLS. Empty for no AMQP.
  listener: ""
  # Also serves RabbitMQ's management API there, on port 15672, or 15671 with TLS.
  management: false
  # The type of that Service: ClusterIP, NodePort or LoadBalancer.
  service: ClusterIP

rocketmq:
  # The listener whose TLS and users RocketMQ clients get, at the Service NAME-rocketmq on ports 9876 and 9886 (gRPC). Empty for none.
  listener: ""
  # The type of that Service: ClusterIP, NodePort or LoadBalancer.
  service: ClusterIP
  # The broker address in routes, as host:port, for clients outside Kubernetes. Empty for the name of the Service.
  address: ""

schemaRegistry:
  # Serves the schema registry at the Service NAME-schemas, on port 8081. It requires authentication if any listener does.
  enabled: false
  # Serves it over HTTPS, with the certificate of the nodes.
  tls: false

networkPolicy:
  # Admits only this namespace to the client and metrics ports, and only the release's pods to the ports between nodes. External listeners admit every source. It requires a network plugin that enforces policies.
  enabled: true
  # Further namespaces whose clients and monitoring may connect, such as [shop, monitoring], or ["*"] for all. An upgrade from a chart without this value requires it.
  namespaces: null
  # Peers of a NetworkPolicy that replace this namespace, and also restrict the external listeners.
  from: []

serviceAccount:
  # Creates a service account. No pod calls the Kubernetes API, so the account has no permissions or token.
  create: false
  # The account of the pods; empty for RELEASE if it is created, otherwise for default.
  # If the chart creates the account, the jobs that run before an install, upgrade or rollback use the account default.
  name: ""
  # Annotations of the created account, such as eks.amazonaws.com/role-arn for the bucket.
  annotations: {}

# The liveness probe, which restarts a hung node. Your fields are merged with these, and null removes the probe.
livenessProbe: {httpGet: {path: /health/live, port: http}, failureThreshold: 6}
# The readiness probe, which determines when a node receives clients and when the next node may restart.
readinessProbe: {httpGet: {path: /health/ready, port: http}, periodSeconds: 2, failureThreshold: 2}
# A probe that must succeed before the other two begin.
startupProbe: {}

# Labels of all objects and pods, except the claims.
commonLabels: {}
# Annotations of all objects and pods, except the claims.
commonAnnotations: {}
# Additional pod labels.
podLabels: {}
# Additional pod annotations.
podAnnotations: {}
# The node selector for all pods. "make image" writes an image for amd64.
nodeSelector: {kubernetes.io/arch: amd64}
# Lets all pods run on tainted machines.
tolerations: []
# The priority class of all pods.
priorityClassName: ""
# The pod security context. OpenShift chooses its own: set runAsUser, runAsGroup and fsGroup to null there.
securityContext: {runAsNonRoot: true, runAsUser: 1654, runAsGroup: 1654, fsGroup: 1654, fsGroupChangePolicy: OnRootMismatch, seccompProfile: {type: RuntimeDefault}}
# Pod affinity and anti-affinity rules.
affinity: {}
# Additional environment variables of the nodes, as in a pod. A value of the config may refer to them as ${env:NAME}.
env: []
# Secrets and ConfigMaps with more variables, as in a pod.
envFrom: []
# Additional volumes, as in a pod. The jobs get them and the variables, too. So with hooks, their sources must exist before the installation.
extraVolumes: []
# Mount points for the additional volumes.
extraVolumeMounts: []
