services:
  jellyfin:
    image: jellyfin/jellyfin
    container_name: jellyfin
    user: 1000:1000
    ports: ["8096:8096/tcp", "7359:7359/udp"]
    volumes:
      - /srv/jellyfin/config:/config
      - /srv/jellyfin/cache:/cache
      - {type: bind, source: /srv/media, target: /media, read_only: true}
    restart: unless-stopped
    extra_hosts: ["host.docker.internal:host-gateway"]
