# Uses the image as compose files use apache/kafka and confluentinc/cp-kafka: their variables, volumes, secrets, tools and health checks.
name: logcluster-drop-in
services:
  broker:
    image: ${COMPAT}
    ports: ["127.0.0.1:9092:9092", "127.0.0.1:9093:9093"]
    volumes: ["data:/var/lib/kafka/data", "${SECRETS}:/etc/kafka/secrets"]
    environment:
      CLUSTER_ID: kJpmHjhAH694szBOIf2mKg
      KAFKA_NODE_ID: 7
      KAFKA_PROCESS_ROLES: broker,controller
      KAFKA_CONTROLLER_QUORUM_VOTERS: 7@broker:29093
      KAFKA_CONTROLLER_LISTENER_NAMES: CONTROLLER
      KAFKA_LISTENERS: PLAINTEXT://broker:29092,CONTROLLER://broker:29093,HOST://0.0.0.0:9092,SSL://:9093
      KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://broker:29092,HOST://localhost:9092,SSL://localhost:9093
      KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,HOST:PLAINTEXT,SSL:SSL
      KAFKA_SSL_KEYSTORE_FILENAME: node.p12
      KAFKA_SSL_KEYSTORE_CREDENTIALS: password
      KAFKA_SSL_KEY_CREDENTIALS: password
      KAFKA_JMX_PORT: 9101
      KAFKA_CONFLUENT_SUPPORT_METRICS_ENABLE: "false"
    healthcheck:
      interval: 2s
      retries: 30
      test: >-
        nc -z localhost 9092 && bash -c '</dev/tcp/localhost/9092' &&
        /opt/kafka/bin/kafka-broker-api-versions.sh --bootstrap-server localhost:9092 &&
        kafka-cluster cluster-id --bootstrap-server=broker:29092 | grep "Cluster ID: $$CLUSTER_ID"
  topics:
    image: ${COMPAT}
    depends_on:
      broker: { condition: service_healthy }
    command: kafka-topics --bootstrap-server broker:29092 --create --if-not-exists --topic orders --partitions 3 --replication-factor 1
volumes:
  data:
