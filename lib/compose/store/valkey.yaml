services:
  valkey:
    image: valkey/valkey:8-alpine
    command: [valkey-server, --appendonly, "yes", --requirepass, "${VALKEY_PASSWORD:?the password for clients}"]
    environment:
      REDISCLI_AUTH: ${VALKEY_PASSWORD}
    volumes:
      - data:/data
    healthcheck:
      test: valkey-cli ping | grep -q PONG
      interval: 10s
      start_period: 1m
    mem_reservation: 32m
    restart: unless-stopped

volumes:
  data:
