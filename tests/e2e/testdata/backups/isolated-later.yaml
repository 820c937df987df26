# Each service calls OUTSIDE: by a rule that allows it, in a step of pre_start, and in post_start.
services:
  allowed: &quick
    image: ${IMAGE}
    stop_grace_period: 1s
    deploy: {update_config: {monitor: 0s}}
    x-orch: {reach: [internet]}
  step:
    <<: *quick
    pre_start: [{command: [get, "${OUTSIDE}"]}]
  hook:
    <<: *quick
    post_start: [{command: [/probe, get, "${OUTSIDE}"]}]
