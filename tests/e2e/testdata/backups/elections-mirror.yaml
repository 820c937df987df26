services:
  db:
    image: ${IMAGE}
    volumes: ["data:/data"]
    stop_grace_period: 1s
    deploy:
      placement: {constraints: [node.role == worker]}
      update_config: {monitor: 0s}
volumes:
  data:
    x-orch: {copies: 2, size: 320m}
