services:
  worker: &quick
    image: ${IMAGE}
    stop_grace_period: 1s
    deploy: {update_config: {monitor: 0s}}
  web:
    <<: *quick
    ports: ["8083:8080"]
  agent:
    <<: *quick
    network_mode: host
    environment: {PORT: "8099"}
