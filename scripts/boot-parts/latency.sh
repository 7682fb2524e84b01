# shellcheck shell=bash
# start times of functions against docker run, and of crun against runc; uses the Pi of the part start
# shellcheck disable=SC2154 # scripts/boot-test and scripts/emulated-pi define the variables.

# milliseconds COMMAND…: prints how long the command takes.
milliseconds() {
  local began=${EPOCHREALTIME/[.,]/}
  "$@" >&2 || fail "$* failed"
  echo $(((${EPOCHREALTIME/[.,]/} - began) / 1000))
}

median() { printf '%s\n' "$@" | sort -n | sed -n "$((($# + 1) / 2))p"; }

# bare_run RUNTIME: prints the milliseconds of one `docker run`.
bare_run() {
  on one "sh -es $1" <<'SH'
began=$(date +%s%3N)
id=$(docker run --detach --pull=never --runtime "$1" bramble/echo)
echo $(($(date +%s%3N) - began))
docker rm --force "$id" >/dev/null
SH
}

# has_pool SIZE: succeeds if no timed function is running, and at least SIZE sandboxes are unused, or none if SIZE is 0.
has_pool() {
  sleep 2
  on one "sh -es $1" <<'SH'
if docker ps --all --format '{{.Names}}' | grep -q bramble-timed; then exit 1; fi
if grep -qs '"timed' /run/bramble-*/sandboxes/*/labels; then exit 1; fi
unused=$(grep -lsx null /run/bramble-*/sandboxes/*/clean | wc -l)
if [ "$1" = 0 ]; then [ "$unused" = 0 ]; else [ "$unused" -ge "$1" ]; fi
SH
}

call_timed() { responds one "$1.lab" hello hello >/dev/null; }
remove_timed() { ask one DELETE /system/functions "{\"functionName\":\"$1\",\"namespace\":\"lab\"}"; }
# deploy_timed FUNCTION FIELDS: deploys a function, and waits for its response.
deploy_timed() { ask one POST /system/functions "{\"service\":\"$1\",\"namespace\":\"lab\",$2}" && call_timed "$1"; }

# time_starts TITLE FIELDS
time_starts() {
  local new=() woken=()
  for _ in 1 2 3; do
    until_it "$patience" "a full pool" has_pool 2
    new+=("$(milliseconds deploy_timed timed "$2")")
    ask one POST /system/scale-function/timed '{"serviceName":"timed","namespace":"lab","replicas":0}'
    until_it "$patience" "a full pool" has_pool 2
    woken+=("$(milliseconds call_timed timed)")
    remove_timed timed
  done
  echo "$1: $(median "${woken[@]}") ms from zero replicas, $(median "${new[@]}") ms from deployment"
}

# Eight functions are one node's share of thirty on four nodes.
deploy_eight() {
  local number job jobs=()
  for number in {1..8}; do
    deploy_timed "timed-$number" "$1" &
    jobs+=($!)
  done
  for job in "${jobs[@]}"; do wait "$job" || return 1; done
}

part_latency() {
  local python lesson name took crun=() runc=()
  python='"secrets":["word"],"source":{"runtime":"python","files":{"handler.py":'
  python+='"def handle(event, context): return open(\"/var/openfaas/secrets/word\").read()"}}'
  ask one POST /system/namespace/ '{"name":"lab","annotations":{"openfaas":"1"}}'
  ask one POST /system/secrets '{"name":"word","namespace":"lab","value":"hello"}'
  ask one POST /system/functions "{\"service\":\"first\",\"namespace\":\"lab\",$python}"
  until_it "$patience" "a full pool" has_pool 2
  for _ in {1..5}; do
    crun+=("$(bare_run crun)")
    runc+=("$(bare_run runc)")
  done
  echo "docker run: $(median "${crun[@]}") ms with crun, $(median "${runc[@]}") ms with runc"
  time_starts Python "$python"
  # No sandbox suits a function that names its user.
  time_starts "Python, empty pool" "$python"',"annotations":{"com.openfaas.uid":"1000"}'
  time_starts Image '"image":"bramble/echo"'

  lesson=$(ask one POST /api/v1/lessons '{}' | jq -r .code)
  until_it "$patience" "a lesson's pool" has_pool 8
  took=$(milliseconds deploy_eight "$python")
  echo "Eight at once, in a lesson: $took ms"
  ask one DELETE "/api/v1/lessons/$lesson?work=remove"
  for name in first timed-{1..8}; do remove_timed "$name"; done
  until_it "$patience" "an empty pool" has_pool 0
}
