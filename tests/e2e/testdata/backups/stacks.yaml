# A stack with a database on n2, notes on n1, and files. The service password is a migration that sets the stack's password.
# The step of pre_start and web log in as clients do, and each adds a line to a table.
x-client: &client
  image: ${POSTGRES_IMAGE}
  init: true
  environment: {PGHOST: db, PGUSER: postgres, PGPASSWORD: "${DB_PASSWORD}"}
  deploy:
    update_config: {monitor: 0s}
services:
  db:
    image: ${POSTGRES_IMAGE}
    command: [start-postgres]
    environment: {POSTGRES_PASSWORD: "${DB_PASSWORD}", POSTGRES_INITDB_ARGS: --no-sync --wal-segsize=1}
    healthcheck: {test: [CMD, pg_isready, -h, 127.0.0.1], interval: 1s, start_period: 5m}
    stop_signal: SIGINT
    volumes: ["data:/var/lib/postgresql/data"]
    deploy:
      update_config: {monitor: 0s}
      placement: {constraints: [node.hostname==n2]}
  password:
    image: ${POSTGRES_IMAGE}
    network_mode: service:db
    environment: {PASSWORD: "${DB_PASSWORD}"}
    command: [sh, -c, "echo \"ALTER ROLE postgres PASSWORD :'new'\" | psql -h 127.0.0.1 -U postgres -v ON_ERROR_STOP=1 -v new=\"$$PASSWORD\""]
    depends_on: {db: {condition: service_healthy}}
  web:
    <<: *client
    command: [sh, -c, "psql -c \"INSERT INTO log VALUES ('web of ${DB_PASSWORD}')\" && exec sleep infinity"]
    pre_start:
      - command: [psql, -c, "CREATE TABLE IF NOT EXISTS log (line text); INSERT INTO log VALUES ('step of ${DB_PASSWORD}')"]
        volumes: ["notes:/notes:ro"]
    volumes: ["notes:/notes"]
    depends_on: {password: {condition: service_completed_successfully}}
    deploy:
      update_config: {monitor: 0s}
      placement: {constraints: [node.hostname==n1]}
  files:
    <<: *client
    command: [sleep, infinity]
    volumes: ["files:/files"]
volumes:
  data:
  notes:
  files:
