# shellcheck shell=bash
# The access point, joining WPA2, WPA3 and 802.1X networks, and a school's time server, fixed address and proxy
#
# One Pi has simulated radios. wlan0 is its own; the others are in the network namespace "school", where they act as
# tablets and then as the school's access point and servers.
# shellcheck disable=SC2154 # scripts/boot-test sets the shared variables.

# wifi_run: runs the script on standard input on the Pi, with the functions from wifi_install.
wifi_run() { on wifi 'cat >/run/test/step && bash -e -c ". /run/test/functions; . /run/test/step" </dev/null'; }

# wifi_install: copies hostapd, the authority's key, the school's servers and the shared functions to the Pi.
wifi_install() {
  on wifi 'mount -o remount,exec /run'
  debian_program wifi hostapd
  on wifi 'cat >/run/test/ca.key' <"$work/wifi/ca.key"
  on wifi 'cat >/run/test/servers.py' <<'PYTHON'
"""A time server that starts at the given time, and a proxy that inspects HTTPS, logs each request and responds with 404."""
import base64, socketserver, ssl, struct, sys, threading, time

offset = int(sys.argv[1]) + 2208988800 - time.monotonic()
tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
tls.load_cert_chain("/run/test/files.crt", "/run/test/server.key")

class Clock(socketserver.BaseRequestHandler):
    def handle(self):
        request, sock = self.request
        now = struct.pack("!Q", int((time.monotonic() + offset) * 2**32))
        sock.sendto(b"\x24\x01\x06\xec" + bytes(8) + b"TEST" + now + request[40:48] + now + now, self.client_address)

def head(sock):
    data = b""
    while not data.endswith(b"\r\n\r\n") and (byte := sock.recv(1)):
        data += byte
    return data

class Proxy(socketserver.BaseRequestHandler):
    def handle(self):
        if base64.b64encode(b"pi:hunter2@school") not in head(self.request):
            self.request.sendall(b"HTTP/1.1 407 Proxy Authentication Required\r\nContent-Length: 0\r\n\r\n")
            return
        self.request.sendall(b"HTTP/1.1 200 OK\r\n\r\n")
        with tls.wrap_socket(self.request, server_side=True) as inner:
            print(head(inner).split(b"\r\n")[0].decode(), flush=True)
            inner.sendall(b"HTTP/1.1 404 Not Found\r\nContent-Length: 0\r\nConnection: close\r\n\r\n")

threading.Thread(target=socketserver.UDPServer(("192.168.77.1", 123), Clock).serve_forever).start()
socketserver.ThreadingTCPServer(("192.168.77.1", 3128), Proxy).serve_forever()
PYTHON
  on wifi 'cat >/run/test/functions' <<'SH'
cd /run/test
school() { ip netns exec school "$@"; }
# eventually COMMAND…: retries for at least two minutes. It counts attempts, because the clock changes during the test.
eventually() {
  for _ in $(seq 60); do
    if "$@" >/dev/null 2>&1; then return; fi
    sleep 2
  done
  {
    echo "timed out waiting for: $*"
    grep -v █ /run/issue.d/bramble.issue | tr -d '\033'
    ip -br address
    journalctl --no-pager -n 60 -u wpa_supplicant@wlan0 -u systemd-networkd -u systemd-timesyncd -u bramble-status
    tail -n 20 ./*.log
  } >&2
  exit 1
}
contains() { tr '\n' ' ' <"$1" | grep -qF -- "$2"; }
prints() { "${@:2}" | grep -qF -- "$1"; }
# reports TEXT: waits until the Pi's screen shows it.
reports() {
  eventually contains /run/issue.d/bramble.issue "$1"
  echo "reported: $1"
}
# joins NAME DETAIL: waits until the Pi has joined that network, with this detail in wpa_supplicant's status.
joins() {
  for line in wpa_state=COMPLETED "ssid=$1" "$2"; do eventually prints "$line" wpa_cli -p /run/bramble/wifi -i wlan0 status; done
  echo "joined $1: $2"
}
# network NAME LINE…: replaces the school's access point with one that has these hostapd settings.
network() {
  if [ -e hostapd.pid ]; then
    kill "$(cat hostapd.pid)"
    eventually test ! -e hostapd.pid
  fi
  printf '%s\n' interface=wlan1 hw_mode=g channel=1 wpa=2 rsn_pairwise=CCMP "ssid=$1" "${@:2}" >hostapd.conf
  school usr/sbin/hostapd -B -P /run/test/hostapd.pid /run/test/hostapd.conf >hostapd.log 2>&1 || { cat hostapd.log >&2; exit 1; }
  school ip address replace 192.168.77.1/24 dev wlan1
}
# card LINE…: applies the card again with these settings in place of its access point.
card() {
  { cat original.toml; printf '%s\n' "$@"; } >bramble.toml
  systemctl stop wpa_supplicant@wlan0 bramble-status
  rm -f /run/issue.d/bramble.issue
  systemctl restart bramble-firstboot
  networkctl reload
  systemctl start wpa_supplicant@wlan0 bramble-status
}
# certificate NAME START END: signs a certificate for NAME.school.test with the school's authority.
certificate() {
  openssl req -x509 -new -key server.key -subj "/CN=$1.school.test" -CA /boot/firmware/school.crt -CAkey ca.key \
    -addext "subjectAltName=DNS:$1.school.test" -addext basicConstraints=CA:FALSE \
    -not_before "${2}0101000000Z" -not_after "${3}0101000000Z" -out "$1.crt"
}
SH
}

# wifi_access_point: tablets get an address, the bramble's name and the portal, and the seventh causes a warning.
wifi_access_point() {
  local output
  output=$(wifi_run <<'SH'
# The radios start blocked, as in Raspberry Pi OS.
systemctl stop systemd-rfkill.socket
modprobe -r cfg80211 || true
modprobe -r rfkill
modprobe rfkill default_state=0
systemctl start systemd-rfkill.socket
modprobe mac80211_hwsim radios=9
udevadm settle
ip netns add school
for n in 1 2 3 4 5 6 7; do iw phy "phy$(cat /sys/class/net/wlan$n/phy80211/index)" set netns name school; done
printf 'network={\n ssid="Class 4b"\n psk="otter paper violet"\n scan_freq=2437\n}\n' >tablet.conf
echo 'nameserver 10.86.0.1' >resolv.conf
printf '#!/bin/sh\n[ "$1" != bound ] || ip address add "$ip/$mask" dev "$interface"\n' >lease
chmod +x lease
school wpa_supplicant -B -P /run/test/tablet1.pid -i wlan1 -c /run/test/tablet.conf >tablet.log 2>&1
school busybox udhcpc -i wlan1 -f -q -n -t 60 -T 2 -s /run/test/lease >&2
school bash -e <<'TABLET'
ip -4 -br address show wlan1
mount --bind /run/test/resolv.conf /run/systemd/resolve/stub-resolv.conf
for name in class-4b.local class-4b; do getent -s hosts:dns ahostsv4 $name | awk -v name=$name '$2 == "STREAM" {print name, $1}'; done
exec 3<>/dev/tcp/10.86.0.1/80
printf 'GET /healthz HTTP/1.1\r\nHost: class-4b\r\nConnection: close\r\n\r\n' >&3
head -1 <&3
TABLET
reports "Connected devices: 1"
eventually contains /boot/firmware/bramble-status.txt "supports about 8 devices"
SH
  )
  echo "$output"
  echo "wifi: $(not_available wifi) MB of memory are not available to functions"
  [[ $output == *wlan1*10.86.0.*"class-4b.local 10.86.0.1"*"class-4b 10.86.0.1"*"200 OK"* ]] ||
    fail "the tablet did not get an address, name resolution or the portal"
  until_it 120 "the access point's limit in the portal" tells wifi /api/v1/nodes access-point-limit
  wifi_run <<'SH'
for n in 2 3 4 5 6 7; do school wpa_supplicant -B -P /run/test/tablet$n.pid -i wlan$n -c /run/test/tablet.conf >tablet.log 2>&1; done
reports "Connected devices: 7 (more may be unable to join)"
SH
  until_it 120 "the warning about a full access point" tells wifi /api/v1/nodes access-point-full
  wifi_run <<'SH'
if contains /run/bramble/status.txt "Connected devices"; then echo "the number of devices is written to the card" >&2; exit 1; fi
kill $(cat tablet?.pid)
for n in 1 2 3 4 5 6 7; do eventually test ! -e tablet$n.pid; done
school ip address flush dev wlan1

ip link set wlan8 down
ip link set wlan8 address b8:27:eb:74:f2:6c
udevadm trigger --settle --action=add /sys/class/net/wlan8
eventually grep -q ^02: /sys/class/net/wlan8/address
echo "the Pi 5's placeholder address was replaced with $(cat /sys/class/net/wlan8/address)"
SH
}

# wifi_joining: the card's own configuration joins each kind of network, and failures are reported with their reasons.
wifi_joining() {
  wifi_run <<'SH'
grep -v '^access_point' /boot/firmware/bramble.toml | tee original.toml >bramble.toml
mount --bind bramble.toml /boot/firmware/bramble.toml
personal() { card "wifi = { ssid = \"$1\", password = \"$2\" }"; }
secret='wpa_passphrase=correct #horse'

network Protected wpa_key_mgmt=WPA-PSK ieee80211w=2 "$secret"
personal Elsewhere "correct #horse"
reports "Wi-Fi Elsewhere: network not found"
personal Protected "wrong horse"
reports "Wi-Fi Protected: wrong password"
eventually contains /boot/firmware/bramble-status.txt "Wi-Fi Protected: wrong password"
personal Protected "correct #horse"
joins Protected pmf=
reports "Wi-Fi Protected: no DHCP address"
printf '%s\n' 'interface wlan1' 'start 192.168.77.100' 'end 192.168.77.110' 'max_leases 11' 'lease_file /run/test/leases' \
  'option subnet 255.255.255.0' >udhcpd.conf
: >leases
ip netns exec school busybox udhcpd -f udhcpd.conf >udhcpd.log 2>&1 &
dhcp=$!
reports http://192.168.77.1
kill $dhcp

network SHA256 wpa_key_mgmt=WPA-PSK-SHA256 ieee80211w=2 "$secret"
personal SHA256 "correct #horse"
joins SHA256 key_mgmt=WPA2-PSK-SHA256

hash=$(wpa_passphrase Mixed "correct #horse" | sed -n 's/^\tpsk=//p')
network Mixed "wpa_key_mgmt=WPA-PSK SAE" ieee80211w=1 "$secret"
personal Mixed "$hash"
joins Mixed key_mgmt=WPA2-PSK

network Modern wpa_key_mgmt=SAE ieee80211w=2 sae_pwe=1 "$secret"
personal Modern "$hash"
reports "needs WPA3, which cannot use a hashed password"
personal Modern "wrong horse"
reports "Wi-Fi Modern: wrong password"
personal Modern "correct #horse"
joins Modern key_mgmt=SAE

network Crowded wpa_key_mgmt=WPA-PSK max_num_sta=0 "$secret"
personal Crowded "correct #horse"
reports "Wi-Fi Crowded: the access point is full"

# The server's certificate is not valid yet, as it appears to a Pi whose clock is behind.
openssl genpkey -algorithm EC -pkeyopt ec_paramgen_curve:P-256 -out server.key
certificate radius 2090 2099
printf '%s\n' '* PEAP,TTLS' '"pi" MSCHAPV2,TTLS-MSCHAPV2,TTLS-PAP "pass" [2]' >users
network Staff wpa_key_mgmt=WPA-EAP ieee80211w=2 ieee8021x=1 eap_server=1 eap_user_file=/run/test/users \
  ca_cert=/boot/firmware/school.crt server_cert=/run/test/radius.crt private_key=/run/test/server.key
# account PASSWORD CA SERVER [FIELDS]
account() { card "wifi = { ssid = 'Staff', identity = 'pi', password = '$1', ca = '$2', server_name = '$3' ${4-} }"; }
personal Staff "correct #horse"
reports "the network needs an identity"
account pass system radius.school.test
reports "Wi-Fi Staff: certificate rejected"
account pass school.crt other.school.test
reports "Wi-Fi Staff: the server's name does not match"
account wrong school.crt radius.school.test
reports "Wi-Fi Staff: wrong identity or password"
account pass school.crt radius.school.test
joins Staff EAP-PEAP
account pass school.crt school.test ", method = 'ttls', anonymous_identity = 'anonymous'"
joins Staff EAP-TTLS
account pass school.crt school.test ", method = 'ttls-pap'"
joins Staff "Phase2 method=PAP"
SH
}

# wifi_services: a fixed address, a time server, and a proxy with its authority take effect.
wifi_services() {
  # Ahead of this computer's clock, so that the authority's certificate is valid.
  on wifi "echo $(($(date +%s) + 86400)) >/run/test/time"
  wifi_run <<'SH'
network School wpa_key_mgmt=WPA-PSK "wpa_passphrase=correct horse"
card 'wifi = { ssid = "School", password = "correct horse" }' 'address = "192.168.77.1/24"'
reports "The fixed address 192.168.77.1 is already in use"
eventually prints 169.254. ip -4 address show wlan0
SH
  until_it 120 "the warning about a duplicate address" tells wifi /api/v1/nodes address-in-use
  wifi_run <<'SH'
certificate files 2000 2099
ip netns exec school python3 servers.py "$(cat time)" >servers.log 2>&1 &
card 'wifi = { ssid = "School", password = "correct horse" }' \
  "addresses = { '$(cat /sys/class/net/wlan0/address)' = '192.168.77.21/24', pi-0000 = '192.168.77.22/24' }" \
  'gateway = "192.168.77.1"' 'dns_servers = ["192.168.77.1"]' 'time_servers = ["192.168.77.1"]' \
  'proxy = "http://pi:hunter2@school@192.168.77.1:3128"' 'proxy_exceptions = ["direct.school.test"]' 'proxy_ca = "school.crt"'
reports http://192.168.77.21/
eventually prints "default via 192.168.77.1" ip route show dev wlan0
eventually prints 192.168.77.1 resolvectl dns wlan0
eventually prints 169.254. ip -4 address show wlan0
eventually prints resolve resolvectl mdns wlan0
networkctl status -n 0 --no-pager wlan0 | grep -E 'Network File|Address|Gateway|DNS'

systemctl restart systemd-timesyncd
is_later() { [ "$(date +%s)" -ge "$(cat time)" ]; }
eventually is_later
eventually prints ServerAddress=192.168.77.1 timedatectl show-timesync
echo "the time server set the clock to $(date)"

systemctl restart docker bramble
eventually prints 192.168.77.1:3128 docker info
eventually prints direct.school.test docker info
timeout 120 docker pull files.school.test/missing >pull.log 2>&1 || true
eventually contains servers.log "GET /v2/"
echo "Docker used the proxy and trusted its authority"
SH
  until_it "$patience" "a request from the node through the proxy" wifi_fetches_update
  echo "the node used the proxy and trusted its authority"
  wifi_run <<'SH'
if { journalctl -b --no-pager; docker info; systemctl show bramble docker; cat pull.log /run/issue.d/*; } | grep hunter2 ||
  find /run/bramble /run/systemd/network -type f -perm -o=r -exec grep -l hunter2 {} + | grep .; then
  echo "the proxy's password is exposed" >&2
  exit 1
fi
SH
}

# wifi_fetches_update: asks the node to download an update, and checks that the proxy could read the request.
wifi_fetches_update() {
  ask wifi POST /api/v1/updates/fetch '{"address":"https://files.school.test/missing.update"}' || true
  on wifi 'grep "GET /missing.update" /run/test/servers.log'
}

part_wifi() {
  cut_power one
  flash wifi --bramble class-4b --first-visit-code "$code" --country GB \
    --access-point "Class 4b" --access-point-password "otter paper violet"
  openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=School -days 30 \
    -keyout "$work/wifi/ca.key" -out "$work/wifi/school.crt" 2>/dev/null
  mcopy -i "$work/wifi/card.img@@4194304" "$work/wifi/school.crt" ::/school.crt
  power_on wifi
  comes_up wifi
  until_it 120 "a report of the missing Wi-Fi" on wifi 'tr "\n" " " </boot/firmware/bramble-status.txt | grep "has no working Wi-Fi"'
  until_it "$patience" "the system to finish starting" settled wifi
  first_visit wifi
  wifi_install
  wifi_access_point
  wifi_joining
  wifi_services
  cut_power wifi
}
