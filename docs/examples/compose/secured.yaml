# Three nodes with TLS, SCRAM and ACLs, for clients in other services. The first command makes the keys and the user admin, once:
#   docker compose -f secured.yaml run --rm init
#   docker compose -f secured.yaml up --wait
#   docker compose -f secured.yaml exec node1 logctl health
# All nodes share one volume here, which also has the key of the CA. In production, give a node only ca.pem and its own directory.
name: logcluster-secured
x-node: &node
  image: ${IMAGE:-logcluster:0.9.0}
  volumes: ["files:/var/lib/logcluster"]
  environment:
    LOGCLUSTER_BOOTSTRAP: node1:9092,node2:9092,node3:9092
    LOGCLUSTER_COMMAND_CONFIG: secure/admin.properties
    LOGCLUSTER_AMQP_LISTENERS: CLIENT://:5671 # RabbitMQ's clients get the same TLS and users
services:
  init:
    <<: *node
    profiles: [once]
    entrypoint: logctl security init secure --hosts node1,node2,node3
    environment: {}
  node1:
    <<: *node
    command: secure/node-1/server.properties
  node2:
    <<: *node
    command: secure/node-2/server.properties
  node3:
    <<: *node
    command: secure/node-3/server.properties
volumes:
  files:
