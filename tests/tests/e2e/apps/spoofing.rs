//! An app may have raw sockets, but must not pose as a container on another network.

use std::net::UdpSocket;

use tests::apps::Bramble;

use super::{FILES, deploy, start};

/// Returns whether a container can send the node a datagram from an address of the network `other`.
fn can_spoof_address(bramble: &Bramble, container: &str) -> bool {
    let host = &bramble.lan.hosts[0];
    host.run("sysctl -w net.ipv4.conf.all.rp_filter=2");
    let socket = host.inside(|| UdpSocket::bind("0.0.0.0:0").unwrap());
    socket.set_read_timeout(Some(wait::LIMIT)).unwrap();
    let to = format!(
        "UDP-SENDTO:{}:{}",
        host.address(),
        socket.local_addr().unwrap().port()
    );
    let script = format!(
        "printf foreign | socat -u - {to},ip-transparent,bind=10.213.0.2; printf own | socat -u - {to}"
    );
    bramble
        .engine(0)
        .docker(&["exec", container, "sh", "-ec", &script])
        .unwrap();
    let mut first = [0; 16];
    let length = socket.recv(&mut first).unwrap();
    &first[..length] == b"foreign"
}

#[test]
fn app_with_raw_sockets_cannot_send_from_another_networks_address() {
    let Some(bramble) = start(1) else { return };
    bramble.push("tools");
    let compose = FILES.replace("    command:", "    cap_add: [NET_RAW]\n    command:");
    deploy(&bramble, "raw", &compose, 0);
    let docker = |command: &str| {
        bramble
            .engine(0)
            .docker(&Vec::from_iter(command.split(' ')))
            .unwrap()
    };
    docker("network create --subnet=10.213.0.0/24 --gateway=10.213.0.1 other");
    docker("network create ordinary");
    let ordinary =
        docker("run --detach --network=ordinary --cap-add=NET_RAW debian-tools:test sleep infinity");

    assert!(can_spoof_address(&bramble, &ordinary), "Docker alone allows it");
    let (_, app) = bramble.containers("raw").remove(0);
    assert!(!can_spoof_address(&bramble, &app));
}
