# Clients connect to localhost:9092 from the host, and to kafka:9092 from other services.
# RabbitMQ's clients use port 5672, and its management API is on 15672.
name: logcluster-one-node
services:
  kafka:
    image: ${IMAGE:-logcluster:0.9.0}
    ports: ["127.0.0.1:9092:9092", "127.0.0.1:5672:5672", "127.0.0.1:15672:15672"]
    environment:
      LOGCLUSTER_AMQP_LISTENERS: PLAINTEXT://:5672
      LOGCLUSTER_AMQP_MANAGEMENT_LISTENER: 0.0.0.0:15672
      LOGCLUSTER_LOGCLUSTER_CONSOLE_HOSTS: kafka
    volumes: ["data:/var/lib/logcluster"]
volumes:
  data:
