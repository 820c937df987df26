services:
  web:
    image: ${IMAGE}
    ports: ["8080"]
  migrate:
    image: ${SHELL_IMAGE}
    profiles: [tools]
    command: [sh, -c, 'echo migrating to ${RELEASE:-1} with $$(cat /run/secrets/key)']
    secrets: [key]
secrets:
  key: {environment: KEY}
