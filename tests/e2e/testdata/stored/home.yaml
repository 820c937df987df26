# The target of the mount makes the service a database.
services:
  db:
    image: ${PROBE_IMAGE}
    volumes: ["${DIRECTORY}:/var/lib/mysql"]
    deploy: {placement: {constraints: [node.hostname == n1]}, update_config: {monitor: 0s}}
