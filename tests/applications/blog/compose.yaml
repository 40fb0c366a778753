# WordPress with MariaDB.
services:
  db:
    image: mariadb:${VERSION:-1}
    command: --max-connections=50 --character-set-server=utf8mb4
    environment:
      MARIADB_DATABASE: &database wordpress
      MARIADB_USER: &user ${DB_USER:?set DB_USER in .env}
      MARIADB_PASSWORD_FILE: /run/secrets/db_password
    secrets:
      - db_password
    volumes:
      - db_data:/var/lib/mysql
    healthcheck:
      test: ["CMD", "mariadb", "--execute", "SELECT 1"]
      interval: 2s
      timeout: 5s
      retries: 5
      start_period: 1m

  wordpress:
    image: wordpress:${VERSION:-1}
    restart: always
    depends_on:
      db:
        condition: service_healthy
    ports:
      - "${HTTP_PORT:-8080}:80"
    environment:
      WORDPRESS_DB_HOST: db:3306
      WORDPRESS_DB_NAME: *database
      WORDPRESS_DB_USER: *user
      WORDPRESS_DB_PASSWORD_FILE: /run/secrets/db_password
      WORDPRESS_CONFIG_EXTRA: |
        define('DISABLE_WP_CRON', true);
        define('WP_HTTP_BLOCK_EXTERNAL', true);
        $$table_prefix = 'blog_';
    secrets:
      - db_password
    volumes:
      - wordpress:/var/www/html
      - ./wp-content:/var/www/html/wp-content
      - ./uploads.ini:/usr/local/etc/php/conf.d/uploads.ini:ro

volumes:
  db_data:
  wordpress:

secrets:
  db_password:
    file: ./db_password.txt
