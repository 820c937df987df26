services:
  web:
    image: ${IMAGE}
    stop_grace_period: 1s
    deploy: {update_config: {monitor: 0s}}
