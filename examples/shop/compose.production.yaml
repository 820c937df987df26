name: shop
x-orch: {cluster: acme}

services:
  web:
    x-orch: {http: "shop.${DOMAIN:-example.com}"}

volumes:
  db:
    x-orch: {copies: 2, size: 1g, flush: always, backup: {to: offsite, every: 1h, keep: 14d}}
  queue:
    x-orch: {copies: 2, size: 320m, flush: always, backup: {to: offsite, every: 1h, keep: 14d}}
