services:
  extra:
    image: extra:$TAG
    volumes: ["./data:/data"]
