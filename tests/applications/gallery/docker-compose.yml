# nginx and PHP-FPM. PHP writes pictures to a volume, from which nginx serves them.
version: "3.8"

x-service: &service
  restart: unless-stopped
  networks: [internal]

services:
  permissions:
    image: php:${VERSION}
    networks: [internal]
    command: chown www-data:www-data /var/www/media /var/www/html/cache
    volumes:
      - ./public:/var/www/html
      - media:/var/www/media

  php:
    <<: *service
    image: php:${VERSION}
    container_name: gallery_php
    depends_on:
      permissions:
        condition: service_completed_successfully
    volumes:
      - ./public:/var/www/html
      - media:/var/www/media
    healthcheck:
      test: nc 127.0.0.1 9000 < /dev/null
      interval: 2s

  web:
    <<: *service
    image: nginx:${VERSION}
    depends_on:
      php:
        condition: service_healthy
    ports:
      - 8002:80
    volumes:
      - ./nginx.conf:/etc/nginx/conf.d/default.conf:ro
      - ./public:/var/www/html:ro
      - media:/var/www/media:ro
    healthcheck:
      test: wget -q -O /dev/null http://localhost/ || exit 1
      interval: 2s
      start_period: 30s

networks:
  internal:

volumes:
  media:
