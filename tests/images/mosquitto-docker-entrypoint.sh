#!/bin/sh
# Starts Mosquitto. As in the official image, the broker owns its folders.
set -eu
[ "$(id -u)" != 0 ] || chown -R mosquitto:mosquitto /mosquitto/data /mosquitto/log
exec "$@"
