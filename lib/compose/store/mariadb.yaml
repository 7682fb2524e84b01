services:
  mariadb:
    image: mariadb:11.4
    environment:
      MARIADB_DATABASE: ${MARIADB_DATABASE:-app}
      MARIADB_USER: ${MARIADB_USER:-app}
      MARIADB_PASSWORD: ${MARIADB_PASSWORD:?the password of the database user}
      MARIADB_ROOT_PASSWORD: ${MARIADB_ROOT_PASSWORD:?the password of the user root}
    volumes:
      - data:/var/lib/mysql
    healthcheck:
      test: MYSQL_PWD="$$MARIADB_PASSWORD" mariadb-admin ping -h 127.0.0.1 -u "$$MARIADB_USER"
      interval: 10s
      start_period: 3m
    mem_reservation: 192m
    stop_grace_period: 1m
    restart: unless-stopped

volumes:
  data:
