# shellcheck shell=bash
# steady calls to more sleeping functions than fit, with and without sandboxes; uses the Pi of the part start
# shellcheck disable=SC2154 # scripts/boot-test and scripts/emulated-pi define the variables.

# Each function requests 100 MiB, so fewer than half of them fit.
dense_functions=18
dense_calls=36

# deploy_dense FUNCTION ANNOTATIONS: deploys it at zero replicas. It responds with its name, a secret and the request.
deploy_dense() {
  local handler="def handle(event, context): return '$1 ' + open('/var/openfaas/secrets/word').read() + ' ' + event.body.decode()"
  ask one POST /system/functions "$(jq -cn --arg name "$1" --argjson annotations "$2" --arg handler "$handler" '{
    service: $name, namespace: "dense", secrets: ["word"], requests: {memory: "100Mi"}, annotations: $annotations,
    labels: {"com.openfaas.scale.min": "0", "com.openfaas.scale.zero": "true"},
    source: {runtime: "python", files: {"handler.py": $handler}}
  }')"
}

# call_dense FUNCTION MILLISECONDS: calls it after that delay, and prints the milliseconds and the outcome.
# A failure counts as the gateway's whole time limit.
call_dense() {
  local due=$((${EPOCHREALTIME/[.,]/} + $2 * 1000)) response
  sleep "$2e-3"
  if response=$(responds one "$1.dense" "call-$2." "$1 hello call-$2."); then
    echo "$(((${EPOCHREALTIME/[.,]/} - due) / 1000)) correct"
  else
    echo "60000 failed: ${response//$'\n'/ }"
  fi
}

has_stable_containers() {
  # shellcheck disable=SC2016 # The Pi expands it.
  on one 'list() { docker ps --all --format "{{.ID}} {{.State}}"; }; before=$(list) && sleep 6 && [ "$before" = "$(list)" ]'
}

# load_dense TITLE PREFIX ANNOTATIONS: calls three random functions in the time of each docker run, because emulators differ
# in speed. It leaves the results in $work/PREFIX.calls.
load_dense() {
  local number name bare middle times jobs=() results=$work/$2.calls
  for number in $(seq "$dense_functions"); do deploy_dense "$2-$number" "$3"; done
  until_it "$patience" "a first response" responds one "$2-1.dense" first "$2-1 hello first"
  until_it "$patience" "the containers to stop changing" has_stable_containers
  bare=$(median "$(bare_run crun)" "$(bare_run crun)" "$(bare_run crun)")
  : >"$results"
  RANDOM=1
  for number in $(seq "$dense_calls"); do
    # A background job would have a different seed.
    name=$2-$((RANDOM % dense_functions + 1))
    call_dense "$name" "$((number * bare / 3))" >>"$results" &
    jobs+=($!)
  done
  wait "${jobs[@]}"
  mapfile -t times < <(cut -d ' ' -f 1 "$results" | sort -n)
  middle=$(median "${times[@]}")
  echo "$1: median $middle ms, slowest ${times[-1]} ms ($((100 * middle / bare))% and $((100 * times[-1] / bare))% of docker run, $bare ms);" \
    "$(grep -c failed "$results") of $dense_calls calls failed"
  for number in $(seq "$dense_functions"); do
    ask one DELETE /system/functions "{\"functionName\":\"$2-$number\",\"namespace\":\"dense\"}"
  done
}

part_density() {
  ask one POST /system/namespace/ '{"name":"dense","annotations":{"openfaas":"1"}}'
  ask one POST /system/secrets '{"name":"word","namespace":"dense","value":"hello"}'
  load_dense "With sandboxes" pooled '{}'
  # No sandbox suits a function that names its user.
  load_dense "Without sandboxes" unpooled '{"com.openfaas.uid":"1000"}'
  ! grep failed "$work/pooled.calls" || fail "calls to functions in sandboxes failed"
}
