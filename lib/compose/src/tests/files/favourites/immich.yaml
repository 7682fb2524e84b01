name: immich
services:
  immich-server:
    container_name: immich_server
    image: ghcr.io/immich-app/immich-server:${IMMICH_VERSION:-release}
    volumes: ["${UPLOAD_LOCATION}:/data", "/etc/localtime:/etc/localtime:ro"]
    env_file: [.env]
    ports: ["2283:2283"]
    depends_on: [redis, database]
    restart: always
    healthcheck: {disable: false}
  redis:
    image: docker.io/valkey/valkey:8
    healthcheck: {test: redis-cli ping}
    restart: always
  database:
    image: ghcr.io/immich-app/postgres:14
    environment: {POSTGRES_PASSWORD: "${DB_PASSWORD}"}
    volumes: [./postgres:/var/lib/postgresql/data]
    shm_size: 128mb
    restart: always
