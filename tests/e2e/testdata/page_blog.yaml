# A stack with a host name, a password and a volume, for the tests of the web page.
services:
  web:
    image: ${PROBE_IMAGE}
    environment: {DB_PASSWORD: open-sesame}
    stop_grace_period: 1s
    deploy:
      labels: {login: "admin/open-sesame"}
      resources: {limits: {memory: 64m, cpus: "0.5"}}
      update_config: {order: start-first, monitor: 0s}
      rollback_config: {monitor: 0s}
    x-orch:
      canary: 50%
      http:
        - {host: blog.internal, port: 8080}
        - {host: plain.internal, port: 8080, plain: true}

  db:
    image: ${PROBE_IMAGE}
    stop_grace_period: 1s
    volumes: ["data:/data"]
    deploy:
      placement: {constraints: [node.hostname == n3]}
      update_config: {monitor: 0s}

volumes:
  data:
