x-quick: &quick
  image: ${IMAGE}
  stop_grace_period: 1s
services:
  db:
    <<: *quick
    command: ${DB_COMMAND:-serve}
    environment: {VERSION: "${DB:-1}"}
    volumes: ["data:/data"]
    healthcheck: {test: [CMD, /probe, check], interval: 30s, timeout: 1m} # without it, a task that crashes is ready until its exit
    deploy:
      placement: {constraints: [node.hostname == n1]}
      resources: {reservations: {cpus: "${CPUS:-0}"}}
      restart_policy: {delay: 1s}
      update_config: {monitor: 1s}
  web:
    <<: *quick
    environment: {VERSION: "${WEB:-1}", NEEDS: "${NEEDS:-}"}
    ports: ["${PORT:-18470}:8080"]
    depends_on: {db: {condition: service_healthy}}
    deploy:
      replicas: ${REPLICAS:-3}
      placement: {max_replicas_per_node: "${PER_NODE:-0}"}
      resources: {reservations: {cpus: "${CPUS:-0}"}}
      restart_policy: {delay: 1s}
      update_config: {monitor: 1s, delay: "${DELAY:-0s}"}
  mail:
    <<: *quick
    environment: {VERSION: "${MAIL:-1}"}
    ports: ["18472:8080"]
    deploy:
      placement: {constraints: [node.hostname == n2]}
      restart_policy: {condition: on-failure}
      update_config: {monitor: 1s}
volumes:
  data:
