name: second
x-private: &private
  ports: !override ["192.0.2.7:9000:90"]
services:
  web:
    image: nginx:2
    command: serve --closed
    entrypoint:
    user:
    read_only: !reset
    environment: {AUTH: "${MODE:-on}", LISTED: !reset null}
    env_file: [b.env]
    ports: ["8001:81", "8002:82"]
    volumes: ["new:/data/", {type: tmpfs, target: /cache}]
    tmpfs: ["/tmp:size=2m"]
    dns: [192.0.2.1, 192.0.2.3]
    extra_hosts: {scanner: 192.0.2.4}
    cap_drop: [KILL]
    secrets: [{source: new, target: password}]
    ulimits: {nofile: 30}
    healthcheck: {test: new}
    depends_on: {debug: !reset null}
    networks: [default, back]
  db:
    ports: !reset []
    environment: {TRUST: !reset null, EMPTIED: }
    sysctls: {net.core.somaxconn: 20}
    networks: [back]
  debug: !reset null
  worker:
    <<: *private
    build: {args: [A=1]}
    user: second
    depends_on: [db]
networks:
  back:
volumes:
  new:
secrets:
  new: {file: b.env}
