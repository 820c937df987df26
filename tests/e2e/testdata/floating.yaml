services:
  web:
    image: ${PROBE_IMAGE}
    ports: ["8081:8080"]
    x-orch: {http: "app.internal:8080"}
    stop_grace_period: 5s
    deploy: {replicas: 3, update_config: {order: start-first, monitor: 0s}}
  near:
    image: ${PROBE_IMAGE}
    ports: ["8082:8080"]
    x-orch: {prefer: local}
    stop_grace_period: 5s
    deploy: {mode: global}
