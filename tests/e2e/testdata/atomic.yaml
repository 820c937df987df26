services:
  migrate:
    image: ${SHELL_IMAGE}
    command: [sh, -c, 'echo ${V} >>/data/log']
    restart: "no"
    volumes: ["${DATA}:/data"]
  worker:
    image: ${SHELL_IMAGE}
    command: [sh, -c, 'trap exit TERM; sleep 3600 & wait']
    environment: {V: "${V}"}
    secrets: [key]
    depends_on: {migrate: {condition: service_completed_successfully}}
    deploy:
      update_config: {monitor: 100ms}
      rollback_config: {monitor: 100ms}
  web:
    image: ${SHELL_IMAGE}
    command:
      - sh
      - -c
      - |
        case ${V} in bad*)
          sleep 3; echo starting; echo "Error: Cannot find module 'left-pad'" >&2
          for i in 1 2 3 4 5 6 7 8 9 10; do echo "    at load (loader.js:$$i)" >&2; done
          exit 1
        esac
        trap exit TERM; sleep 3600 & wait
    depends_on: [worker]
    deploy:
      update_config: {order: start-first, monitor: 10s}
      rollback_config: {monitor: 100ms}
secrets:
  key: {environment: KEY}
