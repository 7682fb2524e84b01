#!/bin/sh
# Starts MariaDB, with the most common variables of the official image.
set -eu
case $1 in -*) set -- mariadbd "$@" ;; esac
[ "$1" = mariadbd ] || exec "$@"
data=/var/lib/mysql
if [ "$(id -u)" = 0 ]; then
  mkdir -p "$data" /run/mysqld
  chown mysql:mysql "$data" /run/mysqld
  exec setpriv --reuid mysql --regid mysql --clear-groups "$0" "$@"
fi

# A small redo log keeps moves and backups quick.
small=--innodb-log-file-size=8M
if [ ! -d "$data/mysql" ]; then
  [ -z "${MARIADB_RANDOM_ROOT_PASSWORD-}" ] || MARIADB_ROOT_PASSWORD=$(head -c 24 /dev/urandom | base64)
  : "${MARIADB_ROOT_PASSWORD:?or MARIADB_RANDOM_ROOT_PASSWORD must be set}"
  mariadb-install-db --datadir="$data" --skip-test-db --skip-name-resolve --force --auth-root-authentication-method=normal "$small"
  {
    echo "FLUSH PRIVILEGES;"
    echo "DELETE FROM mysql.global_priv WHERE user = 'root';"
    echo "FLUSH PRIVILEGES;"
    echo "GRANT ALL ON *.* TO root@'%' IDENTIFIED BY '$MARIADB_ROOT_PASSWORD' WITH GRANT OPTION;"
    echo "CREATE USER healthcheck@'127.0.0.1';"
    [ -z "${MARIADB_DATABASE-}" ] || echo "CREATE DATABASE \`$MARIADB_DATABASE\`;"
    [ -z "${MARIADB_USER-}" ] || echo "GRANT ALL ON \`$MARIADB_DATABASE\`.* TO '$MARIADB_USER'@'%' IDENTIFIED BY '$MARIADB_PASSWORD';"
  } | mariadbd --bootstrap --datadir="$data" "$small"
fi
shift
exec mariadbd --datadir="$data" --skip-name-resolve --character-set-server=utf8mb4 "$small" "$@"
