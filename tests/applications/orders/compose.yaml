# PostgreSQL and Redis, with a migration, a receiver and a worker.
name: orders

x-app: &app
  image: orders:${VERSION}
  env_file: app.env
  init: true

x-check: &check
  interval: 2s
  timeout: 5s
  retries: 5
  start_period: 1m

services:
  db:
    image: postgres:${VERSION}
    shm_size: 128mb
    environment:
      - POSTGRES_DB=orders
      - POSTGRES_USER=shop
      - POSTGRES_PASSWORD=${DB_PASSWORD:?}
    ports:
      - 127.0.0.1:5432:5432
    volumes:
      - pgdata:/var/lib/postgresql/data
    healthcheck:
      <<: *check
      test: ["CMD-SHELL", "pg_isready -h localhost -U $$POSTGRES_USER -d $$POSTGRES_DB"]

  redis:
    image: redis:${VERSION}
    command: ["--appendonly", "yes", "--appendfsync", "always"]
    restart: always
    volumes:
      - ./data/redis:/data
    healthcheck:
      <<: *check
      test: ["CMD", "redis-cli", "ping"]
    deploy:
      resources:
        limits:
          memory: 128M

  migrate:
    <<: *app
    command: migrate
    restart: "no"
    depends_on:
      db:
        condition: service_healthy
    volumes:
      - ./migrations:/migrations:ro

  receiver:
    <<: *app
    command: receive
    restart: unless-stopped
    depends_on: [redis]
    ports:
      - 5140:5140/udp

  worker:
    <<: *app
    restart: on-failure
    stop_grace_period: 1s
    depends_on:
      migrate:
        condition: service_completed_successfully
      redis:
        condition: service_healthy
    volumes:
      - journal:/var/lib/orders

volumes:
  pgdata:
  journal:
