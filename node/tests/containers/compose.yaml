# No script waits or repeats, so the page is complete only if the services start in their order.
x-small: &small
  image: ${IMAGE}
  cpus: 0.2
  mem_limit: 64m
  restart: "no"
  stop_grace_period: 0s
x-tombolo: { size: 16Mi }

services:
  web:
    <<: *small
    command: busybox httpd -f -p 80 -h /site
    environment: [PASSWORD]
    ports: ["80"]
    volumes: ["./www:/site:ro", "./motto.txt:/motto:ro", "./seeded:/seeded", "shared:/shared:ro"]
    depends_on:
      fetch: { condition: service_completed_successfully }
  fetch:
    <<: *small
    command: sh -c 'busybox wget -P /shared http://shop_db:5432/index.html && busybox wget -P /shared http://store:5432/state'
    volumes: ["shared:/shared"]
    depends_on:
      migrate: { condition: service_completed_successfully }
  migrate:
    <<: *small
    command: sh -c 'echo migrated | busybox nc shop_db 5433'
    depends_on:
      shop_db: { condition: service_healthy }
  shop_db:
    <<: *small
    container_name: store
    # The volume starts with the image's page.
    command: sh -c 'busybox httpd -p 5432 -h /www; busybox nc -ll -p 5433 -e sh -c "busybox head -n 1 >/www/state"'
    healthcheck:
      test: busybox netstat -ltn | busybox grep -q 5433
    volumes: ["data:/www"]

volumes:
  data:
  shared:
