# Format 9: the store has a login for workers. The short keep makes the leader look at the repository soon.
services:
  files:
    image: ${PROBE_IMAGE}
    volumes: ["data:/data"]
    deploy: {update_config: {monitor: 0s}}

volumes:
  data: {x-orch: {backup: {to: lossy, keep: 30s}}}
