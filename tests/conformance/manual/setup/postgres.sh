# shellcheck shell=bash
# A PostgreSQL server on localhost:5432 with logical replication. The user postgres needs no password.
for directory in /usr/lib/postgresql/*/bin "$OTTLA_TEST_SERVERS" "$OTTLA_TEST_POSTGRES"; do
  if [ -x "$directory/initdb" ]; then
    PATH=$directory:$PATH
  fi
done
mkdir postgres-data
unprivileged=()
# PostgreSQL does not run as root.
if [ "$EUID" = 0 ]; then
  chown nobody postgres-data
  unprivileged=(setpriv --reuid=nobody --regid=nogroup --clear-groups)
fi
"${unprivileged[@]}" initdb -D postgres-data -U postgres -A trust -E UTF8 --locale=C --no-sync
"${unprivileged[@]}" postgres -D postgres-data -k '' -h localhost --wal_level=logical --fsync=off > postgres.log 2>&1 &
wait_until grep 'ready to accept connections' postgres.log
