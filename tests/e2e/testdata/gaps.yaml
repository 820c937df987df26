services:
  web:
    image: ${IMAGE}
    ports: ["8084:8080"]
    x-orch: {http: {host: gaps.internal, port: 8080, plain: true}}
    deploy:
      placement: {constraints: [node.hostname != n1]}
      update_config: {monitor: 0s}
