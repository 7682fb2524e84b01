# shellcheck shell=bash
# The on-board LED of an emulated Pi 3 B flashes the stage of a failed boot, and is handed to the node when that starts.
# shellcheck disable=SC2154 # scripts/boot-test sets these variables.

# flashes NAME COUNT: whether the last complete group of flashes between two long pauses had this many.
flashes() {
  awk 'NR > 1 && $2 != level { if ($2 && $1 - since > 2) { last = count; count = 0 }; count += $2; since = $1 }
    { level = $2 } END { print last }' "$work/$1/pin" | grep -x "$2"
}

part_stage-light() {
  local tree=$work/led/edited.dtb name=a/bcm2837-rpi-3-b.dtb
  cut_power one
  flash led --bramble led --first-visit-code "$code"
  # QEMU lacks the GPIO expander that this board's LEDs are connected to.
  card_file "$work/led" "$name" "$tree"
  fdtput -t u "$tree" /leds/led-act gpios "$(fdtget "$tree" /soc/gpio@7e200000 phandle)" 17 0
  fdtput -r "$tree" /leds/led-pwr 2>/dev/null || true
  mcopy -o -i "$work/led/card.img@@4194304" "$tree" "::/$name"
  power_on_pi3 led
  record_pin led 17
  until_it "$patience" "three flashes" flashes led 3
  comes_up led
  first_visit led
  says led master
  on led 'cd /var/lib/bramble && systemctl stop bramble && cp -a identity ../identity && find identity -type f -exec truncate -s 20 {} + &&
    systemctl start --no-block bramble'
  until_it "$patience" "five flashes" flashes led 5
  on led 'grep "Stage 5 of 6" /run/issue.d/bramble.issue' || fail "the screen shows another stage"
  on led 'cp -a /var/lib/identity/. /var/lib/bramble/identity'
  says led master
  cut_power led
}
