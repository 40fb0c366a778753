#!/bin/sh
# A shop's own program. Orders arrive by UDP, wait in Redis, and end up in PostgreSQL.
set -eu
sql() { psql --quiet --no-align --tuples-only --set=ON_ERROR_STOP=1 "$@" "$DATABASE_URL"; }
redis() { redis-cli -e -u "$REDIS_URL" "$@"; }

case $1 in
  migrate)
    for file in /migrations/*.sql; do
      sql --file="$file"
      echo "applied $file"
    done
    ;;
  receive) exec socat UDP-RECVFROM:5140,fork "EXEC:$0 enqueue" ;;
  enqueue)
    read -r item
    redis rpush queue "$item" > /dev/null
    echo queued
    ;;
  work)
    # Like most programs, it fails at its start unless the migration has run and Redis answers.
    count=$(sql --command='SELECT count(*) FROM orders')
    redis ping > /dev/null
    echo "worker $VERSION starts with $count orders"
    while true; do
      item=$(redis blpop queue 0 | tail -n 1)
      [ -n "$item" ]
      echo "INSERT INTO orders (item) VALUES (:'item') ON CONFLICT DO NOTHING" | sql --set=item="$item"
      redis sadd stored "$item" > /dev/null
      echo "stored $item" | tee -a /var/lib/orders/journal
    done
    ;;
  *) exec "$@" ;;
esac
