x-orch: {docker_socket: cluster, cluster: production}
services:
  panel:
    image: i
    volumes: ["/var/run/docker.sock:/var/run/docker.sock"]
  runner:
    image: i
    volumes: ["/var/run/docker.sock:/var/run/docker.sock"]
    x-orch: {docker_socket: engine}
jobs:
  tidy:
    image: i
    volumes: ["/var/run/docker.sock:/var/run/docker.sock"]
    triggers: {manual: true}
    x-orch: {docker_socket: engine}
