x-service: &service
  image: root:test
  mem_reservation: 8m
  # The engine has a card's options, which reverse Docker's default.
  security_opt: ["no-new-privileges:false"]

services:
  numbered:
    <<: *service
    image: numbered:test
    volumes:
      - ./conf:/m/conf
      - ./state:/m/state
      - ./plugins:/m/plugins
      - ./missing:/m/missing
      - ./app.ini:/m/app.ini
      - seed:/m/seed
      - {type: volume, source: bare, target: /m/bare, volume: {nocopy: true}}
      - {type: tmpfs, target: /m/memory-long, tmpfs: {size: 2m}}
    tmpfs: ["/m/memory:size=1m,mode=1777"]

  named:
    <<: *service
    image: named:test
    volumes: [./guest:/m/home]

  root:
    <<: *service
    command: sh -c 'echo $$VERSION >>/m/anonymous/runs; echo $$VERSION >>/m/layer; exec sleep infinity'
    environment: [VERSION=draft]
    volumes: [./owned:/m/seed, /m/anonymous]

  init:
    <<: *service
    command: chown 5:6 /m/data
    volumes: [./data:/m/data]

  initialised:
    <<: *service
    volumes: [./data:/m/data]
    depends_on:
      init: {condition: service_completed_successfully}

  editable:
    <<: *service
    command: sh -c 'echo run >>/m/log/runs; exec sleep infinity'
    volumes: [./notes:/m/notes, log:/m/log]

  reader:
    <<: *service
    volumes: ["./site:/m/site:ro", "cache:/m/site/cache", "seed:/m/seed:ro", "./key:/m/key:ro"]
    secrets: [password]
    configs: [{source: greeting, target: /m/greeting}]

volumes:
  seed:
  bare:
  cache:
  log:

secrets:
  password: {file: ./password}

configs:
  greeting: {content: hello}
