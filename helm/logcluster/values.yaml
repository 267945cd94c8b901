# The comment above a value is its documentation: helm/logcluster/README.md has all of them in one table, which "make chart-values" writes.

# The number of nodes. Each is a broker, and the first five are controllers, too.
replicas: 3

# The name of all objects, and their label app.kubernetes.io/instance; empty for that of the release, or RELEASE-CHART in a subchart. It cannot change later.
fullnameOverride: ""

# Accepts a release name that the chart shortens, to 40 letters or to 24 in a subchart. Only for a cluster that exists: releases that begin alike would share volumes.
allowShortenedName: false

# Whether jobs are hooks of helm: true, false, or auto for true if helm sees the cluster. So "helm template", kustomize and Argo CD get plain jobs.
hooks: auto

# Stops all nodes, and keeps everything else.
stopped: false
# While the nodes are stopped, each volume gets a pod RELEASE-shell-ID with this image, such as busybox, to copy files.
shellImage: ""
# While the nodes are stopped, {inspect: [0, 2]} shows the metadata of these controllers, and {from: 2, followers: [0]} continues from one of them.
# fromSucceeded: true leaves out the job of that controller. Without hooks, followers need it.
recoverQuorum: {}

controllers:
  # With 3 or 5, these nodes are the controllers, and the others are only brokers. It cannot change between 0 and more later.
  replicas: 0
  # The volume of each such controller.
  size: 5Gi
  # Requests and limits of each such controller.
  resources: {requests: {cpu: 100m, memory: 128Mi}, limits: {memory: 512Mi}}

image:
  # Where your registry has the image that "make image" writes.
  repository: logcluster
  # The version; empty for that of the chart.
  tag: ""
  # Pins the image, as sha256:...; the tag is then only a note.
  digest: ""
  # When the image is pulled.
  pullPolicy: IfNotPresent
  # Names of secrets for a private registry.
  pullSecrets: []

# The ways in, as a list. Each has a name, a port and a type: internal, nodePort, loadBalancer or ingress. It may have gateway: true for one address, tls: true, and an authentication: scram, certificate or oauth. See "Listeners" and "Security" below.
listeners:
  - {name: internal, port: 9092, type: internal}

portForward:
  # The port of a gateway on each pod's loopback, for kubectl port-forward. It has the TLS and the logins of the first internal listener. 0 turns it off. So does an image.tag of 0.9, which has no gateway.
  port: 9192

security:
  # plain, or tls for mutual TLS between the nodes. A cluster that runs gets there in three upgrades: tlsOffered, tlsPreferred, tls.
  betweenNodes: plain
  # Allows only what an ACL allows.
  acls: false
  # Principals that may do everything, such as User:admin. The nodes always may.
  superUsers: []

tls:
  # Your own Secret with tls.crt, tls.key and ca.crt. Without it and without an issuer, the chart generates a certificate once and keeps it.
  secret: ""
  # The subject of that certificate, such as CN=kafka,O=example; needed with security.acls.
  subject: ""
  # The issuerRef with which cert-manager issues and renews the certificate, such as {name: company-ca, kind: ClusterIssuer}.
  issuer: {}
  # More names and addresses for the certificate, such as those of the machines for a nodePort listener.
  hosts: []

# Users with their ACLs, as a list: {name: shop, acls: [{resource: topic/orders, operations: [read, write]}]}. None is ever deleted. See "Security" below.
users: []

# Kafka's own broker properties, such as log.retention.hours: 72. They are checked before any pod restarts.
config: {}

# Topics to create and change, as a list: {name: orders, partitions: 12, replicas: 3, config: {retention.ms: 86400000}}. None is ever deleted.
topics: []

# Settings of groups and queues, as a list: {group: workers, config: {share.retry.backoff.ms: 1000}}.
groups: []

persistence:
  # With false, a node loses its data with its pod. That is for tests.
  enabled: true
  # Your own claim, for a single node. Several nodes use the claims data-RELEASE-0, data-RELEASE-1, ... if you create them first.
  existingClaim: ""
  # The volume of each node. "helm upgrade" with another size says how to change it.
  size: 10Gi
  # The storage class; empty for the default of the cluster.
  storageClass: ""
  # Installs beside the volumes of a release that no longer exists. Its data would not be used.
  ignoreFormerRelease: false
  # The volumes are copies from another namespace or release, and become a cluster of their own. Without this their nodes refuse to start.
  restoreBackup: false

bucket:
  # Where topics with remote.storage.enable keep their old segments: s3://BUCKET/PREFIX, perhaps with ?region=NAME or ?endpoint=URL. Empty for no tiered storage.
  url: ""
  # The name of a Secret with the keys AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY. Empty if the serviceAccount or the machine has a role.
  secret: ""

backup:
  # Where the continuous backup goes: s3://BUCKET/PREFIX, with the options and the credentials of bucket. Empty for no backup.
  url: ""
  # The backup is at most so many minutes behind.
  lagMinutes: 5
  # You can go back so many days.
  keepDays: 7
  # Topic name patterns to back up, with * and ?. Empty for all topics.
  include: []
  # Topic name patterns to omit from the backup.
  exclude: []
  # The name of a Secret whose entry key encrypts the credentials of users. Without it the backup lacks them. Keep a copy outside the cluster.
  keySecret: ""

# Requests and limits of each node. A node adapts its buffers to its memory limit.
resources: {requests: {cpu: 250m, memory: 256Mi}, limits: {memory: 1Gi}}

topologySpread:
  # The label of the machines by which nodes are spread. The zone or region becomes broker.rack, so the replicas of a partition are in different ones. This needs Kubernetes 1.35.
  key: topology.kubernetes.io/zone
  # ScheduleAnyway, or DoNotSchedule to rather wait than have two nodes in one zone.
  whenUnsatisfiable: ScheduleAnyway

podDisruptionBudget:
  # Lets Kubernetes evict one node at a time.
  enabled: true

# Seconds that a node has to stop. It waits until the others can do without it, and keeps the last 60, or half of them, to hand over leadership.
terminationGracePeriodSeconds: 660

metrics:
  # Creates a ServiceMonitor for the Prometheus operator.
  serviceMonitor: false
  # Creates a PrometheusRule with the alerts in files/alerts.yaml.
  prometheusRule: false
  # Creates a ConfigMap with the dashboard in files/dashboard.json, labelled for Grafana's sidecar.
  dashboard: false
  # Labels of these three objects, by which the operator selects them.
  labels: {}
  # The certificates of cert-manager whose expiry raises an alert, as a regular expression for their names; empty for RELEASE and RELEASE-*. See "Alerts" below.
  certificates: ""

console:
  # Serves the web console in each broker's pod, on port 9292. It is reached through kubectl port-forward.
  enabled: false
  # Also exposes it as the Service NAME-console of this type: ClusterIP, NodePort or LoadBalancer. Without logins, all who reach it are admins.
  service: ""
  # Serves HTTPS with the certificate of the nodes: true, false, or auto for true if the console has a Service and the nodes have a certificate.
  tls: auto
  # The host names under which browsers open it, such as that of your Ingress.
  hosts: []
  # The name of the cluster on each page. Empty for the start of its id.
  name: ""
  # Refuses every change, whatever rights its user has.
  readOnly: false
  # The URL of an OpenID Connect provider at which users log in. If any listener has logins, one needs the authentication oauth.
  oidcIssuer: ""
  # The name of the console at that provider.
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

schemaRegistry:
  # Serves the schema registry at the Service NAME-schemas, on port 8081. It asks for a login if any listener does.
  enabled: false
  # Serves it over HTTPS, with the certificate of the nodes.
  tls: false

networkPolicy:
  # Allows connections to the nodes only from each other, and from the peers below.
  enabled: false
  # Peers of a NetworkPolicy that may connect to the listeners and read metrics; empty for everybody.
  from: []

serviceAccount:
  # Creates an account. No pod calls the API of Kubernetes, so it gets neither rights nor a token.
  create: false
  # The account of the pods; empty for RELEASE if it is created, otherwise for default.
  # If the chart creates the account, the jobs that run before an install, upgrade or rollback use the account default.
  name: ""
  # Annotations of the created account, such as eks.amazonaws.com/role-arn for the bucket.
  annotations: {}

# Restarts a node that hangs. Your fields are merged with these, and null removes the probe.
livenessProbe: {httpGet: {path: /health/live, port: http}, failureThreshold: 6}
# Says when a node gets clients, and when the next one may restart.
readinessProbe: {httpGet: {path: /health/ready, port: http}, periodSeconds: 2, failureThreshold: 2}
# A probe that must succeed before the other two begin.
startupProbe: {}

# Labels of all objects and pods, except the claims.
commonLabels: {}
# Annotations of all objects and pods, except the claims.
commonAnnotations: {}
# Labels of the nodes.
podLabels: {}
# Annotations of the nodes.
podAnnotations: {}
# Selects the machines of all pods. "make image" writes an image for amd64.
nodeSelector: {kubernetes.io/arch: amd64}
# Lets all pods run on tainted machines.
tolerations: []
# The priority class of all pods.
priorityClassName: ""
# The user of all pods. OpenShift chooses its own: set runAsUser, runAsGroup and fsGroup to null there.
securityContext: {runAsNonRoot: true, runAsUser: 1654, runAsGroup: 1654, fsGroup: 1654, fsGroupChangePolicy: OnRootMismatch, seccompProfile: {type: RuntimeDefault}}
# Affinity of the nodes.
affinity: {}
# More environment variables of the nodes, as in a pod. A value of the config may refer to them as ${env:NAME}.
env: []
# Secrets and ConfigMaps with more variables, as in a pod.
envFrom: []
# More volumes, as in a pod. The jobs get them and the variables, too. So with hooks, their sources must exist before the installation.
extraVolumes: []
# Where the containers have those volumes.
extraVolumeMounts: []
