# shellcheck shell=bash
# A MariaDB server on localhost:3306 with a binary log. The command `mariadb` connects as its administrator.
PATH=$PATH:/usr/sbin
export MYSQL_UNIX_PORT=$PWD/mariadb.socket
printf '[client]\nsocket=%s\nuser=root\n' "$MYSQL_UNIX_PORT" > .my.cnf
server_options=(--no-defaults --datadir="$PWD/mariadb-data" --user="$(id -un)" --innodb-log-file-size=4M)
mariadb-install-db "${server_options[@]}" --auth-root-authentication-method=normal --skip-test-db
mariadbd "${server_options[@]}" --bind-address=127.0.0.1 --log-bin=binlog --binlog-format=ROW --server-id=1 > mariadb.log 2>&1 &
wait_until mariadb -e 'SELECT 1'
