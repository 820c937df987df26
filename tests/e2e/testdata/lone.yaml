# Singletons that write to the machine's disk that they run, each to a file that
# has the name of its service.
services:
  one: &lone
    image: ${PROBE_IMAGE}
    command: [hold, /hold/lone_one]
    volumes: ["${HOLD_DIR}:/hold"]
    stop_grace_period: 1s
    x-orch: {singleton: true}
    deploy:
      labels: [orch.writers=many] # all nodes have this directory, so it holds no task
      update_config: {monitor: 0s}
  two:
    <<: *lone
    command: [hold, /hold/lone_two]
  three:
    <<: *lone
    command: [hold, /hold/lone_three]
  four:
    <<: *lone
    command: [hold, /hold/lone_four]
  five:
    <<: *lone
    command: [hold, /hold/lone_five]
  six:
    <<: *lone
    command: [hold, /hold/lone_six]
