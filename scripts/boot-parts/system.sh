# shellcheck shell=bash
# A system update on the Pi of the part start, which resumes after a power cut and makes the other slot the default.
# shellcheck disable=SC2154 # scripts/boot-test sets the variables.

# The parts system-unhealthy, system-initrd, system-cut and system-ignored use these helpers too. All five can run in any
# order after start.

# The boot files of a small system. The firmware does not start a slot that has no device tree.
small_boot_files=(bcm2711-rpi-4-b.dtb cmdline.txt initrd.img vmlinuz)

# running_slot: prints the letter of the slot that the Pi booted from.
running_slot() { on one 'cat /proc/cmdline' | sed -n 's/.*root=[^ ]*-02.*/a/p; s/.*root=[^ ]*-03.*/b/p'; }

# default_slot: prints the letter of the slot that config.txt selects.
default_slot() { on one 'cat /boot/firmware/config.txt' | sed -n 's,^os_prefix=\(.\)/.*,\1,p'; }

# runs_slot LETTER: succeeds if the Pi is running that slot.
runs_slot() { [ "$(running_slot)" = "$1" ]; }

# other_slot LETTER: prints the other letter.
other_slot() { tr ab ba <<<"$1"; }

# next_system: prints a version that is newer than the Pi's system.
next_system() {
  until_it "$patience" "a Pi that reports its system" updates_match '.nodes[0].system_version'
  ask one GET /api/v1/updates | jq -r '.nodes[0].system_version | split(".") | "\((.[0] | tonumber) + 1).0.0"'
}

# has_phase PHASE: succeeds if the installer's record is in that phase.
has_phase() { on one "grep -q '\"phase\":\"$1\"' /var/lib/bramble-system/attempt"; }

# is_writing LETTER: succeeds once the installer has opened that slot's partition.
is_writing() {
  on one "ls -l /proc/\$(systemctl show -P MainPID bramble-system)/fd | grep -q \"\$(readlink -f /dev/bramble/system-$1)\$\""
}

# works_in_slot LETTER: checks that the slot is running, is the default, and serves figlet.
works_in_slot() {
  until_it "$patience" "ssh" is_open one
  runs_slot "$1" || fail "slot $(running_slot) is running instead of slot $1"
  [ "$(default_slot)" = "$1" ] || fail "slot $(default_slot) is the default instead of slot $1"
  until_it "$patience" "a response from figlet" invoke one figlet
  until_it "$patience" "a system that has finished starting" settled one
  is_as_it_should one
}

# prepare_small_system: fills $work/system with a system that is quick to upload. Its root is only the first block of the
# running one. The inactive slot gets the rest beforehand, so that the result is a complete system.
prepare_small_system() {
  local slot
  slot=$(running_slot)
  rm -rf "$work/system"
  mkdir -p "$work/system/boot"
  on one "sh -es $slot $(other_slot "$slot")" <<'SH'
from=/dev/bramble/system-$1 to=/dev/bramble/system-$2
# The last block differs until the copy is complete.
last=$((($(od -An -t u8 -j 40 -N 8 "$from") - 1) / 4096))
block() { dd if="$1" bs=4096 skip="$last" count=1 status=none | sha256sum; }
[ "$(block "$from")" = "$(block "$to")" ] || dd if="$from" of="$to" bs=1M count=$((last / 256 + 1)) conv=fsync status=none
SH
  on one "head -c 4096 /dev/bramble/system-$slot" >"$work/system/root.squashfs"
  on one "tar -c -C /boot/firmware/$slot ${small_boot_files[*]}" | tar -x -C "$work/system/boot"
}

# pack_small_system: packs $work/system as a newer system, in $work/small.update.
pack_small_system() {
  local version
  version=$(next_system)
  # shellcheck source=scripts/pack-update.sh
  . "$here/pack-update.sh"
  BRAMBLE_SIGNING_KEY=$work/update.pem pack_update "$work/system" "bramble-system-update 1 $version arm64" 1 \
    "$work/small.update" root.squashfs "${small_boot_files[@]/#/boot/}"
}

# upload_small_system: starts an update to the system in $work/system.
upload_small_system() {
  pack_small_system
  upload_update "$work/small.update"
}

# rolls_back_to LETTER REASON: waits until the update has stopped for that reason, and checks the old slot.
rolls_back_to() {
  until_it "$((patience * 3))" "a rollback with the reason \"$2\"" updates_match '.phase == "stopped"'
  updates_match "any(.sentences[]; contains(\"$2\"))" | jq -r '.sentences[]' || fail "the reason does not contain \"$2\""
  works_in_slot "$1"
}

part_system() {
  local old new version file started
  old=$(running_slot)
  new=$(other_slot "$old")
  version=$(next_system)
  file=$(BRAMBLE_SIGNING_KEY=$work/update.pem "$here/dist-system-update" "$image" "$work" "$version")
  started=$SECONDS
  upload_update "$file"
  echo "$(($(stat -c %s "$file") / 1000000)) MB uploaded and verified after $((SECONDS - started)) s"
  rm "$file"

  until_it "$patience" "the installer to write slot $new" is_writing "$new"
  cut_power one
  echo "the power was cut while slot $new was being written"
  power_on one
  comes_up one
  runs_slot "$old" || fail "slot $old did not start after the power cut"

  started=$SECONDS
  until_it "$((patience * 4))" "the end of the update" updates_match '.phase != "running"'
  updates_match ".phase == \"done\" and .nodes[0].system_version == \"$version\"" | jq -r '.sentences[]' ||
    fail "the update did not resume and finish"
  echo "system $version written, started and committed after $((SECONDS - started)) s"
  works_in_slot "$new"
}
