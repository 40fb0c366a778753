#!/bin/sh
# Creates the database and its user at the first start. Arguments that begin with a dash are the server's options.
set -eu
data=/var/lib/mysql
case $1 in -*) set -- mariadbd "$@" ;; esac
[ "$1" = mariadbd ] || exec "$@"

if [ "$(id -u)" = 0 ]; then
  [ -z "${MARIADB_PASSWORD_FILE:-}" ] || MARIADB_PASSWORD=$(cat "$MARIADB_PASSWORD_FILE")
  export MARIADB_PASSWORD
  mkdir -p /run/mysqld
  find $data /run/mysqld ! -user mysql -exec chown mysql:mysql {} +
  exec /usr/bin/setpriv --reuid mysql --regid mysql --init-groups "$0" "$@"
fi
if [ ! -d $data/mysql ]; then
  cat > /tmp/init.sql <<END
FLUSH PRIVILEGES;
CREATE DATABASE $MARIADB_DATABASE;
GRANT ALL ON $MARIADB_DATABASE.* TO '$MARIADB_USER'@'%' IDENTIFIED BY '$MARIADB_PASSWORD';
END
  mariadb-install-db --datadir=$data --skip-test-db --skip-name-resolve > /dev/null
  "$@" --bootstrap < /tmp/init.sql
fi
exec "$@"
