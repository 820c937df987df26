# All primaries are on n1, so that each commit has the same way from the client.
x-postgres: &postgres
  image: ${IMAGE}-postgres
  environment: {POSTGRES_PASSWORD: only-for-tests}
  stop_signal: SIGINT
services:
  plain:
    <<: *postgres
    ports: ["5001:5432"]
    volumes: ["plain:/var/lib/postgresql/data"]
    deploy: &first {placement: {constraints: [node.hostname == n1]}}
  self:
    <<: *postgres
    ports: ["5002:5432"]
    volumes: ["self:/var/lib/postgresql/data"]
  always:
    <<: *postgres
    ports: ["5003:5432"]
    volumes: ["always:/var/lib/postgresql/data"]
  leader:
    <<: *postgres
    ports: ["5004:5432"]
    volumes: ["leader:/var/lib/postgresql/data"]
    healthcheck: {test: ["CMD", "pg_isready", "-h", "127.0.0.1"], start_period: 2m}
    deploy: *first
  standby:
    <<: *postgres
    environment: {POSTGRES_PRIMARY: leader, POSTGRES_PASSWORD: only-for-tests}
    depends_on:
      leader: {condition: service_healthy}
    volumes: ["standby:/var/lib/postgresql/data"]
    deploy: {placement: {constraints: [node.hostname == n2]}}
volumes:
  plain:
  leader:
  standby:
  self: {x-orch: {copies: 2, size: 2g, flush: self}}
  always: {x-orch: {copies: 2, size: 1g}}
