# What runs while the cluster is upgraded. STEP changes one service and leaves the others.
services:
  web:
    image: ${PROBE_IMAGE}
    ports: ["8080:8080"]
    secrets: [password]
    stop_grace_period: 2s
    x-orch:
      http: {host: shop.example.com, port: 8080}
    deploy:
      replicas: 3
      update_config: {order: start-first, monitor: 500ms}

  counter:
    image: ${PROBE_IMAGE}
    environment: {DATA: /data/count}
    ports: ["8081:8080"]
    volumes: ["data:/data"]
    stop_grace_period: 1s
    deploy: {update_config: {monitor: 0s}}

  mirrored:
    image: ${PROBE_IMAGE}
    environment: {DATA: /data/count}
    ports: ["8082:8080"]
    volumes: ["mirrored:/data"]
    stop_grace_period: 1s
    deploy: {update_config: {monitor: 0s}}

  lone:
    image: ${PROBE_IMAGE}
    volumes: [/extra]
    stop_grace_period: 1s
    x-orch: {singleton: true}
    deploy: {update_config: {monitor: 0s}}

  job:
    image: ${JOB_IMAGE}
    command: [job]
    deploy: {mode: replicated-job, replicas: 2}

  step:
    image: ${PROBE_IMAGE}
    environment: {STEP: "${STEP}"}
    stop_grace_period: 1s
    deploy:
      update_config: {order: start-first, monitor: 100ms}

secrets:
  password: {environment: PASSWORD}
volumes:
  data:
  mirrored:
    x-orch: {copies: 2, size: 320m}
