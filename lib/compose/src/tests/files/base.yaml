name: first
services:
  web:
    image: nginx:1
    command: [serve, --open]
    entrypoint: [start]
    user: www
    read_only: true
    environment: [AUTH=off, KEPT=1, LISTED=1]
    env_file: a.env
    ports: ["8000:80", "8001:81"]
    volumes: ["old:/data", "old:/cache", "old:/kept:ro"]
    tmpfs: /tmp:size=1m
    dns: 192.0.2.1
    extra_hosts: ["printer=192.0.2.2"]
    cap_drop: [CHOWN]
    secrets: [{source: old, target: password}]
    ulimits: {nofile: {soft: 10, hard: 20}}
    healthcheck: {test: [CMD, old], retries: 2}
    depends_on: {db: {condition: service_healthy}, debug: {condition: service_started}}
    networks: {default: {aliases: [www]}}
  db:
    image: postgres
    ports: ["5432:5432"]
    environment: {TRUST: all, USER: shop, EMPTIED: x}
    sysctls: [net.core.somaxconn=10]
  debug:
    image: adminer
  worker:
    build: ./worker
    user: first
    ports: ["9000:90"]
  copy:
    extends: worker
    ports: !reset []
networks:
  back: {internal: true}
volumes:
  old:
secrets:
  old: {file: a.env}
