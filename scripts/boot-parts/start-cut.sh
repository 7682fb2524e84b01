# shellcheck shell=bash
# Like start, and usable in its place, with three power cuts during the first boot.
# shellcheck disable=SC2154 # scripts/boot-test sets the variables.

# cut_when MOMENT COMMAND…: cuts the power as soon as the command succeeds, and switches the Pi on again.
cut_when() {
  local deadline=$((SECONDS + 2 * patience))
  until "${@:2}" >/dev/null 2>&1; do
    [ "$SECONDS" -lt "$deadline" ] || fail "this moment never came: $1"
    all_run
    sleep 0.1
  done
  cut_power one
  echo "the power was cut $1"
  power_on one
}

# has_new_partition_table: succeeds once the card's first sector differs from the image's.
has_new_partition_table() { ! cmp -s -i 446 -n 64 "$image" "$work/one/card.img"; }

# has_runtime_image: succeeds once Docker lists an image for source code, whose files may not have reached the card yet.
has_runtime_image() { on one 'docker image ls --format "{{.Repository}}"' | grep -E 'python|javascript|shell'; }

part_start-cut() {
  local runtime source
  flash one --bramble boot-test --first-visit-code "$code" --time-zone Europe/London
  power_on one
  cut_when "while the data partition was growing" has_new_partition_table
  cut_when "when the portal first responded" answers one
  comes_up one
  until_it "$patience" "the first visit" first_visit one
  deploy one figlet
  ask one GET /ui/examples.json >"$work/examples.json"
  for runtime in python javascript shell; do
    source=$(jq -c ".[] | select(.name == \"hello\") | .source | select(.runtime == \"$runtime\")" "$work/examples.json")
    ask one POST /system/functions "{\"service\":\"$runtime\",\"envVars\":{\"handler_template\":\"bramble\"},\"source\":$source}"
  done
  cut_when "while the built-in images were being created" has_runtime_image
  comes_up one
  for runtime in python javascript shell; do
    until_it "$((2 * patience))" "a response in $runtime" invoke one "$runtime"
    invoke one "$runtime" | grep 'Hello, raspberry' || fail "the function in $runtime gave the wrong response"
    ask one DELETE /system/functions "{\"functionName\":\"$runtime\"}"
  done
  until_it "$patience" "a response from figlet" invoke one figlet
  until_it "$patience" "a system that has finished starting" settled one
  is_as_it_should one
}
