# A user and a virtual host from variables, and the data in a folder of the host.
services:
  rabbitmq:
    image: ${RABBIT}
    ports: ["127.0.0.1:5672:5672", "127.0.0.1:15672:15672"]
    environment:
      RABBITMQ_DEFAULT_USER: app
      RABBITMQ_DEFAULT_PASS: long-secret
      RABBITMQ_DEFAULT_VHOST: shop
      RABBITMQ_ERLANG_COOKIE: cookie
      RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS: -rabbit disk_free_limit 2147483648
    volumes: ["${RABBIT_DATA}:/var/lib/rabbitmq/"]
    healthcheck:
      test: ["CMD", "rabbitmq-diagnostics", "check_port_connectivity"]
      interval: 2s
      retries: 30
