services:
  db:
    image: postgres
    volumes: ["data:/data"]
volumes:
  data:
    x-orch: {copies: 2, size: 20g, flush: self}
