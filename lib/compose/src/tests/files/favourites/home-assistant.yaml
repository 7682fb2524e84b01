services:
  homeassistant:
    container_name: homeassistant
    image: ghcr.io/home-assistant/home-assistant:stable
    volumes: [/srv/home-assistant:/config, "/etc/localtime:/etc/localtime:ro", "/run/dbus:/run/dbus:ro"]
    restart: unless-stopped
    privileged: true
    network_mode: host
