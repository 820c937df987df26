# Staging's mirror for stacks.yaml.
volumes:
  files: {x-orch: {copies: 2, size: 320m}}
