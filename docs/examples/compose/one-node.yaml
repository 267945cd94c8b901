# Clients connect to localhost:9092 from the host, and to kafka:9092 from other services.
# RabbitMQ clients use port 5672, and its management API is on 15672. RocketMQ clients use 9876. The schema registry is on 8081.
# The console is at http://localhost:9292. With OIDC_ISSUER set, it asks for a login through OpenID Connect.
name: logcluster-one-node
services:
  kafka:
    image: ${IMAGE:-logcluster:0.13.0}
    ports:
      - "127.0.0.1:9092:9092"
      - "127.0.0.1:5672:5672"
      - "127.0.0.1:15672:15672"
      - "127.0.0.1:9876:9876"
      - "127.0.0.1:8081:8081"
      - "127.0.0.1:9292:9292"
    environment:
      LOGCLUSTER_AMQP_LISTENERS: PLAINTEXT://:5672
      LOGCLUSTER_AMQP_MANAGEMENT_LISTENER: 0.0.0.0:15672
      LOGCLUSTER_ROCKETMQ_LISTENERS: PLAINTEXT://:9876
      LOGCLUSTER_SCHEMA_REGISTRY_LISTENER: 0.0.0.0:8081
      LOGCLUSTER_CONSOLE_HOSTS: kafka
      LOGCLUSTER_CONSOLE_LISTENER: 0.0.0.0:9292
      LOGCLUSTER_CONSOLE_NAME: one-node
      LOGCLUSTER_CONSOLE_OIDC_ISSUER: ${OIDC_ISSUER:-}
      LOGCLUSTER_CONSOLE_OIDC_CLIENT_ID: ${OIDC_CLIENT_ID:-logcluster}
      LOGCLUSTER_CONSOLE_OIDC_CLIENT_SECRET: ${OIDC_CLIENT_SECRET:-}
    volumes: ["data:/var/lib/logcluster"]
volumes:
  data:
