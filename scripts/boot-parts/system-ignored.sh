# shellcheck shell=bash
# A system update on the Pi of the part start whose firmware ignores the request to try the new slot.
# shellcheck disable=SC2154 # scripts/boot-test sets the variables.

part_system-ignored() {
  local old
  old=$(running_slot)
  prepare_small_system
  touch "$work/one/ignore-tryboot"
  upload_small_system
  rolls_back_to "$old" "the firmware ignored"
  rm "$work/one/ignore-tryboot"
}
