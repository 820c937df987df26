# Follows the README's example.
services:
  web:
    image: ${REGISTRY}/wordpress:7
    environment: {BLOG_VERSION: "${BLOG_VERSION:-1}"}
    healthcheck: {interval: 30s, timeout: 1m, start_period: 15m} # the machines are emulated
  db:
    image: ${REGISTRY}/mariadb:11
    healthcheck: {interval: 30s, timeout: 1m, start_period: 15m} # the machines are emulated
    deploy: {resources: {limits: {memory: 768M}}}
volumes:
  files: {x-orch: {backup: {to: offsite}}}
  db: {x-orch: {backup: {to: offsite}}}
