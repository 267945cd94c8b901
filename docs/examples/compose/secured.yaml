# Three nodes with TLS, SCRAM and ACLs, for clients in other services. The first command makes the keys and the user admin, once:
#   docker compose -f secured.yaml run --rm init
#   docker compose -f secured.yaml up --wait
#   docker compose -f secured.yaml exec node1 logctl health
# All nodes share one volume here, which also has the key of the CA. In production, give a node only ca.pem and its own directory.
# The console is at https://localhost:9292, with a certificate of that CA. The password of admin is in secure/admin.properties.
# With OIDC_ISSUER and OIDC_JWKS_URL set, users may also log in through OpenID Connect, and ACLs name the subjects of their tokens.
name: logcluster-secured
x-node: &node
  image: ${IMAGE:-logcluster:0.13.0}
  volumes: ["files:/var/lib/logcluster"]
  environment:
    LOGCLUSTER_BOOTSTRAP: node1:9092,node2:9092,node3:9092
    LOGCLUSTER_COMMAND_CONFIG: secure/admin.properties
    LOGCLUSTER_AMQP_LISTENERS: CLIENT://:5671 # RabbitMQ clients get the same TLS and users
    LOGCLUSTER_CONSOLE_LISTENER: https://:9292
    LOGCLUSTER_CONSOLE_NAME: secured
    LOGCLUSTER_CONSOLE_OIDC_ISSUER: ${OIDC_ISSUER:-}
    LOGCLUSTER_CONSOLE_OIDC_CLIENT_ID: ${OIDC_CLIENT_ID:-logcluster}
    LOGCLUSTER_CONSOLE_OIDC_CLIENT_SECRET: ${OIDC_CLIENT_SECRET:-}
    LOGCLUSTER_SASL_ENABLED_MECHANISMS: SCRAM-SHA-256,SCRAM-SHA-512${OIDC_ISSUER:+,OAUTHBEARER}
    LOGCLUSTER_SASL_OAUTHBEARER_EXPECTED_ISSUER: ${OIDC_ISSUER:-}
    LOGCLUSTER_SASL_OAUTHBEARER_EXPECTED_AUDIENCE: ${OIDC_CLIENT_ID:-logcluster}
    LOGCLUSTER_SASL_OAUTHBEARER_JWKS_ENDPOINT_URL: ${OIDC_JWKS_URL:-}
services:
  init:
    <<: *node
    profiles: [once]
    entrypoint: logctl security init secure --hosts node1,node2,node3
    environment: {}
  node1:
    <<: *node
    command: secure/node-1/server.properties
    ports: ["127.0.0.1:9292:9292"]
  node2:
    <<: *node
    command: secure/node-2/server.properties
  node3:
    <<: *node
    command: secure/node-3/server.properties
volumes:
  files:
