# shellcheck shell=bash
# idle memory and image sizes of the runtimes, and the advice for pins; uses the Pi of the part start
# shellcheck disable=SC2154 # scripts/boot-test and scripts/emulated-pi define the variables.

# deploy_code NAME FUNCTION RUNTIME FILE [JSON]: deploys standard input as the function's only file, with more fields for its spec.
# Its time limit allows for an emulated processor.
deploy_code() {
  local spec
  spec=$(jq -Rsc --arg service "$2" --arg runtime "$3" --arg file "$4" --argjson more "${5:-null}" \
    '{service: $service, source: {runtime: $runtime, files: {($file): .}}, envVars: {exec_timeout: "300s"}} * ($more // {})')
  ask "$1" POST /system/functions "$spec"
}

# responds NAME FUNCTION REQUEST TEXT: succeeds if the response contains the text. Prints the response.
responds() {
  local response
  response=$(curl -sS -m 310 --data "$3" "http://127.0.0.1:${portal_port[$1]}/function/$2") || return 1
  echo "$response"
  [[ $response == *"$4"* ]]
}

# replica_memory NAME FUNCTION: prints the memory of the function's only replica.
replica_memory() {
  on "$1" "sh -s $2" <<'SH'
set -e
key=$(grep -lsF "\"$1.openfaas-fn\"" /run/bramble-*/sandboxes/*/labels | cut -d/ -f5 | head -1)
id=$(docker ps --quiet --no-trunc --filter "name=bramble-$1-r" --filter "name=bramble-sandbox-$key-" | head -1)
group=/sys/fs/cgroup/system.slice/docker-$id.scope
for process in $(find "$group" -name cgroup.procs -exec cat {} +); do cat "/proc/$process/smaps_rollup"; done |
  awk -v name="$1" '/^Pss:/ {p += $2} /^Anonymous:/ {a += $2} /^Swap:/ {s += $2}
    END {printf "%s: proportional set size %.1f MiB, anonymous %.1f MiB, swapped %.1f MiB\n", name, p / 1024, a / 1024, s / 1024}'
SH
}

part_kit() {
  local name
  deploy_code one idle-python python handler.py <<<'def handle(event, context): return "resting"'
  deploy_code one idle-javascript javascript handler.js <<<'module.exports = async () => "resting";'
  for name in idle-python idle-javascript; do
    until_it "$patience" "a response from $name" responds one "$name" "" resting
    sleep 3
    replica_memory one "$name"
  done

  deploy_code one no-pins python handler.py <<<$'import gpiod, gpiozero\ngpiozero.LED(17)'
  until_it "$patience" "advice on how to get pins" responds one no-pins "" "GPIO pins under Devices"

  on one 'docker image ls --format "{{.Repository}} {{.Size}}"' | grep -E '^bramble-internal/(python|javascript) '
  for name in idle-python idle-javascript no-pins; do
    ask one DELETE /system/functions "{\"functionName\":\"$name\"}"
  done
}

# drives_pin NAME NODE: checks from outside that gpiozero drives GPIO 27 of an emulated board, on which record_pin is running.
drives_pin() {
  local name=$1 since
  ask "$name" PUT "/api/v1/nodes/$2/devices" '{"allow":["gpio"]}'
  deploy_code "$name" lamp python handler.py '{"annotations": {"bramble.devices": "gpio"}}' <<'PYTHON'
import os
from gpiozero import LED, PWMLED, Button, pi_info

kept = []

def handle(event, context):
    if event.body == b"facts":
        with Button(22, bounce_time=0.01) as button:
            button.when_pressed = lambda: None
            return f"{pi_info().model} {button.is_pressed in (True, False)} {os.path.exists('/dev/mem')}"
    if event.body == b"pulse":
        kept.append(PWMLED(27, initial_value=0.5, frequency=1))
    else:
        kept.append(LED(27, initial_value=event.body == b"on"))
    return "switched"
PYTHON
  until_it "$patience" "the board, a button and no /dev/mem" responds "$name" lamp facts "3B True False"
  pin_is "$name" 27 0 || fail "GPIO 27 is high before any function has driven it"
  responds "$name" lamp on switched || fail "gpiozero did not switch the LED on"
  until_it 60 "GPIO 27 to go high" pin_is "$name" 27 1
  responds "$name" lamp off switched || fail "a second call could not create the LED again"
  until_it 60 "GPIO 27 to go low" pin_is "$name" 27 0
  since=$(wc -l <"$work/$name/levels")
  responds "$name" lamp pulse switched || fail "gpiozero did not start PWM"
  until_it 60 "pulses on GPIO 27" pin_has_pulsed "$name" 27 "$since"
  echo "gpiozero switched and pulsed GPIO 27"
  ask "$name" DELETE /system/functions '{"functionName":"lamp"}'
  blinks_until_stopped "$name"
}

# blinks_until_stopped NAME: runs an endless loop in a console. The second run proves that Stop has released the pin.
blinks_until_stopped() {
  local name=$1 runs=/api/v1/functions/openfaas-fn/blinker/runs run since
  deploy_code "$name" blinker python handler.py '{"annotations": {"bramble.devices": "gpio"}}' <<'PYTHON'
from time import sleep
from gpiozero import LED

led = LED(23)
while True:
    led.toggle()
    sleep(0.5)
PYTHON
  until_it "$patience" "a replica for the console" has_replica "$name" blinker
  for _ in 1 2; do
    since=$(wc -l <"$work/$name/levels")
    run=$runs/$(ask "$name" POST "$runs" '{"terminal": {"rows": 24, "columns": 80}}' | jq -r .id)
    until_it "$patience" "twenty seconds of blinking on GPIO 23" has_blinked "$name" "$run" "$since"
    ask "$name" DELETE "$run"
    ask "$name" GET "$run" >"$work/$name/run"
    grep -qa '"stopped":true' "$work/$name/run" || fail "the loop ended before it was stopped"
    since=$(wc -l <"$work/$name/levels")
    sleep 5
    ! pin_has_pulsed "$name" 23 "$since" || fail "GPIO 23 is still blinking after Stop"
  done
  echo "an endless gpiozero loop blinked GPIO 23 until it was stopped, twice"
  ask "$name" DELETE /system/functions '{"functionName":"blinker"}'
}

has_replica() { ask "$1" GET "/system/function/$2" | jq -e '.availableReplicas > 0'; }
has_blinked() { ask "$1" POST "$2/input" && [ "$(pin_levels "$1" 23 "$3" | uniq | wc -l)" -ge 40 ]; }

pin_is() { [ "$(pin_levels "$1" "$2" 0 | tail -1)" = "$3" ]; }
pin_has_pulsed() { [ "$(pin_levels "$@" | uniq | wc -l)" -ge 5 ]; }
