services:
  db:
    image: ${IMAGE}
    restart: unless-stopped
    environment: {START_TIME: 10s}
    healthcheck: {test: [CMD, /probe, check], interval: 1s, start_period: 5m}
    volumes: ["data:/data"]
    deploy: {placement: {constraints: [node.hostname == n3]}, update_config: {monitor: 0s}}
  app:
    image: ${IMAGE}
    restart: unless-stopped
    environment: {NEEDS: "db:8080"}
    depends_on: {db: {condition: service_healthy}}
    deploy: {placement: {constraints: [node.hostname == n1]}, update_config: {monitor: 0s}}
  setup:
    image: ${IMAGE}
    command: [job]
    depends_on: [db]
volumes: {data: {}}
