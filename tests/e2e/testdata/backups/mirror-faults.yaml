services:
  postgres:
    image: ${POSTGRES_IMAGE}
    environment: {POSTGRES_HOST_AUTH_METHOD: trust, POSTGRES_INITDB_ARGS: --wal-segsize=1}
    stop_signal: SIGINT
    ports: ["5432:5432"]
    volumes: ["postgres:/var/lib/postgresql/data"]
  mariadb:
    image: ${MARIADB_IMAGE}
    command: [start-mariadb, --innodb-log-file-size=8M]
    environment: {MARIADB_DATABASE: ledger}
    ports: ["3306:3306"]
    volumes: ["mariadb:/var/lib/mysql"]
volumes:
  postgres: &volume
    x-orch: {copies: 2, size: 320m, flush: self}
  mariadb: *volume
