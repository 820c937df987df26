name: sv
x-secrets: &secrets
  - password
  - {source: password, x-orch: {env: DB_PASSWORD}}
x-check: &check [sh, -c, 'test "$$DB_PASSWORD" = "$$(cat /run/secrets/password)"']
services:
  web:
    image: $SHELL_IMAGE
    command: [sh, -c, 'test -z "$$CRASH" || { echo "cannot log in with $$DB_PASSWORD"; exit 3; }; exec sleep 1000']
    init: true
    secrets: *secrets
    healthcheck: {test: 'test -n "$$DB_PASSWORD"', interval: 1s}
    pre_start:
      - command: *check
      - command: [sh, -c, 'test -n "$$DB_PASSWORD" -a -z "$$COLD" || { echo "no cache for $$DB_PASSWORD"; exit 4; }']
        per_replica: true
    post_start: [{command: *check}]
    deploy:
      update_config: {monitor: 1s}
  sidecar:
    image: $SHELL_IMAGE
    command: [sleep, "1000"]
    init: true
    network_mode: service:web
    secrets: [{source: password, x-orch: {env: TOKEN}}]
jobs:
  report:
    image: $SHELL_IMAGE
    command: *check
    secrets: *secrets
    triggers: {manual: true}
secrets:
  password: {environment: PASSWORD}
