# shellcheck shell=bash
# dnsmasq as an app on port 53, beside the card's own resolver.
# shellcheck disable=SC2154 # scripts/boot-test sets these variables.

# looks_up COUNT: whether that many lookups at the Pi's address, each from a new socket, get the right result. They are sent from
# the Pi itself, because QEMU's restricted network drops its UDP responses.
looks_up() {
  on dns "python3 - $(subnet dns).15 $1" <<'PYTHON'
import socket, struct, sys

for number in range(int(sys.argv[2])):
    with socket.socket(type=socket.SOCK_DGRAM) as client:
        client.settimeout(30)
        client.connect((sys.argv[1], 53))
        client.send(struct.pack(">6H", number, 0x100, 1, 0, 0, 0) + b"\x03nas\x04test\x00\x00\x01\x00\x01")
        assert client.recv(512).endswith(socket.inet_aton("192.0.2.7")), f"lookup {number} got a wrong address"
PYTHON
}

part_dns() {
  local app
  local compose="services:
  dnsmasq:
    image: dnsmasq:test
    command: /usr/sbin/dnsmasq --keep-in-foreground --no-resolv --user=root --group= --address=/nas.test/192.0.2.7
    ports: ['53:53/udp', '53:53']"
  cut_power one
  rm -rf "$work/packages"
  extract_packages "$work/packages" dnsmasq-base base-passwd
  cp "$work/packages/usr/share/base-passwd/passwd.master" "$work/packages/etc/passwd"
  ln -sfn usr/lib "$work/packages/lib"
  mkdir -p "$work/packages/var/run"

  flash dns --bramble dns --first-visit-code "$code"
  power_on dns
  comes_up dns
  until_it "$patience" "the first visit" first_visit dns
  until_it "$patience" "Docker" has_docker dns
  tar -c -C "$work/packages" etc/passwd lib usr/lib usr/sbin var/run | on dns 'docker import - dnsmasq:test' ||
    fail "the image could not be imported"
  app=$(jq -n --arg compose "$compose" '{compose: $compose}')
  until_it "$patience" "the deployment" ask dns PUT /api/v1/apps/dns "$app"
  until_it "$patience" "the first lookup" looks_up 1
  looks_up 1200 || fail "dnsmasq stopped responding"
  ask dns GET /api/v1/apps/dns | jq -e '.warnings == []' >/dev/null || fail "the app has warnings"
  on dns 'ss -lnuH' | grep -q '127\.0\.0\.53.*:53 ' || fail "the card's resolver has lost its port"
  check_system dns
  cut_power dns
}
