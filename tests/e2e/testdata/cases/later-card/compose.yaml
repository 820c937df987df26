# The port is for an address that a node gets only after the deploy.
services:
  web:
    image: ${IMAGE}
    ports: ["198.51.100.77:18377:8080"]
    deploy: {placement: {constraints: [node.hostname==n1]}}
  caller:
    image: ${IMAGE}
    deploy: {placement: {constraints: [node.hostname==n3]}}
