services:
  web:
    image: ${PROBE_IMAGE}
    stop_grace_period: 1s
    deploy: {update_config: {monitor: 0s}}
    x-orch:
      http: {host: old.example.com, port: 8080, certificate: own}

secrets:
  own: {external: true, name: "${CERTIFICATE}"}
