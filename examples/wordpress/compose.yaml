# A blog: WordPress and its database.
#
#   cd examples/wordpress
#   orch deploy
#
# Every node answers https://blog.internal, with a certificate of the cluster's own CA. For a public
# blog, point a DNS name at the nodes, and set BLOG_HOST and DB_PASSWORD in a file .env beside this
# one. Then open the blog at once: its first visitor chooses the administrator's password.
name: blog
services:
  web:
    image: wordpress:7
    x-orch:
      http: ${BLOG_HOST:-blog.internal}
    environment:
      WORDPRESS_DB_HOST: db
      WORDPRESS_DB_NAME: wordpress
      WORDPRESS_DB_USER: wordpress
      WORDPRESS_DB_PASSWORD: ${DB_PASSWORD:-example}
    volumes: ["files:/var/www/html"]
    # The first start unpacks WordPress into the volume, and only then does the server answer.
    # The check needs no database, so a restart of db does not replace web.
    healthcheck:
      test: ["CMD", "curl", "-fsS", "-o", "/dev/null", "http://localhost/wp-includes/images/blank.gif"]
      interval: 5s
      start_period: 5m
    depends_on:
      db: {condition: service_healthy}

  db:
    image: mariadb:11
    environment:
      MARIADB_DATABASE: wordpress
      MARIADB_USER: wordpress
      MARIADB_PASSWORD: ${DB_PASSWORD:-example}
      MARIADB_RANDOM_ROOT_PASSWORD: "1"
    volumes: ["db:/var/lib/mysql"]
    healthcheck:
      test: ["CMD", "healthcheck.sh", "--connect", "--innodb_initialized"]
      interval: 5s
      start_period: 5m

volumes:
  files:
  db:
