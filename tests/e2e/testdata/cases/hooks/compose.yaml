services:
  web:
    image: ${SHELL_IMAGE}
    command: [sh, -c, 'trap "echo signal $$V >>/data/log; exit" TERM; cat /scratch/note >>/data/log; sleep 3600 & wait']
    environment: {V: "${V}"}
    volumes: ["data:/data", /scratch]
    secrets: [key]
    deploy:
      update_config: {order: stop-first, monitor: 1ms}
    pre_start:
      - command: [sh, -c, 'test $$V != bad || { echo no such column; exit 3; }; echo migrate $$V $$(cat /run/secrets/key) >>/data/log']
      - image: ${TOOL_IMAGE}
        command: [sh, -c, 'test $$V != cold || { echo no cache; exit 4; }; echo $$WORD $$V >/scratch/note']
        environment: {WORD: start}
        per_replica: true
    post_start:
      - command: [sh, -c, 'test $$V != late || { echo not registered; exit 5; }; sleep 1; echo $$WORD $$V >>/data/log']
        environment: {WORD: post_start}
    pre_stop:
      - command: [sh, -c, 'echo pre_stop $$V >>/data/log']
volumes:
  data:
secrets:
  key: {environment: KEY}
