services:
  tailscale:
    image: tailscale/tailscale:latest
    hostname: bramble-vpn
    environment: [TS_STATE_DIR=/var/lib/tailscale, TS_USERSPACE=false]
    volumes: ["${PWD}/state:/var/lib/tailscale"]
    devices: [/dev/net/tun:/dev/net/tun]
    cap_add: [net_admin]
    restart: unless-stopped
  nginx:
    image: nginx
    depends_on: [tailscale]
    network_mode: service:tailscale
