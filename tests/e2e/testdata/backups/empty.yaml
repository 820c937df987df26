services:
  blog:
    image: ${IMAGE}
    volumes: ["uploads:/uploads"]
    stop_grace_period: 1s
    deploy: {update_config: {monitor: 0s}}
volumes:
  uploads: {x-orch: {backup: {to: offsite, every: 1d}}}
