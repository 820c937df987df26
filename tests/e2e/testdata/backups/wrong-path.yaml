services:
  db:
    image: ${POSTGRES_IMAGE}
    environment: {POSTGRES_DB: shop, POSTGRES_PASSWORD: secret}
    volumes: ["data:${TARGET}"]
    healthcheck: {test: [CMD, pg_isready, -h, 127.0.0.1], interval: 5s}
    stop_signal: SIGINT
volumes:
  data:
    x-orch: {copies: 2, size: 400m, flush: self}
