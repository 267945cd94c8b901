# Users, permissions and queues from a file of definitions, which rabbitmq.conf names.
services:
  rabbitmq:
    image: ${RABBIT}
    ports: ["127.0.0.1:5672:5672", "127.0.0.1:15672:15672"]
    volumes:
      - ./rabbitmq.conf:/etc/rabbitmq/rabbitmq.conf:ro
      - ./definitions.json:/etc/rabbitmq/definitions.json:ro
      - data:/var/lib/rabbitmq/mnesia
    healthcheck:
      test: rabbitmqctl status && rabbitmq-diagnostics -q check_running && rabbitmq-diagnostics -q check_local_alarms
      interval: 2s
      retries: 30
volumes:
  data:
