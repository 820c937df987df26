# A shop, as it is in each environment. compose.production.yaml and compose.staging.yaml add the rest: see README.md.

x-app: &app
  build: .
  secrets:
    - {source: db_password, x-orch: {env: DB_PASSWORD}}

x-admin: &admin
  build: .
  secrets:
    - {source: db_password, x-orch: {env: DB_PASSWORD}}
    - {source: db_admin_password, x-orch: {env: DB_ADMIN_PASSWORD}}

services:
  web:
    build: .
    environment:
      S3_URL: ${S3_URL:?the address of a bucket, with a folder}
      S3_KEY_ID: ${S3_KEY_ID:?}
    secrets:
      - {source: db_password, x-orch: {env: DB_PASSWORD}}
      - {source: s3_secret, x-orch: {env: S3_SECRET}}
    depends_on:
      migrate: {condition: service_completed_successfully}
      queue: {condition: service_healthy}
    healthcheck:
      test: [CMD, node, -e, "fetch('http://127.0.0.1:8080/health').then((answer) => process.exit(answer.ok ? 0 : 1))"]
      interval: 5s
    deploy:
      replicas: 2
      update_config: {order: start-first}

  worker:
    <<: *app
    command: [node, worker.js]
    depends_on:
      migrate: {condition: service_completed_successfully}
      queue: {condition: service_healthy}

  migrate:
    <<: *admin
    command: [node, migrate.js]
    depends_on:
      db: {condition: service_healthy}

  db:
    image: postgres:17
    environment: {POSTGRES_DB: shop}
    secrets:
      - {source: db_admin_password, x-orch: {env: POSTGRES_PASSWORD}}
    volumes: ["db:/var/lib/postgresql/data"]
    # The image reads POSTGRES_PASSWORD only for an empty volume. This sets it at each start,
    # so a new password works, and production's data gets staging's.
    post_start:
      - command:
          - sh
          - -c
          - |
            until pg_isready -q -h 127.0.0.1; do sleep 0.2; done
            echo "ALTER ROLE postgres PASSWORD :'password'" | psql -U postgres -v ON_ERROR_STOP=1 -v password="$$POSTGRES_PASSWORD"
    healthcheck:
      test: [CMD, pg_isready, -q, -h, 127.0.0.1]
      interval: 5s
      start_period: 1m
    stop_signal: SIGINT

  queue:
    image: redis:7
    command: [redis-server, --appendonly, "yes"]
    volumes: ["queue:/data"]
    healthcheck:
      test: [CMD, redis-cli, -e, ping]
      interval: 5s

jobs:
  nightly:
    <<: *admin
    command: [node, nightly.js]
    depends_on:
      migrate: {condition: service_completed_successfully}
    triggers:
      schedule: [{cron: "30 2 * * *"}]

volumes:
  db:
  queue:

secrets:
  db_password: {environment: DB_PASSWORD}
  db_admin_password: {environment: DB_ADMIN_PASSWORD}
  s3_secret: {environment: S3_SECRET}
