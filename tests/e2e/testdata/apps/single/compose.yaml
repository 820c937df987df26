services:
  db:
    image: ${POSTGRES_IMAGE}
    stop_signal: SIGINT
    environment: {POSTGRES_PASSWORD: example, RELEASE: "${RELEASE}"}
    ports: ["5432:5432"]
    volumes: ["db:/var/lib/postgresql/data"]
    healthcheck:
      test: ["CMD-SHELL", "pg_isready -U postgres"]
      interval: 10s
    deploy:
      placement: {constraints: [node.hostname == n2]}
      update_config: {monitor: 1s}
  client:
    image: ${POSTGRES_IMAGE}
    command: sleep infinity
    init: true
    deploy:
      placement: {constraints: [node.hostname == n3]}
volumes: {db: {}}
