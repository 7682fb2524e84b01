# shellcheck shell=bash
# A system update on the Pi of the part start whose initrd is broken, so that its kernel panics.
# shellcheck disable=SC2154 # scripts/boot-test sets the variables.

part_system-initrd() {
  local old
  old=$(running_slot)
  prepare_small_system
  echo broken >"$work/system/boot/initrd.img"
  upload_small_system
  rolls_back_to "$old" "never started"
}
