services:
  db:
    image: ${POSTGRES_IMAGE}
    environment: {POSTGRES_DB: shop, POSTGRES_PASSWORD: secret}
    volumes: ["${DATA}:/var/lib/postgresql/data"]
    healthcheck: {test: [CMD, pg_isready, -h, 127.0.0.1], interval: 5s}
    stop_signal: SIGINT
    deploy: {placement: {constraints: [node.hostname!=n1]}} # n1 gets the commands
