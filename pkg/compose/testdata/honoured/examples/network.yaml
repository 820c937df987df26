services:
  app:
    image: app:1
    container_name: shop-app
    depends_on:
      db: {condition: service_healthy}
      absent: {condition: service_started, required: false}
    dns: [192.0.2.53]
    dns_opt: [timeout:3]
    dns_search: [example.org]
    domainname: example.org
    expose: ["80"]
    extra_hosts: {mirror: 192.0.2.1}
    hostname: web
    links: ["db:database"]
    networks: {default: {}, back: {aliases: [shopping]}, front: {}, outside: {}, older: {}}
    ports:
      - {target: 80, published: "8080", host_ip: 127.0.0.1, protocol: udp}
      - {target: 81, mode: host, x-orch: {allow: [192.0.2.0/24], limit: {connections: 6/30s}}}
    x-orch: {affinity: client, client_wait: 10s, eject: false, fail_on_errors: true, prefer: local, progress_deadline: 3m, return: dsr, slow_start: 1m}
  web:
    image: app:1
    x-orch:
      limit: {connections: 20/s}
      exempt: ["list:office"]
      reach: ["db:3306"]
      canary: {share: 10%, wait: 5m}
      http:
        - {host: shop.example.com, path: /api, strip: true, port: 8000, redirect: [www.example.com], auth: users, allow: [192.0.2.0/24], rate: 50/s, sticky: true,
           certificate: own, protocol: h2c, max_body: 50m, plain: true, compress: true, proxy_protocol: true, via: [list:cdn],
           forward_auth: {url: "http://auth/verify", headers: [X-User]}, request_headers: {X-A: b}, response_headers: {X-C: d}}
  near:
    image: app:1
    network_mode: host
  db:
    image: db:1
networks:
  back:
    driver: overlay
    driver_opts: {encrypted: "true"}
    enable_ipv6: true
    internal: true
  front: {name: front}
  outside: {external: true}
  older: {external: {name: older-network}}
secrets:
  users: {external: true}
  own: {external: true}
