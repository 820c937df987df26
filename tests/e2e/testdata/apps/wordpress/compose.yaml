services:
  db:
    image: ${MARIADB_IMAGE}
    environment:
      MARIADB_DATABASE: wordpress
      MARIADB_USER: wordpress
      MARIADB_PASSWORD_FILE: /run/secrets/db_password
    secrets: [db_password]
    volumes: ["db:/var/lib/mysql"]
    healthcheck:
      test: ["CMD", "mariadb-admin", "ping", "-h", "localhost"]
      interval: 10s
      timeout: 5s
      retries: 5
      start_period: 1m
    deploy:
      placement: {constraints: [node.hostname != n1]}
    x-orch:
      reach: learn
  wordpress:
    image: ${WORDPRESS_IMAGE}
    stop_signal: SIGWINCH
    depends_on:
      db: {condition: service_healthy}
    environment:
      WORDPRESS_DB_HOST: db
      WORDPRESS_DB_NAME: wordpress
      WORDPRESS_DB_USER: wordpress
      WORDPRESS_DB_PASSWORD_FILE: /run/secrets/db_password
      RELEASE: ${RELEASE}
    secrets: [db_password]
    volumes: ["uploads:/var/www/html"]
    healthcheck:
      test: ["CMD", "curl", "-fsS", "-o", "/dev/null", "http://localhost/wp-login.php"]
      interval: 30s
      timeout: 10s
      retries: 3
    deploy:
      replicas: 2
    x-orch:
      http: blog.internal
      reach: learn
  neighbour: # the blog never calls it
    image: ${PROBE_IMAGE}
volumes: {db: {}, uploads: {}}
secrets:
  db_password: {file: ./db_password.txt}
