# shellcheck shell=bash
# the first programs and a small class on a new card that manages CARD_WRITES writes a second (100; 0 for no limit)
# shellcheck disable=SC2154 # scripts/boot-test and scripts/emulated-pi define the variables.

# One node's share of a class on four nodes.
slow_pupils=(Ada Ben Cleo Dev Emil Fay Gus Hana)

# report_writes TITLE: prints what was written to the card since the last report.
report_writes() {
  local writes sectors
  read -r _ _ _ _ writes _ sectors _ < <(on slow 'sync; cat /sys/block/vda/stat')
  echo "$1: $(((sectors - reported_sectors) / 2)) KiB in $((writes - reported_writes)) writes"
  reported_sectors=$sectors reported_writes=$writes
}

# run_program FUNCTION NAMESPACE: deploys a one-line program and waits for its output. Records the error if the first call fails.
run_program() {
  local response call=(responds slow "$1.$2" "" "$1 says 42")
  deploy_code slow "$1" python handler.py "{\"namespace\":\"$2\",\"envVars\":{\"exec_timeout\":\"10s\"}}" <<<"print('$1 says', 6 * 7)" || return 1
  response=$("${call[@]}") && return
  echo "$1.$2: $response" >>"$work/slow/failures"
  until_it "$patience" "the output of $1" "${call[@]}"
}

# run_together NAMESPACE…
run_together() {
  local namespace job jobs=()
  for namespace; do
    run_program answer "$namespace" &
    jobs+=($!)
  done
  for job in "${jobs[@]}"; do wait "$job" || return 1; done
}

time_class() {
  local class pupil took namespaces=() url=http://127.0.0.1:${portal_port[slow]}
  class=$(ask slow POST /api/v1/lessons '{}' | jq -er .code)
  for pupil in "${slow_pupils[@]}"; do
    namespaces+=("$(curl -sS --fail-with-body -m 60 -H "Origin: $url" -H "x-bramble-session-key: browser-of-$pupil" \
      --json "{\"code\":\"$class\",\"name\":\"$pupil\"}" "$url/api/v1/join" | jq -er .namespace)")
  done
  # The pupils type their programs.
  sleep 90
  report_writes "opening the class"
  took=$(milliseconds run_together "${namespaces[@]}")
  echo "slowest of ${#slow_pupils[@]} pupils: $took ms"
  sleep 30
  report_writes "their programs"
}

# check_sandbox MIB: checks that a sleeping function is forked, has this memory limit, and finds valid byte code.
check_sandbox() {
  local report
  deploy_code slow "probe-$1" python handler.py "{\"limits\": {\"memory\": \"$1Mi\"},
    \"labels\": {\"com.openfaas.scale.min\": \"0\", \"com.openfaas.scale.zero\": \"true\"}}" <<'PYTHON'
import json, os, socket, sys
from importlib.machinery import SourceFileLoader
import requests

stale = []

class Loader(SourceFileLoader):
    def source_to_code(self, data, path):
        stale.append(path)

def handle(event, context):
    for module in list(sys.modules.values()):
        path = getattr(module, "__file__", None) or ""
        if path.startswith(("/usr/", "/opt/")) and path.endswith(".py"):
            Loader("any", path).get_code("any")
    return json.dumps({
        "host": socket.gethostname(),
        "is_fork": os.getcwd() not in open("/proc/self/cmdline").read(),
        "limit": int(open("/sys/fs/cgroup/memory.max").read()) >> 20,
        "used": len(b"x" * (int(event.body) << 20)) >> 20,
        "stale": stale,
    })
PYTHON
  report=$(responds slow "probe-$1" 1 sandbox-) || fail "the function did not run in a sandbox: $report"
  # systemd restores the limits that it knows when it reloads.
  on slow systemctl daemon-reload
  report=$(responds slow "probe-$1" $(($1 - 40)) sandbox-) || fail "the function cannot use its $1 MiB: $report"
  echo "with a limit of $1 MiB: $report"
  # The parent interpreter's memory is added to the limit.
  jq -e ".is_fork and .stale == [] and .limit >= $1 and .limit < $1 + 40" <<<"$report" >/dev/null ||
    fail "expected a fork with that limit, and no stale byte code"
}

part_slow-card() {
  local first second reported_sectors=0 reported_writes=0
  cut_power one
  flash slow --bramble slow-card --first-visit-code "$code"
  : >"$work/slow/failures"
  power_on slow -set "drive.card.throttling.iops-write=${CARD_WRITES:-100}"
  comes_up slow
  until_it "$patience" "Docker" has_docker slow
  first_visit slow
  sleep 120
  report_writes "booting and two idle minutes"
  echo "without functions, $(not_available slow) MB of memory are not available"
  # The first request with a password is slow.
  ask slow GET /system/functions >/dev/null

  first=$(milliseconds run_program first openfaas-fn)
  sleep 30
  report_writes "the first program and the spare sandboxes"
  second=$(milliseconds run_program second openfaas-fn)
  sleep 15
  report_writes "the second program"
  echo "first Python program: $first ms, second: $second ms ($((first / second)).$((first * 10 / second % 10)) times)"

  check_sandbox 64
  check_sandbox 200
  without_functions slow
  sleep 30
  report_writes "checking and removing the functions"

  time_class
  cut_power slow
  ! grep . "$work/slow/failures" || fail "these first calls failed"
}
