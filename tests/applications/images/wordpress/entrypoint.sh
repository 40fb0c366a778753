#!/bin/sh
# Copies WordPress into the working directory at the first start.
set -eu
if [ "$1" = apache2 ] && [ ! -e index.php ]; then
  echo "WordPress not found in $PWD - copying now..." >&2
  cp -r /usr/src/wordpress/. .
  chown -R www-data:www-data .
fi
exec "$@"
