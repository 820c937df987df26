services:
  web:
    image: ${LATEST}
    secrets: [token]
    configs: [greeting]
    deploy:
      update_config: {monitor: 100ms}
      rollback_config: {monitor: 100ms}
secrets:
  token: {environment: TOKEN}
configs:
  greeting: {content: "greeting ${N}"}
