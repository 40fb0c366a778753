#!/bin/sh
# Gives the data to the server's user, and becomes that user.
set -eu
case $1 in -*) set -- redis-server "$@" ;; esac
[ "$1" = redis-server ] || exec "$@"
find . ! -user redis -exec chown redis {} +
exec /usr/bin/setpriv --reuid redis --regid redis --init-groups "$@" --protected-mode no
