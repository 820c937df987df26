services:
  web:
    image: ${IMAGE}
    depends_on: [migrate]
    stop_grace_period: 1s
    deploy: {update_config: {monitor: 0s}}
jobs:
  migrate:
    image: ${IMAGE}
    command: [job]
    triggers: {manual: false}
  tick:
    image: ${IMAGE}
    command: [job]
    triggers:
      schedule: [{cron: "* * * * *", timezone: Asia/Kathmandu}]
  report:
    image: ${IMAGE}
    command: [job, "${DIR}"] # fails if the directory does not exist
    triggers: {manual: true}
  endless:
    image: ${IMAGE}
    environment: {VERSION: "${DIR}"}
    stop_grace_period: 1s
    triggers: {manual: true}
