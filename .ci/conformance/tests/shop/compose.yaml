# A shop: nginx passes orders to an API, which queues them in Redis for a worker that stores them in PostgreSQL.
services:
  web:
    image: ${REGISTRY}/nginx:1
    ports: [80]
    volumes: [./nginx.conf:/etc/nginx/conf.d/default.conf:ro]
    depends_on: [api]
  api: &python
    image: ${REGISTRY}/tools:1
    command: python3 /shop.py api
    init: true
    volumes: [./shop.py:/shop.py:ro]
    depends_on: { db: { condition: service_healthy }, queue: { condition: service_started } }
  worker:
    <<: *python
    command: python3 /shop.py worker
  queue:
    image: ${REGISTRY}/redis:1
    volumes: [queue:/data]
  db:
    image: ${REGISTRY}/postgres:1
    cpus: 0.5
    networks: { default: { aliases: [shop_db] } }
    volumes: [orders:/var/lib/postgresql/data, ./tables.sql:/first-scripts/tables.sql:ro]
volumes:
  queue:
  orders:
