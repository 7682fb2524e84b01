# shellcheck shell=bash
# I²C, and SPI after editing config.txt, on an emulated Pi 3 B.
# shellcheck disable=SC2154 # scripts/boot-test sets these variables.

has_buses() { ask buses GET /api/v1/nodes | jq -e '.[0].devices | tostring | test("i2c") and test("spi")'; }

part_buses() {
  local config=$work/buses/edited.txt
  cut_power one
  flash buses --bramble buses --first-visit-code "$code"
  card_file "$work/buses" config.txt - | sed 's/^#dtoverlay=spi$/dtoverlay=spi/' >"$config"
  mcopy -o -i "$work/buses/card.img@@4194304" "$config" ::/config.txt
  power_on_pi3 buses
  comes_up buses
  until_it "$patience" "the first visit" first_visit buses
  until_it "$patience" "the buses in the portal" has_buses
  on buses 'readlink -f /sys/class/i2c-dev/i2c-1' | grep -q '804000\.i2c' || fail "/dev/i2c-1 is not the header's bus"
  on buses 'stat -c "%n %G" /dev/i2c-1 /dev/spidev0.0 /dev/spidev0.1' | grep -c ' plugdev$' | grep -qx 3 ||
    fail "functions could not use the buses"
  cut_power buses
}
