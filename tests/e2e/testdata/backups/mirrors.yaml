# A busy writer with two volumes, which flushes nothing.
services:
  writer:
    image: ${IMAGE}
    environment: {TALLY: "/first/tally,/second/tally"}
    volumes: ["first:/first", "second:/second"]
    healthcheck: {test: ["CMD", "/probe", "check"], interval: 1s, timeout: 1m, retries: 1, start_period: 1m}
    stop_grace_period: 1s
    deploy:
      mode: ${MODE:-replicated}
      update_config: {monitor: 0s}
volumes:
  first:
    x-orch: {copies: "${COPIES:-2}", size: "${SIZE:-320m}", backup: {to: offsite}}
  second:
    x-orch: {copies: "${SECOND:-2}", size: 320m, backup: {to: offsite}}
