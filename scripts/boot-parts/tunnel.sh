# shellcheck shell=bash
# A WireGuard client reaches the portal through an app, and an app on the home network is reached from its own Pi.
# shellcheck disable=SC2154 # scripts/boot-test sets these variables.

# tunnel_app_is NAME STATUS: whether that app has this status.
tunnel_app_is() { ask vpn GET "/api/v1/apps/$1" | jq -e --arg status "$2" '.status == $status, .sentence.text' | grep -x true; }

# deploy_with_right NAME COMPOSE GRANT: deploys an app, sees that it waits, and grants it its right.
deploy_with_right() {
  until_it "$patience" "the deployment" ask vpn PUT "/api/v1/apps/$1" "$(jq -n --arg compose "$2" '{compose: $compose}')"
  until_it "$patience" "$1 to wait for its right" tunnel_app_is "$1" failing
  ask vpn PUT "/api/v1/apps/$1/grant" "$3"
  until_it "$patience" "$1" tunnel_app_is "$1" running
}

# through_tunnel: whether the client, which has no other interface, gets the portal's sign-in page.
through_tunnel() {
  on vpn "ip netns exec client python3 - $(subnet vpn).15" <<'PYTHON' | grep -io '<title>[^<]*'
import http.client, sys
portal = http.client.HTTPConnection(sys.argv[1], timeout=20)
portal.request("GET", "/ui/")
print(portal.getresponse().read())
PYTHON
}

part_tunnel() {
  local wg="chroot /var/wireguard wg" server client
  cut_power one
  rm -rf "$work/packages"
  extract_packages "$work/packages" wireguard-tools iptables busybox
  ln -sfn usr/lib "$work/packages/lib"
  mkdir -p "$work/packages/run"

  flash vpn --bramble vpn --first-visit-code "$code"
  power_on vpn
  comes_up vpn
  until_it "$patience" "the first visit" first_visit vpn
  until_it "$patience" "Docker" has_docker vpn
  tar -c -C "$work/packages" lib run usr/lib usr/bin usr/sbin |
    on vpn 'mkdir /var/wireguard && tar -x -m -C /var/wireguard && tar -c -C /var/wireguard . | docker import - wireguard:test' ||
    fail "the image could not be imported"
  on vpn "cd /var/wireguard && umask 077 && $wg genkey >server && $wg genkey >client"
  server=$(on vpn "$wg pubkey </var/wireguard/server") client=$(on vpn "$wg pubkey </var/wireguard/client")

  # Like wg-easy, this uses the kernel's WireGuard and the legacy iptables, and lists no NET_RAW.
  deploy_with_right wireguard "services:
  wireguard:
    image: wireguard:test
    cap_add: [NET_ADMIN, SYS_MODULE]
    sysctls: [net.ipv4.ip_forward=1, net.ipv4.conf.all.src_valid_mark=1]
    volumes: ['/lib/modules:/lib/modules:ro']
    ports: ['51820:51820/udp']
    entrypoint: [busybox, sh, -ec]
    command:
      - |
        echo $(on vpn 'cat /var/wireguard/server') >/run/key
        busybox ip link add wg0 type wireguard
        wg set wg0 listen-port 51820 private-key /run/key peer $client allowed-ips 10.8.0.2/32
        busybox ip address add 10.8.0.1/24 dev wg0
        busybox ip link set wg0 up
        iptables-legacy -t nat -A POSTROUTING -s 10.8.0.0/24 -o eth0 -j MASQUERADE
        iptables-legacy -A FORWARD -i wg0 -m conntrack --ctstate NEW -j ACCEPT
        exec busybox sleep 1d" '{"right": "tunnel"}'

  # The client runs on the Pi, because QEMU's restricted network drops UDP responses. Its interface keeps its socket outside.
  on vpn 'sh -es' <<SH
ip netns add client
ip link add wg1 type wireguard
$wg set wg1 private-key /client peer $server endpoint $(subnet vpn).15:51820 allowed-ips 0.0.0.0/0
ip link set wg1 netns client
ip -n client address add 10.8.0.2/32 dev wg1
ip -n client link set wg1 up
ip -n client route add default dev wg1
SH
  until_it "$patience" "the portal through the tunnel" through_tunnel

  deploy_with_right web "services:
  web:
    image: wireguard:test
    network_mode: host
    entrypoint: [busybox, httpd, -f, -p, '80']" "{\"right\": \"home_network\", \"address\": \"$(subnet vpn).250\"}"
  until_it "$patience" "the app's own address" on vpn "python3 -c 'import socket; socket.create_connection((\"$(subnet vpn).250\", 80), 10)'"
  check_system vpn
  cut_power vpn
}
