services:
  influxdb:
    image: influxdb:2.9-alpine
    environment:
      DOCKER_INFLUXDB_INIT_MODE: setup
      DOCKER_INFLUXDB_INIT_USERNAME: admin
      DOCKER_INFLUXDB_INIT_PASSWORD: ${INFLUXDB_PASSWORD:?the password of the user admin, with at least 8 characters}
      DOCKER_INFLUXDB_INIT_ADMIN_TOKEN: ${INFLUXDB_TOKEN:?the token for programs}
      DOCKER_INFLUXDB_INIT_ORG: ${INFLUXDB_ORG:-bramble}
      DOCKER_INFLUXDB_INIT_BUCKET: ${INFLUXDB_BUCKET:-sensors}
      INFLUXD_REPORTING_DISABLED: "true"
    ports:
      - "8086:8086"
    volumes:
      - data:/var/lib/influxdb2
      - config:/etc/influxdb2
    healthcheck:
      test: [CMD, influx, ping]
      interval: 10s
      start_period: 2m
    mem_reservation: 256m
    stop_grace_period: 1m
    restart: unless-stopped

volumes:
  data:
  config:
