# shellcheck shell=bash
# A Redis server on localhost:6379.
redis-server --bind 127.0.0.1 --save '' > redis.log 2>&1 &
wait_until grep 'Ready to accept connections' redis.log
