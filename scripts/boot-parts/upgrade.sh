# shellcheck shell=bash
# Only on request: updates the previous release's image, with an app, a class and an image function, to the release in RELEASE.
# shellcheck disable=SC2154 # scripts/boot-test sets these variables.

# as_pupil METHOD PATH [JSON]: sends a request with the pupil's cookies and session key, as the portal does.
as_pupil() {
  local url=http://127.0.0.1:${portal_port[one]}
  curl -sS --fail-with-body -m 60 -b "$work/pupil.cookies" -c "$work/pupil.cookies" -H "Origin: $url" -X "$1" \
    -H "x-bramble-session-key: pupil-browser" ${3:+-H "Content-Type: application/json" --data "$3"} "$url$2"
}

# create_class: creates a class with one pupil, who has a function and a stored value. Prints the pupil's namespace.
create_class() {
  local class namespace deployment
  class=$(ask one POST /api/v1/lessons '{"title":"Year 8"}' | jq -er .code) &&
    namespace=$(as_pupil POST /api/v1/join "{\"code\":\"$class\",\"name\":\"Zoë\"}" | jq -er .namespace) &&
    deployment=$(ask one GET /ui/examples.json | jq -ce --arg namespace "$namespace" '.[]
      | select(.name == "hello" and .source.runtime == "python")
      | {service: "hello", namespace: $namespace, envVars: {handler_template: "bramble"}, source}') &&
    as_pupil POST /system/functions "$deployment" >&2 &&
    as_pupil PUT "/api/v1/functions/$namespace/hello/kv/score" 42 >&2 &&
    echo "$namespace"
}

# create_app: starts Mosquitto, with a retained message and a file in its volume.
create_app() {
  local app
  app=$(ask one GET /api/v1/app-store | jq -ce --arg password "$password" \
    '.[] | select(.name == "mosquitto") | .project + {variables: {MQTT_PASSWORD: $password}}')
  until_it "$patience" "the deployment" ask one PUT /api/v1/apps/mosquitto "$app"
  until_it "$patience" "Mosquitto" mqtt one 'publish.single("kept", "raspberry", qos=1, retain=True, **broker)'
  in_app one "umask 077; head -c 4M /dev/urandom >/data/large"
}

# create_image_function: pushes an image of which the bramble has the only copy, and deploys it. It reverses its input.
create_image_function() {
  local import="docker import -c 'ENV fprocess=\"/usr/bin/busybox rev\"' -c 'CMD [\"/fwatchdog\"]' - reverse:1"
  rm -rf "$work/packages"
  extract_packages "$work/packages" busybox-static
  on one 'cat /usr/lib/bramble/builtin/fwatchdog' | install /dev/stdin "$work/packages/fwatchdog"
  tar -c -C "$work/packages" fwatchdog usr/bin/busybox | on one "$import"
  on one 'docker save reverse:1 && docker image rm reverse:1 >&2' >"$work/reverse.tar"
  curl -sS --fail-with-body -m "$patience" -u "admin:$password" -X POST -H Expect: --upload-file "$work/reverse.tar" \
    "http://127.0.0.1:${portal_port[one]}/api/v1/images"
  ask one POST /system/functions '{"service":"reverse","image":"reverse:1"}'
}

# user_data NAMESPACE: prints everything that must survive the update. The pupil must still be signed in.
user_data() {
  until_it "$patience" "the retained message" keeps_message one raspberry
  until_it "$patience" "the pupil's function" invoke one "hello.$1"
  until_it "$patience" "the image function" invoke one reverse
  invoke one reverse | grep yrrebpsar || fail "the image function gave a wrong response"
  on one 'docker image inspect --format "{{.Id}}" reverse:1'
  large_file one
  ask one GET /api/v1/lessons | jq -cS '.[] | {code, title, began, pupils: (.pupils | map_values({name, colour}))}'
  as_pupil GET "/api/v1/functions/$1/hello/source" | jq -cS '{version, files}'
  as_pupil GET "/api/v1/functions/$1/hello/kv/score" | jq -c .
  invoke one "hello.$1"
  echo
}

part_upgrade() {
  local files=("${RELEASE:?set RELEASE to a folder that make release has built}"/bramble-*-arm64-system.update) version namespace
  version=$(basename "${files[0]}" | cut -d - -f 2)
  flash one --bramble upgrade --first-visit-code "$code"
  mcopy -o -i "$work/one/card.img@@4194304" "$RELEASE/update.pub" ::/update.pub
  power_on one
  comes_up one
  until_it "$patience" "the end of the boot" settled one
  first_visit one
  updates_match ".nodes[0].version != \"$version\"" || fail "the image already has version $version; use the previous release's image"
  namespace=$(create_class) || fail "the class was not created"
  create_app
  create_image_function
  user_data "$namespace" | tee "$work/before.txt"

  upload_update "${files[0]}"
  until_it $((4 * patience)) "the end of the update" updates_match '.phase != "running"'
  updates_match ".phase == \"done\" and all(.nodes[]; .version == \"$version\" and .system_version == \"$version\")" ||
    fail "the update did not finish"
  user_data "$namespace" >"$work/after.txt"
  diff "$work"/{before,after}.txt || fail "the update changed users' data"

  cut_power one
  power_on one
  comes_up one
  runs_slot b || fail "the old system started after a power cut"
  user_data "$namespace" >"$work/after.txt"
  diff "$work"/{before,after}.txt || fail "a power cut after the update changed users' data"
  until_it "$patience" "the end of the boot" settled one
  check_system one
}
