# shellcheck shell=bash
# System updates on the Pi of the part start that lose power during the upload, the trial and the switch to the new slot.
# shellcheck disable=SC2154 # scripts/boot-test sets the variables.

# selects_slot LETTER: succeeds if config.txt, as it is on the card right now, selects that slot.
selects_slot() { card_file "$work/one" config.txt - | grep "^os_prefix=$1/"; }

# is_receiving: succeeds once the node has stored a part of an upload.
is_receiving() { on one 'find /var/lib/bramble/program -name ".received*" -size +2M | grep .'; }

part_system-cut() {
  local old new upload
  old=$(running_slot)
  new=$(other_slot "$old")
  prepare_small_system
  pack_small_system
  curl -s -m "$patience" --limit-rate 500K -u "admin:$password" -X POST -H Expect: --upload-file "$work/small.update" \
    "http://127.0.0.1:${portal_port[one]}/api/v1/updates" &
  upload=$!
  cut_when "during the upload" is_receiving
  ! wait "$upload" || fail "the upload had finished before the power was cut"
  works_in_slot "$old"

  # Without the node, the trial cannot end before the power is cut.
  sed -i 's/$/ systemd.mask=bramble.service/' "$work/system/boot/cmdline.txt"
  upload_small_system
  until_it "$((patience * 2))" "the start of the trial" has_phase started
  runs_slot "$new" || fail "the new slot is not running"
  [ "$(default_slot)" = "$old" ] || fail "the default slot changed before the end of the trial"
  cut_when "during the trial" true
  rolls_back_to "$old" "lost power"

  prepare_small_system
  upload_small_system
  cut_when "while the new slot was becoming the default" selects_slot "$new"
  until_it "$((patience * 2))" "the end of the update" updates_match '.phase != "running"'
  updates_match '.phase == "done"' | jq -r '.sentences[]' || fail "the update did not finish"
  works_in_slot "$new"
}
