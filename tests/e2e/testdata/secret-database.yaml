# PostgreSQL whose settings are secrets, and a dump that prints one of them.
services:
  db:
    image: ${POSTGRES_IMAGE}
    command: [start-postgres]
    environment: {POSTGRES_INITDB_ARGS: --no-sync --wal-segsize=1}
    secrets:
      - {source: password, x-orch: {env: POSTGRES_PASSWORD}}
      - {source: user, x-orch: {env: POSTGRES_USER}}
    stop_signal: SIGINT
    volumes: ["data:/var/lib/postgresql/data"]
  notes:
    image: ${POSTGRES_IMAGE}
    command: [sleep, "1000"]
    init: true
    secrets: [{source: password, x-orch: {env: POSTGRES_PASSWORD}}]
    volumes: ["notes:/notes"]
volumes:
  data: {x-orch: {backup: {to: offsite, dump: postgres}}}
  notes:
    x-orch:
      backup:
        to: offsite
        dump: {command: 'echo "cannot log in with $$POSTGRES_PASSWORD" >&2; exit 1', load: cat}
secrets:
  password: {environment: PASSWORD}
  user: {environment: OWNER}
