#!/bin/sh
# As in the public images, the server's name or a first option starts the server, and any other command runs as it is.
set -eu
[ "${1#-}" = "$1" ] || set -- "$STAND_IN_SERVER" "$@"
case $1 in
apache2-foreground) start=start-wordpress ;;
mariadbd | mysqld) start=start-mariadb ;;
mongod) start=start-mongodb ;;
postgres) start=start-postgres ;;
redis-server) start=start-redis ;;
*) exec "$@" ;;
esac
shift
exec "$start" "$@"
