services:
  db:
    image: ${IMAGE}-mariadb
    environment: {MARIADB_DATABASE: wordpress, MARIADB_USER: wordpress, MARIADB_PASSWORD: only-for-tests}
    volumes: ["db:/var/lib/mysql"]
    healthcheck:
      test: ["CMD", "mariadb-admin", "ping", "-h", "127.0.0.1"]
      start_period: 1m
  wordpress:
    image: ${IMAGE}-wordpress
    stop_signal: SIGWINCH
    depends_on:
      db: {condition: service_healthy}
    environment: {WORDPRESS_DB_HOST: db, WORDPRESS_DB_NAME: wordpress, WORDPRESS_DB_USER: wordpress, WORDPRESS_DB_PASSWORD: only-for-tests}
    ports: ["80:80"]
    volumes: ["uploads:/var/www/html"]
volumes: {db: {}, uploads: {}}
