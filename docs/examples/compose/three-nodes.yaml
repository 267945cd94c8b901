# Clients connect to localhost:9092 from the host, where node1 is the gateway to all three, and to port 19092 of the nodes from other services.
# RabbitMQ clients connect to any of localhost:5672, 5673 and 5674, and to port 5672 of the nodes.
# The schema registry is at http://localhost:8081, 8082 and 8083, and on port 8081 of the nodes.
# The consoles are at http://localhost:9292, 9293 and 9294. With OIDC_ISSUER set, they ask for a login through OpenID Connect.
name: logcluster-three-nodes
x-settings: &settings
  LOGCLUSTER_LISTENERS: HOST://:9092,PLAINTEXT://:19092,CONTROLLER://:19093
  LOGCLUSTER_LISTENER_SECURITY_PROTOCOL_MAP: HOST:PLAINTEXT,PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT
  LOGCLUSTER_GATEWAY_LISTENERS: HOST
  LOGCLUSTER_CONTROLLER_LISTENER_NAMES: CONTROLLER
  LOGCLUSTER_CONTROLLER_QUORUM_BOOTSTRAP_SERVERS: node1:19093,node2:19093,node3:19093
  LOGCLUSTER_CONTROLLER_QUORUM_AUTO_JOIN_ENABLE: "true"
  LOGCLUSTER_AMQP_LISTENERS: PLAINTEXT://:5672
  LOGCLUSTER_SCHEMA_REGISTRY_LISTENER: 0.0.0.0:8081
  LOGCLUSTER_CONSOLE_LISTENER: 0.0.0.0:9292
  LOGCLUSTER_CONSOLE_NAME: three-nodes
  LOGCLUSTER_CONSOLE_OIDC_ISSUER: ${OIDC_ISSUER:-}
  LOGCLUSTER_CONSOLE_OIDC_CLIENT_ID: ${OIDC_CLIENT_ID:-logcluster}
  LOGCLUSTER_CONSOLE_OIDC_CLIENT_SECRET: ${OIDC_CLIENT_SECRET:-}
  LOGCLUSTER_BOOTSTRAP: localhost:19092 # for logctl in these containers
services:
  node1:
    image: ${IMAGE:-logcluster:0.13.0}
    ports: ["127.0.0.1:9092:9092", "127.0.0.1:5672:5672", "127.0.0.1:8081:8081", "127.0.0.1:9292:9292"]
    volumes: ["node1:/var/lib/logcluster"]
    environment:
      <<: *settings
      LOGCLUSTER_NODE_ID: 1
      LOGCLUSTER_ADVERTISED_LISTENERS: HOST://127.0.0.1:9092,PLAINTEXT://node1:19092,CONTROLLER://node1:19093
  node2:
    image: ${IMAGE:-logcluster:0.13.0}
    ports: ["127.0.0.1:5673:5672", "127.0.0.1:8082:8081", "127.0.0.1:9293:9292"]
    volumes: ["node2:/var/lib/logcluster"]
    environment:
      <<: *settings
      LOGCLUSTER_NODE_ID: 2
      LOGCLUSTER_ADVERTISED_LISTENERS: HOST://127.0.0.1:9092,PLAINTEXT://node2:19092,CONTROLLER://node2:19093
  node3:
    image: ${IMAGE:-logcluster:0.13.0}
    ports: ["127.0.0.1:5674:5672", "127.0.0.1:8083:8081", "127.0.0.1:9294:9292"]
    volumes: ["node3:/var/lib/logcluster"]
    environment:
      <<: *settings
      LOGCLUSTER_NODE_ID: 3
      LOGCLUSTER_ADVERTISED_LISTENERS: HOST://127.0.0.1:9092,PLAINTEXT://node3:19092,CONTROLLER://node3:19093
volumes:
  node1:
  node2:
  node3:
