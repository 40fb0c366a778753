services:
  web:
    command: serve --new
    environment:
      CHANGED: 2
      ADDED: 2
      EMPTIED:
    ports: ["8080:80", "8443:443"]
    volumes: ["./three:/replaced"]
    depends_on: [extra]
    healthcheck: {test: [CMD, new]}
    labels: [c=d]
    user: !reset null
  db:
    environment:
      RESET: !reset null
    ports: !override ["127.0.0.1:15432:5432"]
  removed: !reset null
---
services:
  db:
    image: db:2
