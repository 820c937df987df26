name: staging
x-orch: {cluster: acme}

services:
  web:
    x-orch: {http: "staging.${DOMAIN:-example.com}"}

# Staging's data is a copy of production's.
volumes:
  db:
    x-orch: {accept_risks: [data-loss, no-backup]}
  queue:
    x-orch: {accept_risks: [data-loss, no-backup]}
