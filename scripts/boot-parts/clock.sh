# shellcheck shell=bash
# Sets the clock through the API. Uses the Pi from the part start, without another boot.

# has_clock_warning NAME: whether that Pi reports that its clock is not set.
has_clock_warning() { ask "$1" GET /api/v1/nodes | jq -e 'any(.[].problems[]?; .code == "clock-not-set")'; }

# clock_is_set NAME: whether that Pi reports that its clock is set, and has no warning about it.
clock_is_set() {
  ask "$1" GET /api/v1/nodes | jq -e 'all(.sensors.clock_set) and all(.[].problems[]?; .code != "clock-not-set")'
}

# set_clock NAME SECONDS: sets the clock to that time since 1970, and checks both the clock and the saved time.
set_clock() {
  local name=$1 wanted=$2 began=$SECONDS results what shown
  results=$(ask "$name" PUT /api/v1/clock "{\"time\":\"$(date -u -d "@$wanted" +%FT%TZ)\"}") || true
  if ! jq -en --argjson results "${results:-null}" '$results[0].outcome == "set"' >/dev/null; then
    on "$name" 'journalctl -b -u bramble-clock.path -u bramble-clock.service --no-pager' >&2
    fail "the clock was not set: $results"
  fi
  for what in 'date +%s' 'stat -c %Y /var/lib/systemd/timesync/clock'; do
    shown=$(on "$name" "$what")
    if [ "$shown" -lt $((wanted - 2)) ] || [ "$shown" -gt $((wanted + SECONDS - began + 2)) ]; then
      fail "'$what' printed $shown after the clock was set to $wanted"
    fi
  done
}

part_clock() {
  # The warning appears two minutes after the boot.
  until_it 300 "the warning about the clock" has_clock_warning one
  if ask one PUT /api/v1/clock '{"time":"1999-01-01T00:00:00Z"}' >/dev/null 2>&1; then
    fail "an implausible time was accepted"
  fi
  # A month ahead first, so that the second request also tests setting the clock back.
  set_clock one $(($(date +%s) + 30 * 86400))
  set_clock one "$(date +%s)"
  until_it 60 "the end of the warning about the clock" clock_is_set one
  ask one GET /api/v1/activity | grep -F "The clock of" >/dev/null || fail "there is no event about the clock"
  on one '! systemctl is-failed --quiet bramble-clock.service' || fail "bramble-clock.service failed"
  echo "the clock was set to $(on one 'date -u')"
}

# has_frozen_replica NAME: whether a container on that Pi is frozen.
has_frozen_replica() { on "$1" 'grep -qx "frozen 1" /sys/fs/cgroup/system.slice/docker-*.scope/cgroup.events'; }

# sleeping_replica NAME: deploys the function `sleeper` unless it exists, calls it, and waits until its replica is frozen.
sleeping_replica() {
  ask "$1" GET /system/function/sleeper >/dev/null 2>&1 ||
    ask "$1" POST /system/functions '{"service":"sleeper","image":"bramble/figlet:latest","labels":{"com.openfaas.scale.zero":"true"}}'
  until_it "${patience:?}" "a response from sleeper" invoke "$1" sleeper
  until_it 180 "a frozen replica" has_frozen_replica "$1"
}
