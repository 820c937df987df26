# Format 8: each rule that came with named lists. Also the settings of the balancer.
services:
  web:
    image: ${PROBE_IMAGE}
    ports: [{published: 8082, target: 8080, x-orch: {allow: ["list:office"], limit: {connections: 6/30s}}}]
    x-orch:
      http: {host: lists.internal, port: 8080, via: ["list:office"], rate: 10/s}
      exempt: ["list:office"]
      reach: [internet, "list:office:443"]
      eject: false
      slow_start: 30s
      client_wait: 10s
    deploy: {update_config: {monitor: 0s}}

  tunnel:
    image: ${PROBE_IMAGE}
    deploy: {update_config: {monitor: 0s}}
