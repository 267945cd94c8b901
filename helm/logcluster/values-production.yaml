# A starting point for production: three zones, TLS, ACLs, alerts and a nightly rebalance. Copy it, and adapt the sizes and names.
# It requires Kubernetes 1.35, machines in three zones, and the Prometheus operator. The chart generates the certificate and the passwords
# with Helm hooks. Argo CD and "helm template" run no hooks, so set tls.issuer and each user's secret there.

replicas: 3

topologySpread:
  # A pod stays pending rather than share a zone.
  whenUnsatisfiable: DoNotSchedule

persistence:
  # Choose a storage class with SSDs that permits volume expansion.
  storageClass: ""
  size: 100Gi

# Memory that is not reserved could get a node evicted. A CPU limit would add latency.
resources: {requests: {cpu: "1", memory: 4Gi}, limits: {memory: 4Gi}}

security:
  betweenNodes: tls
  acls: true
  superUsers: ["User:admin"]

listeners:
  - {name: secure, port: 9092, type: internal, tls: true, authentication: scram}

users:
  - name: admin
  - name: prometheus

config:
  auto.create.topics.enable: false

networkPolicy:
  # Add the namespaces of your applications.
  namespaces: [monitoring]

metrics:
  serviceMonitor: true
  user: prometheus
  prometheusRule: true
  dashboard: true

rebalance:
  schedule: "0 3 * * *"

backup:
  # Replication does not protect against an accidental deletion. Set a repository, such as s3://BUCKET/PREFIX, and a keySecret.
  url: ""
