# Each mirror may use the nodes with a label of its name.
services:
  whole:
    image: ${PROBE_IMAGE}
    volumes: ["whole:/data"]
    stop_grace_period: 1s
    deploy:
      update_config: {monitor: 0s}
      placement: {constraints: [node.labels.whole == true]}
  inbound:
    image: ${PROBE_IMAGE}
    volumes: ["inbound:/data"]
    stop_grace_period: 1s
    deploy:
      update_config: {monitor: 0s}
      placement: {constraints: [node.labels.inbound == true]}
  outbound:
    image: ${PROBE_IMAGE}
    volumes: ["outbound:/data"]
    stop_grace_period: 1s
    deploy:
      update_config: {monitor: 0s}
      placement: {constraints: [node.labels.outbound == true]}
volumes:
  whole:
    x-orch: {copies: "${COPIES}", size: 320m}
  inbound:
    x-orch: {copies: "${COPIES}", size: 320m}
  outbound:
    x-orch: {copies: "${COPIES}", size: 320m}
