# shellcheck shell=bash
# A system update on the Pi of the part start that boots without Docker, and is rolled back at its time limit.
# shellcheck disable=SC2154 # scripts/boot-test sets the variables.

part_system-unhealthy() {
  local old
  old=$(running_slot)
  prepare_small_system
  sed -i 's/$/ systemd.mask=docker.service systemd.mask=docker.socket bramble.trial=150/' "$work/system/boot/cmdline.txt"
  upload_small_system
  rolls_back_to "$old" "did not become healthy"
}
