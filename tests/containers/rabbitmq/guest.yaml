# Uses the image as most compose files use rabbitmq:4-management: guest, two ports, and a service that waits for a health check.
services:
  rabbitmq:
    image: ${RABBIT}
    hostname: my-rabbit
    ports: ["127.0.0.1:5672:5672", "127.0.0.1:15672:15672"]
    command: sh -c "rabbitmq-plugins enable --offline rabbitmq_consistent_hash_exchange rabbitmq_prometheus rabbitmq_tracing && rabbitmq-server"
    healthcheck:
      test: rabbitmq-diagnostics -q ping
      interval: 2s
      retries: 30
  app:
    image: ${RABBIT}
    profiles: [app]
    depends_on:
      rabbitmq: { condition: service_healthy }
    environment:
      http_proxy: ""
    command: wget -qO- http://rabbitmq:15672/ http://guest:guest@rabbitmq:15672/api/whoami
