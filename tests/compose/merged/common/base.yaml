services:
  base:
    image: app
    env_file: base.env
    volumes: ["./base.env:/base.env:ro"]
  app:
    extends: base
    environment: {KEPT: 0, OF_APP: 1}
