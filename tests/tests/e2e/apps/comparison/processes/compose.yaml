x-service: &service
  image: root:test
  mem_reservation: 8m
  # The engine has a card's options, which reverse Docker's default.
  security_opt: ["no-new-privileges:false"]

services:
  # Sets everything for which Bramble has other defaults.
  limited:
    <<: *service
    hostname: box
    domainname: example.test
    user: guest
    group_add: ["44"]
    working_dir: /m
    cap_drop: [ALL]
    cap_add: [CHOWN, NET_BIND_SERVICE]
    security_opt: [no-new-privileges]
    read_only: true
    mem_limit: 64m
    mem_reservation: 16m
    cpus: 0.5
    pids_limit: 100
    shm_size: 8m
    ulimits: {nofile: {soft: 1000, hard: 2000}, core: 0}
    sysctls: {net.core.somaxconn: 99}

  raw:
    <<: *service
    cap_drop: [MKNOD]
    cap_add: [NET_RAW]

  supervised:
    <<: *service
    init: true
    tty: true
    user: "5:6"
    entrypoint: [sleep]
    command: ["1d"]
    env_file: settings.env
    environment: {QUOTED: "a 'b' $$c", FROM_FILE: $FROM_DOT_ENV, EMPTY: ""}
    network_mode: none
    deploy:
      resources:
        limits: {memory: 32m, cpus: "0.25", pids: 50}

  server:
    <<: *service
    command: [socat, "TCP-LISTEN:7,fork,reuseaddr", "EXEC:echo server"]
    networks:
      default: {aliases: [alias]}

  renamed:
    <<: *service
    command: [socat, "TCP-LISTEN:7,fork,reuseaddr", "EXEC:echo $FROM_DOT_ENV"]
    container_name: custom
    hostname: own-name

  sidecar:
    <<: *service
    network_mode: service:renamed
    environment: [PEERS=localhost server]
    depends_on: [server]

  client:
    <<: *service
    environment: [PEERS=server alias linked processes-server-1 renamed custom own-name]
    links: ["server:linked"]
    dns_search: [example.test]
    depends_on: [renamed]
