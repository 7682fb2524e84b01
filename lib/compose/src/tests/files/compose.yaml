name: shop
x-defaults: &defaults
  restart: on-failure:3
  init: true
  stop_grace_period: 1m30s

services:
  db:
    <<: *defaults
    image: postgres:${TAG:-17}
    init: false
    env_file: [db.env, {path: absent.env, required: false}]
    environment:
      OVERRIDDEN: here
      FLAG: True
      NUMBER: 12
      PLAIN:
      FORMS: ${EMPTY:-a} ${EMPTY-b} ${UNSET-c} ${PLAIN:+d} ${EMPTY:+e} ${EMPTY+f} ${UNSET:-${PLAIN}} $$g $PLAIN.h 5$
      PROJECT: $COMPOSE_PROJECT_NAME
    healthcheck: {test: pg_isready -q, interval: 1.5s, timeout: 500ms, start_period: 1h, retries: 4}
    volumes: ["data:/var/lib/data/", "./init:/init:ro"]
    secrets: [password, {source: password, target: other}]
    mem_limit: 1.5g
    shm_size: 64MB
    ulimits: {nproc: 100, nofile: {soft: 1024, hard: 2048}}

  base:
    image: nginx
    command: sh -c 'echo "a  b"' c\ d "" "e\"f" "g\nh" 2>i
    environment: [A=1, B=x=y, C=]
    cap_add: [CHOWN]

  web:
    extends: base
    entrypoint: []
    ports: ["8000-8002:80-82", "5300:53/udp", 9000, {target: 443, published: "8443"}]
    environment: {A: 2}
    depends_on: {db: {condition: service_healthy}}
    volumes:
      - {type: volume, source: data, target: /data, read_only: true}
    tmpfs: [/run, "/tmp:size=1m"]
    extra_hosts: ["printer:192.0.2.7", "six=2001:db8::1"]
    sysctls: [net.core.somaxconn=1024]
    deploy: {resources: {limits: {cpus: "0.25", memory: 100M}, reservations: {memory: 20m}}}

  job:
    build: {context: ./job, args: [PLAIN, X=1], target: final}
    network_mode: service:db
    user: "1000:1000"
    restart: "no"

volumes:
  data:

secrets:
  password:
    file: ./init/password
