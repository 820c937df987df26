# At a shutdown of n2, the queue waits for the end of the worker.
services:
  worker:
    image: ${PROBE_IMAGE}
    depends_on: [queue]
    deploy: {placement: {constraints: [node.hostname == n2]}, update_config: {monitor: 0s}}

  queue:
    image: ${PROBE_IMAGE}
    deploy: {placement: {constraints: [node.hostname == n2]}, update_config: {monitor: 0s}}
