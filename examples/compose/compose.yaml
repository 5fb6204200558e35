# A page and the store of its visits. `tombolo submit --wait examples/compose` runs them, as `docker compose up` would.
name: visits
services:
  web:
    image: busybox:1.37
    command: httpd -f -p 80 -h /www
    environment:
      GREETING: ${GREETING:-Hello}
    ports: ["8080:80"]
    volumes: ["./www:/www:ro"]
    depends_on:
      store: { condition: service_healthy }
    mem_limit: 64m
  store:
    image: valkey/valkey:8-alpine
    command: valkey-server --appendonly yes
    volumes: ["data:/data"]
    healthcheck:
      test: [CMD, valkey-cli, ping]
    mem_limit: 128m
volumes:
  data:
    x-tombolo: { size: 64Mi }
