# A shop for the tests of the web page.
services:
  web:
    image: ${PROBE_IMAGE}
    ports: ["8081:8080"]
    stop_grace_period: 1s
    deploy:
      replicas: 3
      update_config: {order: start-first, delay: 1h, monitor: 0s} # an update stands after its first task
      rollback_config: {parallelism: 0, monitor: 0s}

  api:
    image: ${PROBE_IMAGE}
    stop_grace_period: 1s
    deploy: {replicas: 2, update_config: {monitor: 0s}}

  search:
    image: ${PROBE_IMAGE}
    deploy:
      replicas: 0
      resources: {reservations: {memory: 4096g}} # more than any node has
