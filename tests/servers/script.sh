#!/bin/sh
# A script for the classic watchdog. A call's body is the number of seconds that it takes. Each call leaves an orphan.
sleep "$(cat)"
sleep 0.1 >/dev/null 2>&1 &
printf %s "$VERSION"
