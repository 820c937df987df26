services:
  app:
    image: app:1
    configs:
      - {source: settings, target: /etc/settings, uid: "11", gid: "12", mode: 0440}
    env_file:
      - {path: variables, format: raw}
      - {path: absent, required: false}
    environment: {A: "1"}
    label_file: [labels]
    labels: {tier: front}
    secrets:
      - {source: password, target: db-password, uid: "13", gid: "14", mode: 0400}
      - {source: key}
      - {source: kept}
      - {source: older}
      - {source: key, x-orch: {env: KEY}}
    tmpfs: /cache
    volumes:
      - {type: volume, source: data, target: /data, read_only: true, volume: {nocopy: true, subpath: part}}
      - {type: bind, source: /srv, target: /srv, bind: {propagation: rslave, create_host_path: false, selinux: z}}
      - {type: tmpfs, target: /run, tmpfs: {mode: 0700, size: 1m}}
      - {type: volume, source: outside, target: /outside}
      - {type: volume, source: older, target: /older}
  other:
    image: app:1
    configs: [generated, variable, kept, older]
volumes:
  data:
    driver: local
    driver_opts: {type: tmpfs, device: tmpfs}
    labels: {kind: cache}
    name: shop-data
    x-orch: {writers: many, cache: true}
  outside: {external: true}
  older: {external: {name: older-volume}}
configs:
  settings: {file: ./settings, labels: {kind: text}, name: shop-settings}
  generated: {content: text}
  variable: {environment: FROM_SHELL}
  kept: {external: true}
  older: {external: {name: older-config}}
secrets:
  password: {file: ./password, labels: {kind: key}, name: shop-password}
  key: {environment: FROM_SHELL}
  kept: {external: true}
  older: {external: {name: older-secret}}
