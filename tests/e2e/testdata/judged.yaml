services:
  web:
    image: ${IMAGE}
    environment: {VERSION: "${VERSION:-good}", PORT: "${PORT:-8080}"}
    healthcheck: {test: ["CMD", "/probe", "check"], interval: 1s, timeout: 30s}
    ports: ["8095:8080"]
    stop_grace_period: 1s
    x-orch:
      http: [{host: judged.example.com, port: 8080, plain: true}]
      fail_on_errors: ${STRICT:-false}
    deploy:
      update_config: {order: start-first, monitor: "${MONITOR:-0s}", failure_action: rollback}
      rollback_config: {order: start-first, monitor: 0s}
