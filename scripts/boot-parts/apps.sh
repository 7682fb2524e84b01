# shellcheck shell=bash
# Mosquitto with a volume larger than the memory: a move to a second Pi's USB disk, a backup, a restore, a power cut and a reboot.
# shellcheck disable=SC2154 # scripts/boot-test sets these variables.

# app_runs_on NODE DISK: whether Mosquitto is running there. DISK is empty for the card.
app_runs_on() {
  local app
  app=$(ask near GET /api/v1/apps/mosquitto) || return
  echo "$app"
  jq -e --arg node "$1" --arg disk "$2" '.status == "running" and .node == $node and (.disk // "") == $disk' <<<"$app" >/dev/null
}

# in_app NAME COMMAND: runs a shell command in Mosquitto's container on that Pi.
in_app() { on "$1" "docker exec \$(docker ps -q --filter label=bramble.app=mosquitto) /bin/sh -ec '$2'"; }

# large_file NAME: prints the checksum, size, owner and mode of the large file in the volume.
large_file() { in_app "$1" 'cksum /data/large; stat -c "%u:%g %a" /data/large'; }

# counts_writes NAME: whether Docker reports at least 100 MB of writes by Mosquitto's container, as the wear estimate needs.
counts_writes() {
  on "$1" "docker stats --no-stream --format '{{.BlockIO}}' \$(docker ps -q --filter label=bramble.app=mosquitto)" | grep -E '/ [0-9]{3}MB'
}

# has_no_volumes NAME FOLDER: whether that folder on the Pi holds no copy of Mosquitto's volumes.
has_no_volumes() { on "$1" "! ls -d $2/apps/*/mosquitto-*"; }

# disk_id NODE FILTER: prints the id of that node's USB disk, if it passes the jq filter.
disk_id() { ask near GET /api/v1/apps | jq -er --arg node "$1" ".disks[\$node][]? | select($2) | .id"; }

# mqtt NAME CALL: evaluates a call of paho's helpers against the published port on that Pi.
mqtt() {
  on "$1" 'timeout 120 python3 -' <<PYTHON
from paho.mqtt import publish, subscribe
broker = {"hostname": "127.0.0.1", "auth": {"username": "bramble", "password": "$password"}}
print($2)
PYTHON
}

# keeps_message NAME TEXT: whether the broker returns this retained message through that Pi.
keeps_message() { [ "$(mqtt "$1" 'subscribe.simple("kept", **broker).payload.decode()')" = "$2" ]; }

# transfer PATH CURL_ARGUMENT…: sends a slow POST request to the first Pi.
transfer() {
  curl -sS --fail-with-body -m $((4 * patience)) -u "admin:$password" -X POST "${@:2}" "http://127.0.0.1:${portal_port[near]}$1"
}

# power_on_cabled NAME PORT OTHER_PORT QEMU_ARGUMENT…: a Pi with 512 MB, and a cable between these UDP ports.
power_on_cabled() {
  power_on "$1" -m 512M -netdev "socket,id=cable,localaddr=127.0.0.1:$2,udp=127.0.0.1:$3" \
    -device "virtio-net-device,netdev=cable,mac=$(mac "$1" 2)" "${@:4}"
}

# check_system NAME: fails if a unit has failed, or if the node or anything else has been killed since the boot.
check_system() {
  on "$1" '! systemctl --failed --no-legend --plain | grep .' || fail "units failed on $1"
  on "$1" '! journalctl -b -k --no-pager | grep -i "out of memory"' || fail "$1 ran out of memory"
  [ "$(on "$1" 'systemctl show -P NRestarts bramble')" = 0 ] || fail "the node on $1 was restarted"
  echo "$1: $(on "$1" "grep VmHWM /proc/\$(systemctl show -P MainPID bramble)/status")"
}

part_apps() {
  local cable=$((30000 + RANDOM % 2000)) mebibytes=520 passphrase="green otter paper violet" backup=$work/apps.bramble
  local far=(far $((cable + 1)) "$cable" -device qemu-xhci -device "usb-storage,drive=disk"
    -drive "file=$work/disk.img,if=none,id=disk,format=raw,cache=unsafe")
  local name first second app disk wanted began boot boot_id=/proc/sys/kernel/random/boot_id
  cut_power one
  for name in near far; do
    flash "$name" --bramble apps --join-key "$passphrase" --first-visit-code "$code"
  done
  rm -f "$work/disk.img"
  truncate -s 2G "$work/disk.img"
  power_on_cabled near "$cable" $((cable + 1))
  power_on_cabled "${far[@]}"
  for name in near far; do
    comes_up "$name"
    until_it "$patience" "the end of the boot" settled "$name"
    [ "$(on "$name" "awk '/MemTotal/ {print \$2}' /proc/meminfo")" -lt $((mebibytes * 1024)) ] || fail "$name has too much memory"
  done
  until_it "$patience" "the first visit" first_visit near
  until_it "$patience" "one bramble with two nodes" is_one near 2
  first=$(on near hostname) second=$(on far hostname)

  app=$(ask near GET /api/v1/app-store | jq -ce --arg node "$first" --arg password "$password" \
    '.[] | select(.name == "mosquitto" and (.needs_internet | not)) | .project + {node: $node, variables: {MQTT_PASSWORD: $password}}') ||
    fail "the store does not offer Mosquitto offline"
  until_it "$patience" "the deployment" ask near PUT /api/v1/apps/mosquitto "$app"
  until_it "$patience" "Mosquitto" app_runs_on "$first" ""
  until_it "$patience" "a message through the other Pi" mqtt far 'publish.single("kept", "raspberry", qos=1, retain=True, **broker)'
  in_app near "umask 077; head -c ${mebibytes}M /dev/urandom >/data/large"
  wanted=$(large_file near)

  until_it "$patience" "a count of the writes" counts_writes near

  until_it "$patience" "the USB disk" disk_id "$second" true
  ask near POST "/api/v1/nodes/$second/disks/$(disk_id "$second" true)/format" '{"confirm":"erase"}' ||
    { on far 'journalctl -b -u bramble-format -u systemd-udevd --no-pager' >&2; fail "the disk was not formatted"; }
  until_it "$patience" "the formatted disk" disk_id "$second" .free_bytes
  disk=$(disk_id "$second" .free_bytes)

  began=$SECONDS
  ask near POST /api/v1/apps/mosquitto/move "{\"node\":\"$second\",\"disk\":\"$disk\"}"
  until_it $((4 * patience)) "the move" app_runs_on "$second" "$disk"
  echo "moved $mebibytes MiB in $((SECONDS - began)) s"
  [ "$(large_file far)" = "$wanted" ] || fail "the move changed the file"
  until_it "$patience" "the deletion of the old copy" has_no_volumes near /var/lib/bramble

  began=$SECONDS
  transfer /api/v1/backup -H "Content-Type: application/json" --data "{\"passphrase\":\"$passphrase\"}" -o "$backup" ||
    fail "the backup failed: $(head -c 300 "$backup" | tr -cd '[:print:]')"
  echo "backed up in $((SECONDS - began)) s"
  ask near DELETE "/api/v1/apps/mosquitto?volumes=true"
  until_it "$patience" "the deletion of the volumes" has_no_volumes far "/run/bramble-disks/mounted/$disk"
  began=$SECONDS
  transfer "/api/v1/restore/apps/mosquitto" -H "X-Bramble-Passphrase: ${passphrase// /%20}" -T "$backup" | jq -c '.added // .'
  echo "restored in $((SECONDS - began)) s"
  until_it "$patience" "the restored app" app_runs_on "$second" "$disk"
  check_system near
  check_system far

  # The restored files must be durable, and the disk must be mounted again at boot.
  cut_power far
  power_on_cabled "${far[@]}"
  comes_up far
  until_it "$patience" "the retained message" keeps_message near raspberry
  [ "$(large_file far)" = "$wanted" ] || fail "the backup and restore changed the file"
  check_system far

  # Mosquitto saves this message only if it is stopped cleanly.
  mqtt near 'publish.single("kept", "blackberry", qos=1, retain=True, **broker)'
  boot=$(on far "cat $boot_id")
  ask near POST "/api/v1/nodes/$second/power" '{"action":"reboot"}'
  until_it "$patience" "the reboot" on far "! grep -q $boot $boot_id"
  until_it "$patience" "the message from before the reboot" keeps_message near blackberry
  cut_power near
  cut_power far
  rm "$backup"
}
