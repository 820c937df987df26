services:
  web:
    image: ${PROBE_IMAGE}
    ports: ["8081:8080"]
    stop_grace_period: 1s
    deploy: {mode: global, update_config: {monitor: 0s}}
