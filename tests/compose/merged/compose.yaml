# An override file, extends and include.
include: [extra/compose.yaml]
services:
  web:
    extends: {file: common/base.yaml, service: app}
    command: [serve, --old]
    environment: [KEPT=1, CHANGED=1, EMPTIED=1]
    ports: ["8080:80"]
    volumes: ["./one:/replaced", "./two:/kept"]
    depends_on:
      db: {condition: service_healthy}
    healthcheck: {test: [CMD, old], interval: 5s}
    labels: {a: b}
    user: web
  worker:
    extends: web
    command: work
    ports: !reset []
  db:
    image: db
    environment: {KEPT: 1, RESET: 1}
    ports: ["5432:5432"]
    healthcheck: {test: ready}
  removed:
    image: removed
