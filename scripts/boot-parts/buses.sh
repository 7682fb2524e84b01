# shellcheck shell=bash
# RPi.GPIO, I²C, and SPI after editing config.txt, on an emulated Pi 3 B.
# shellcheck disable=SC2154 # scripts/boot-test sets these variables.

has_buses() { ask buses GET /api/v1/nodes | jq -e '.[0].devices | tostring | test("i2c") and test("spi")'; }

# runs_worksheet NAME: checks from outside that RPi.GPIO drives GPIO 27, and opens the buses. QEMU has no devices on them.
runs_worksheet() {
  local name=$1 since
  deploy_code "$name" worksheet python handler.py '{"annotations": {"bramble.devices": "gpio,i2c,spi"}}' <<'PYTHON'
import curses
import RPi.GPIO as GPIO
import smbus
import spidev

GPIO.setmode(GPIO.BOARD)
GPIO.setup(13, GPIO.OUT)
GPIO.setup(15, GPIO.IN, pull_up_down=GPIO.PUD_UP)
pwm = GPIO.PWM(13, 1)

def handle(event, context):
    return f"result: {eval(event.body)}"
PYTHON
  until_it "$patience" "a replica with pins and buses" has_replica "$name" worksheet
  until_it 300 "the board's name" responds "$name" worksheet 'GPIO.RPI_INFO["TYPE"]' "result: Pi 3 Model B"
  record_pin "$name" 27
  until_it 60 "GPIO 27 to start low" pin_is "$name" 27 0
  gives "$name" 'GPIO.output(13, GPIO.HIGH)'
  until_it 60 "GPIO 27 to go high" pin_is "$name" 27 1
  gives "$name" 'GPIO.output(13, GPIO.LOW)'
  until_it 60 "GPIO 27 to go low" pin_is "$name" 27 0
  since=$(wc -l <"$work/$name/levels")
  gives "$name" 'pwm.start(50)'
  until_it 60 "pulses on GPIO 27" pin_has_pulsed "$name" 27 "$since"
  echo "RPi.GPIO switched and pulsed GPIO 27"
  gives "$name" 'smbus.SMBus(1).funcs > 0' "result: True"
  gives "$name" '[spidev.SpiDev(0, chip).bits_per_word for chip in (0, 1)]' "result: [8, 8]"
  gives "$name" 'spidev.SpiDev(1, 0)' "/dev/spidev0.0, /dev/spidev0.1"
  echo "smbus and spidev opened their buses"
  gives "$name" 'GPIO.add_event_detect(15, GPIO.FALLING, print, 200)'
  gives "$name" 'GPIO.cleanup()'
  gives "$name" 'curses.setupterm("xterm-256color", 2)'
}

# gives NAME EXPRESSION [TEXT]: fails unless the worksheet's response contains the text.
gives() { responds "$1" worksheet "$2" "${3:-result: None}" || fail "$2 gave an unexpected result"; }

part_buses() {
  local config=$work/buses/edited.txt node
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
  node=$(ask buses GET /api/v1/nodes | jq -r '.[0].name')
  ask buses PUT "/api/v1/nodes/$node/devices" '{"allow":["gpio","i2c","spi"]}'
  runs_worksheet buses
  cut_power buses
}
