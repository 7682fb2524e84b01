services:
  zigbee2mqtt:
    container_name: zigbee2mqtt
    image: ghcr.io/koenkk/zigbee2mqtt
    restart: unless-stopped
    volumes: [./data:/app/data, "/run/udev:/run/udev:ro"]
    ports: ["8080:8080"]
    devices: [/dev/serial/by-id/usb-radio-if00:/dev/ttyACM0]
