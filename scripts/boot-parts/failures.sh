# shellcheck shell=bash
# Boots that fail leave advice on the card, and a healthy second boot writes nothing there.
# shellcheck disable=SC2154 # scripts/boot-test sets these variables.

# card_says NAME FILE WORDS: whether bramble-FILE.txt has these words, read from outside as a laptop would.
card_says() { card_file "$work/$1" "bramble-$2.txt" - | tr -d '\r' | tr '\n' ' ' | tr -s ' ' | grep -F -- "$3"; }

# partition_start NAME NUMBER: prints the first sector of a partition of that card.
partition_start() { od -An -tu4 -j $((438 + 16 * $2)) -N 4 "$work/$1/card.img" | tr -d ' '; }

# erase NAME SECTOR COUNT: overwrites a part of the card with zeros.
erase() { fallocate --punch-hole --offset $(($2 * 512)) --length $(($3 * 512)) "$work/$1/card.img"; }

# add_to_command_line NAME WORDS
add_to_command_line() {
  echo "$(card_file "$work/$1" a/cmdline.txt -) $2" >"$work/cmdline.txt"
  mcopy -o -i "$work/$1/card.img@@4194304" "$work/cmdline.txt" ::/a/cmdline.txt
}

# boot_partition NAME: prints the contents of the card's first partition.
boot_partition() {
  local sectors
  sectors=$(od -An -tu4 -j 458 -N 4 "$work/$1/card.img")
  dd if="$work/$1/card.img" bs=4M iflag=skip_bytes,count_bytes skip=4M count=$((sectors * 512)) status=none
}

# is_clean NAME: whether a computer would find nothing to repair on the first partition.
is_clean() { boot_partition "$1" >"$work/boot.img" && fsck.vfat -n "$work/boot.img"; }

# leaves_advice NAME STAGE CAUSE DETAIL: waits for the advice, pulls the plug, and checks both files.
leaves_advice() {
  until_it "$patience" "the advice: $3" card_says "$1" status "$3"
  until_it 60 "a clean first partition" is_clean "$1"
  cut_power "$1"
  card_says "$1" status "Stage $2 of 6" >/dev/null || fail "the status does not name stage $2"
  card_says "$1" report "$4" >/dev/null || { card_file "$work/$1" bramble-report.txt -; fail "the report lacks: $4"; }
  card_file "$work/$1" bramble-report.txt "$work/report-$2-${3// /-}.txt"
  card_file "$work/$1" bramble-status.txt - | sed '/^----$/,$d; s/^/  /'
}

# is_ready NAME: waits until the card says so, and no longer names a failure.
is_ready() {
  until_it "$patience" "a status with a portal" card_says "$1" status "The portal is ready"
  ! card_says "$1" status "Likely cause" || fail "the status still names a failure"
}

# repeats_silently NAME WORDS: boots again until the screen shows these words, and checks that nothing was written.
repeats_silently() {
  local before
  before=$(boot_partition "$1" | cksum)
  rm "$work/$1/console.log"
  power_on "$1"
  until_it "$patience" "the advice on the screen" grep -a "$2" "$work/$1/console.log"
  sleep 10
  cut_power "$1"
  [ "$(boot_partition "$1" | cksum)" = "$before" ] || fail "a repeated failure was written to the card again"
}

fails_early() {
  blank early
  card_says early status "Stage 1 of 6: this card has never started" >/dev/null || fail "a new card does not say that it is new"
  # The second entry of the partition table.
  dd if=/dev/zero of="$work/early/card.img" bs=1 seek=462 count=16 conv=notrunc status=none
  power_on early
  leaves_advice early 2 "partition is missing" "vda4"

  blank early
  erase early "$(partition_start early 2)" 2048
  power_on early
  leaves_advice early 2 "system's partition is damaged" "vda: vda1 vda2"
  repeats_silently early "system's partition is damaged"

  blank early
  erase early "$(partition_start early 4)" 1000000
  power_on early
  leaves_advice early 3 "data partition is damaged" "Failed to mount var.mount"
  repeats_silently early "data partition is damaged"

  blank early
  add_to_command_line early module_blacklist=virtio_net
  power_on early
  leaves_advice early 4 "a driver or its firmware is missing" "Network interfaces: Devices"
}

# The card has a status file of another size, and no report.
starts_twice() {
  local writes
  flash late --bramble late --first-visit-code "$code" --country GB --wifi School --wifi-password "not the password"
  printf 'Bramble on a Pi (late)\n\nThe node is starting.\n' >"$work/old-status.txt"
  mcopy -o -i "$work/late/card.img@@4194304" "$work/old-status.txt" ::/bramble-status.txt
  mdel -i "$work/late/card.img@@4194304" ::/bramble-report.txt
  power_on late
  comes_up late
  until_it "$patience" "the first visit" first_visit late
  is_ready late
  card_says late report "No failure has been recorded" >/dev/null || fail "the card did not get an empty report"
  # Let the status settle, and the node's name reach the card.
  sleep 45
  on late sync
  cut_power late

  power_on late
  comes_up late
  until_it "$patience" "the system to finish starting" settled late
  sleep 60
  writes=$(on late "awk '{print \$5}' /sys/block/vda/vda1/stat")
  [ "$writes" = 0 ] || fail "a healthy second boot wrote $writes times to the first partition"
  echo "a healthy second boot wrote nothing to the first partition"
}

crashes_and_recovers() {
  local secret
  ask late POST /system/namespace/ '{"name":"hedgehog","annotations":{"openfaas":"1"}}'
  ask late POST /system/functions '{"service":"porcupine","namespace":"hedgehog","image":"bramble/figlet:latest"}'
  until_it "$patience" "a response" invoke late porcupine.hedgehog
  on late 'cd /var/lib/bramble && systemctl stop bramble && cp -a identity ../identity && find identity -type f -exec truncate -s 20 {} + &&
    sync && systemctl start --no-block bramble'
  leaves_advice late 5 "keeps crashing" "bramble.service: Main process exited"
  card_says late report "exited: " >/dev/null || fail "the report does not say why the node exited"
  for secret in hedgehog porcupine "$code" "$password" "not the password" School; do
    ! card_says late report "$secret" || fail "the report contains $secret"
  done

  power_on late
  until_it "$patience" ssh is_open late
  on late 'cp -a /var/lib/identity/. /var/lib/bramble/identity'
  is_ready late
  card_says late report "keeps crashing" >/dev/null || fail "the report was not kept"
}

# The Pi boots without Ethernet, like a Zero 2 W. A unit from the command line simulates its radio and the school's access point.
has_wrong_wifi_password() {
  local unit
  debian_program late hostapd
  on late 'cp -a /run/test /var && cat >/var/test/school && sync' <<'SH'
mount -o remount,exec /run
cp -a /var/test /run
modprobe mac80211_hwsim radios=2
udevadm settle
ip netns add school
iw phy "phy$(cat /sys/class/net/wlan1/phy80211/index)" set netns name school
printf '%s\n' interface=wlan1 hw_mode=g channel=1 wpa=2 rsn_pairwise=CCMP ssid=School wpa_passphrase=the-password >/run/test/hostapd.conf
exec ip netns exec school /run/test/usr/sbin/hostapd /run/test/hostapd.conf
SH
  cut_power late
  unit=$(printf '[Service]\nExecStart=/bin/sh -e /var/test/school\n' | base64 -w 0)
  add_to_command_line late "systemd.set_credential_binary=systemd.extra-unit.school.service:$unit systemd.wants=school.service"
  add_to_command_line late module_blacklist=virtio_net
  power_on late
  leaves_advice late 4 "could not join the Wi-Fi" "wlan0: "
  card_says late status "Wi-Fi School: wrong password" >/dev/null || fail "the status does not name the wrong password"
}

part_failures() {
  cut_power one
  fails_early
  starts_twice
  crashes_and_recovers
  has_wrong_wifi_password
}
