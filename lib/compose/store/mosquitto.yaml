services:
  mosquitto:
    image: bramble/mosquitto:latest
    user: "1883:1883"
    command:
      - /bin/sh
      - -ec
      - |
        umask 077
        /usr/bin/mosquitto_passwd -c -b /tmp/passwords "$$MQTT_USER" "$$MQTT_PASSWORD"
        exec /usr/sbin/mosquitto -c /mosquitto.conf
    environment:
      MQTT_USER: ${MQTT_USER:-bramble}
      MQTT_PASSWORD: ${MQTT_PASSWORD:?the password for MQTT clients}
    ports:
      - "1883:1883"
    configs:
      - mosquitto.conf
    volumes:
      - ./mosquitto-data:/data
    tmpfs:
      - /tmp:mode=1777
    healthcheck:
      # Looks for a socket that listens on port 1883, which is 075B in hexadecimal.
      test: [CMD, /bin/sh, -c, "grep -qs ':075B 0*:0000 0A' /proc/net/tcp /proc/net/tcp6"]
      interval: 10s
    mem_reservation: 16m
    restart: unless-stopped

configs:
  mosquitto.conf:
    content: |
      listener 1883
      allow_anonymous false
      password_file /tmp/passwords
      persistence true
      persistence_location /data/
      autosave_interval 300
