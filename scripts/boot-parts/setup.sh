# shellcheck shell=bash
# Two unchanged cards with a bramble.toml from the setup page become one bramble.
# shellcheck disable=SC2034,SC2154 # scripts/boot-test defines here, work and patience, and reads code.

# setup_file NAME: prints the bramble.toml that the setup page creates for a bramble with this name.
setup_file() {
  node --no-warnings --input-type=module - "$(realpath "$here/../web/setup")" "$1" <<'JS'
const [folder, bramble] = process.argv.slice(2);
const { fromFields, toFields } = await import(`${folder}/form.js`);
const { check, withSecrets, write } = await import(`${folder}/settings.js`);
const settings = withSecrets(fromFields({}, toFields({ bramble, card: { time_zone: "Europe/London" } })));
check(settings);
process.stdout.write(write(settings));
JS
}

# rejects_wrong_code NAME: whether a first visit fails because of its code, and not because the bramble is still starting.
rejects_wrong_code() {
  local response
  ! response=$(ask "$1" POST /api/v1/first-visit '{"code":"aaaaa-aaaaa","password":"not the teacher"}') &&
    [[ $response == *"wrong code"* ]]
}

part_setup() {
  # first_visit uses this local code.
  local file=$work/bramble.toml cable=$((30000 + RANDOM % 10000)) began code name what
  command -v node >/dev/null || fail "the part setup needs Node.js 26 or later"
  cut_power one
  setup_file two >"$file"
  code=$(sed -n 's/^first_visit_code = "\(.*\)"$/\1/p' "$file")
  blank left
  blank right
  # Only the checks at the end use ssh.
  echo "ssh_keys = [\"$(cat "$work/key.pub")\"]" >>"$file"

  # The left card's template is replaced. The right card keeps its template and gets a second download, saved by Notepad.
  mcopy -o -i "$work/left/card.img@@4194304" "$file" ::/bramble.toml
  printf '\0\5\26\7' | mcopy -o -i "$work/left/card.img@@4194304" - ::/._bramble.toml
  { printf '\357\273\277' && sed 's/$/\r/' "$file"; } | mcopy -o -i "$work/right/card.img@@4194304" - "::/bramble (1).toml"

  for name in left right; do
    # This cable connects the Pis. The test reaches each one through a separate network.
    power_on "$name" -netdev "socket,id=cable,mcast=230.0.0.1:$cable,localaddr=127.0.0.1" \
      -device "virtio-net-device,netdev=cable,mac=$(mac "$name" 2)" -device virtio-gpu-pci
  done
  began=$SECONDS
  comes_up left
  comes_up right
  until_it 60 "the portal's address as a QR code on the screen" screen_leads_to left "http://$(subnet left).15/"
  until_it "$patience" "the rejection of a wrong first-visit code" rejects_wrong_code left
  until_it "$patience" "the first visit with the code from the setup page" first_visit left
  until_it "$patience" "one bramble with two nodes" is_one left 2
  echo "two Pis formed one bramble after $((SECONDS - began)) s"
  ask right GET /api/v1/nodes | jq -r '.[] | "\(.name) \(.phase) \(if .leader then "leads" else "" end)"'
  deploy right figlet
  for name in left right; do
    until_it "$patience" "a response from figlet through the $name Pi" invoke "$name" figlet
  done

  for name in left right; do
    until_it 60 "the portal's name on the cable" on "$name" 'resolvectl query --protocol=mdns two.local'
  done
  for what in 'cat /etc/machine-id' 'cat /var/lib/bramble-ssh/*.pub' hostname; do
    [ "$(on left "$what")" != "$(on right "$what")" ] || fail "both Pis have the same value for: $what"
  done
  for name in left right; do
    until_it "$patience" "a system that has finished starting" settled "$name"
    is_as_it_should "$name"
  done
  on left '! grep -F bramble.toml /boot/firmware/bramble-status.txt' || fail "the file from the setup page has problems"
  on right 'grep -qF "bramble (1).toml" /boot/firmware/bramble-status.txt' || fail "the renamed file is not reported"
  cut_power left
  cut_power right
}
