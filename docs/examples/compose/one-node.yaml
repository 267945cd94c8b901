# Clients connect to localhost:9092 from the host, and to kafka:9092 from other services.
name: logcluster-one-node
services:
  kafka:
    image: ${IMAGE:-logcluster:0.1.0}
    ports: ["127.0.0.1:9092:9092"]
    volumes: ["data:/var/lib/logcluster"]
volumes:
  data:
