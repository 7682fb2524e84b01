version: "3"
services:
  syncthing:
    image: syncthing/syncthing
    container_name: syncthing
    hostname: my-syncthing
    environment: [PUID=1000, PGID=1000]
    volumes: [/srv/sync:/var/syncthing]
    network_mode: host
    restart: unless-stopped
    healthcheck: {test: "curl -f 127.0.0.1:8384/rest/noauth/health", interval: 1m, timeout: 10s, retries: 3}
