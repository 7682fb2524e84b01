# shellcheck shell=bash
# A system update on the Pi of the part start that loses power during its trial.
# shellcheck disable=SC2154 # scripts/boot-test sets the variables.

part_system-cut() {
  local old
  old=$(running_slot)
  prepare_small_system
  # Without the node, the trial cannot end before the power is cut.
  sed -i 's/$/ systemd.mask=bramble.service/' "$work/system/boot/cmdline.txt"
  upload_small_system
  until_it "$((patience * 2))" "the start of the trial" has_phase started
  runs_slot "$(other_slot "$old")" || fail "the new slot is not running"
  [ "$(default_slot)" = "$old" ] || fail "the default slot changed before the end of the trial"
  cut_power one
  power_on one
  rolls_back_to "$old" "lost power"
}
