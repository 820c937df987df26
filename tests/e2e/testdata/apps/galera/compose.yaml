x-member: &member
  image: ${MARIADB_IMAGE}
  configs: [{source: galera, target: /etc/my.cnf}]
  healthcheck: # passes only in the group
    test: ["CMD-SHELL", "mariadb -Nse \"show status like 'wsrep_local_state_comment'\" | grep -q Synced"]
    interval: 10s
    start_period: 60s
services:
  galera1:
    <<: *member
    hostname: galera1
    command: start-mariadb --wsrep-node-address=galera1
    environment: {MARIADB_DATABASE: app, MARIADB_GALERA: bootstrap}
    volumes: ["galera1:/var/lib/mysql"]
  galera2:
    <<: *member
    hostname: galera2
    command: start-mariadb --wsrep-node-address=galera2
    environment: {MARIADB_GALERA: join}
    depends_on: {galera1: {condition: service_healthy}}
    volumes: ["galera2:/var/lib/mysql"]
volumes: {galera1: {}, galera2: {}}
configs:
  galera:
    content: |
      [galera]
      wsrep_provider = /usr/lib/galera/libgalera_smm.so
      wsrep_cluster_address = gcomm://galera1,galera2
      wsrep_provider_options = gcache.size=16M
      wsrep_sst_method = rsync
      binlog_format = row
      innodb_autoinc_lock_mode = 2
