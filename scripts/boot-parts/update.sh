# shellcheck shell=bash
# Program updates on the Pi of the part start: a version that exits immediately, then one that works.
# shellcheck disable=SC2154 # scripts/boot-test sets the variables.

# upload_update FILE: starts an update on the Pi of the part start. The file is streamed, because it may be large.
upload_update() {
  curl -sS --fail-with-body -m "$((patience * 3))" -u "admin:$password" -X POST -H Expect: --upload-file "$1" \
    "http://127.0.0.1:${portal_port[one]}/api/v1/updates" || fail "the update $1 was not accepted"
  echo
}

# updates_match FILTER: succeeds if the jq filter is true for the state of the latest update, and prints that state.
updates_match() {
  local state
  state=$(ask one GET /api/v1/updates) || return 1
  echo "$state"
  jq -e "$1" <<<"$state" >/dev/null
}

# upload_programs VERSION: packs the programs in $work/dist as an update, and starts it.
upload_programs() {
  local file
  file=$(DIST=$work/dist BRAMBLE_SIGNING_KEY=$work/update.pem "$here/dist-update" "$1" arm64)
  upload_update "$file"
}

part_update() {
  local programs=$work/dist/arm64 container
  until_it "$patience" "a response from figlet" invoke one figlet
  container=$(on one 'docker ps --format "{{.ID}} {{.Image}}"' | awk '/figlet/ && !found++ {print $1}')
  mkdir -p "$programs"
  on one 'tar -c -C /usr/lib/bramble bramble builtin' | tar -x -C "$programs"

  mv "$programs/bramble" "$work/good"
  cat >"$programs/bramble" <<'SH'
#!/bin/sh
[ "$1" = --version ]
SH
  upload_programs 98.0.0
  until_it "$patience" "the rollback" updates_match '.phase == "stopped" and any(.sentences[]; contains("exited 3 times"))'

  mv "$work/good" "$programs/bramble"
  upload_programs 99.0.0
  until_it "$patience" "the new version" updates_match '.nodes[0].version == "99.0.0"'
  # shellcheck disable=SC2016 # The Pi's shell expands this.
  on one 'readlink "/proc/$(systemctl show -P MainPID bramble)/exe"' | grep /var/lib/bramble/program/ ||
    fail "the card's original program is still running"
  on one "docker top $container" >/dev/null || fail "the function's container did not keep running"
  invoke one figlet >/dev/null
  is_as_it_should one
}
