#!/bin/sh
# Succeeds once MariaDB answers queries over TCP. The official image's script has options for this, which are ignored here.
exec mariadb --host 127.0.0.1 --user healthcheck --execute 'SELECT 1'
