services:
  web:
    image: ${SITE}
    build: {context: ., args: {BASE: "${IMAGE}"}}
    volumes: ["data:/data"]
    stop_grace_period: 1s
    deploy: {update_config: {monitor: 0s}}
volumes:
  data:
