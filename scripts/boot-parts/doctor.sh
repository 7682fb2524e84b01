# shellcheck shell=bash
# the self-test, through the API and with the local command; uses the Pi of the part start
# shellcheck disable=SC2154 # scripts/boot-test and scripts/emulated-pi define the variables.

# has_verdict REPORT PART VERDICT…: fails unless that part of the JSON report has one of these verdicts.
has_verdict() {
  local report=$1 part=$2 verdict
  shift 2
  verdict=$(jq -r --arg part "$part" '.checks[] | select(.part == $part) | .verdict' <<<"$report")
  [[ " $* " == *" $verdict "* ]] || fail "the self-test's verdict for $part is \"$verdict\"; expected one of: $*"
}

# passes_self_test NAME: runs the self-test inside the sandbox of that Pi's node, and prints the report. The Pi must have
# had its first visit. Emulated cards can be slow and emulated clocks unset, so those parts may have warnings.
passes_self_test() {
  local name=$1 path report text part secret system state
  until_it "$patience" "Docker" has_docker "$name"
  path=/api/v1/nodes/$(on "$name" hostname)/self-test
  # This can take longer than `ask` waits.
  report=$(curl -sS --fail-with-body -m "$patience" -u "admin:$password" -X POST "http://127.0.0.1:${portal_port[$name]}$path") ||
    fail "the self-test did not run: $report"
  text=$(ask "$name" GET "$path/text")
  echo "$text"

  for part in board card network clock; do
    has_verdict "$report" "$part" passed warning
  done
  [[ $text == *"read back intact"* ]] || fail "the self-test did not write to the card"
  [[ $text == *"for a cold start"* ]] || fail "the self-test did not time a function"
  has_verdict "$report" docker passed
  has_verdict "$report" memory_limits passed
  has_verdict "$report" power passed not_applicable
  if on "$name" 'test -e /sys/class/leds/ACT || grep -q "^light *=" /run/bramble/bramble.toml'; then
    has_verdict "$report" light passed
    # This also stops the blinking, which would hide the light's other signals.
    has_verdict "$(ask "$name" PUT "$path/light" '{"blinked":true}')" light passed
  else
    has_verdict "$report" light not_applicable
  fi
  state=$(on "$name" 'cat /sys/class/watchdog/watchdog0/state 2>/dev/null || true')
  case $state in
    active) has_verdict "$report" watchdog passed ;;
    inactive) has_verdict "$report" watchdog warning ;;
    *) has_verdict "$report" watchdog warning not_applicable ;;
  esac

  system=$(on "$name" cat /proc/cmdline | tr ' ' '\n' | sed -n 's/^bramble\.system=//p')
  jq -e --arg system "$system" '.system_version == $system and (.system_slot == "a" or .system_slot == "b")' \
    <<<"$report" >/dev/null || fail "the report does not name the system $system and its slot"
  for secret in "$code" "$password"; do
    [[ $report$text != *"$secret"* ]] || fail "the report contains a secret"
  done
  on "$name" 'test ! -e /var/lib/bramble/.self-test && ! docker ps --all | grep bramble-self-test' ||
    fail "the self-test left files or a container behind"
}

part_doctor() {
  local report
  [ -n "${pid[one]-}" ] || fail "doctor uses the Pi from the part start; list start before it"
  passes_self_test one
  # With the node running and nobody signed in.
  report=$(on one 'bramble doctor --local --json --no-prompt') || fail "bramble doctor --local failed: $report"
  report=$(jq '.reports[0]' <<<"$report")
  has_verdict "$report" card passed warning
  has_verdict "$report" docker passed
  has_verdict "$report" memory_limits passed
  has_verdict "$report" light not_applicable
  [ -z "$(on one 'systemctl --failed --no-legend --plain')" ] || fail "a unit failed during the self-test"
}
