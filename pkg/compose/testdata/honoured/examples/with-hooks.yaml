name: hooks
services:
  web:
    image: web
    pre_start:
      - command: migrate
      - {command: warm, image: tool, per_replica: true}
    post_start:
      - {command: register, user: root, privileged: true, working_dir: /srv, environment: {A: b}}
    pre_stop:
      - {command: leave, user: root, privileged: true, working_dir: /srv, environment: {A: b}}
