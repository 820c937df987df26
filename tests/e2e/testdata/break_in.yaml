# The compromised node has the label "lost". Each volume may use the nodes with a label of its name.
services:
  web:
    image: ${PROBE_IMAGE}
    ports: ["8081:8080"]
    stop_grace_period: 1s
    deploy:
      replicas: 2
      update_config: {monitor: 0s}
      placement: {constraints: [node.labels.lost != true]}
    x-orch: {http: {host: app.example.com, port: 8080}}
  lone:
    image: ${PROBE_IMAGE}
    volumes: ["lone:/data"]
    stop_grace_period: 1s
    deploy:
      update_config: {monitor: 0s}
      placement: {constraints: [node.labels.lone == true]}
  mirror:
    image: ${PROBE_IMAGE}
    volumes: ["mirror:/data"]
    stop_grace_period: 1s
    deploy:
      update_config: {monitor: 0s}
      placement: {constraints: [node.labels.mirror == true]}
volumes:
  lone:
  mirror:
    x-orch: {copies: "${COPIES}", size: 320m}
