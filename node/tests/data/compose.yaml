services:
  diary:
    image: tombolo/test:1
    command:
      - sh
      - -c
      - |
        [ $$WORD = quit ] && exit 0
        echo $$WORD >>/data/index.html
        exec busybox httpd -f -p 8080 -h /data
    environment: { WORD: first }
    ports: ["8080"]
    mem_limit: 32m
    cpus: 0.1
    stop_grace_period: 1s
    volumes: ["pages:/data"]
volumes:
  pages: { x-tombolo: { size: 50Mi } }
