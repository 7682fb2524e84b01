//! Tests which network interfaces a node uses.

use tests::hosts::{Host, Lan};

use crate::hosts::{CARD, FOUNDING_TIMEOUT, TIMEOUT};

/// Returns the addresses that a host's `.local` name resolves to.
fn resolve(lan: &Lan, host: &Host) -> Vec<String> {
    let name = host.name().map(|name| format!("{name}.local"));
    let answers = name.map(|name| lan.resolve(&name)).unwrap_or_default();
    answers.iter().map(|answer| answer.address.to_string()).collect()
}

/// Waits until the host's name resolves. A node briefly stops responding when it founds or joins a bramble.
fn wait_for_addresses(lan: &Lan, host: usize) -> Vec<String> {
    lan.wait(&format!("host {host} to resolve"), TIMEOUT, |lan| {
        Some(resolve(lan, &lan.hosts[host])).filter(|addresses| !addresses.is_empty())
    })
}

#[test]
fn node_uses_a_network_bridge_only_if_the_bridge_has_an_uplink() {
    let Some(mut lan) = Lan::create() else { return };
    lan.add(2, CARD);
    // Create the interfaces of a typical Docker host: the default bridge, a network's bridge and veth pairs.
    lan.hosts[0].run(
        "ip link add docker0 type bridge && ip addr add 172.17.0.1/16 dev docker0 && ip link set docker0 up \
         && ip link add veth1a2b3c4 type veth peer name inside && ip link set veth1a2b3c4 master docker0 \
         && ip link set veth1a2b3c4 up && ip link set inside up \
         && ip link add br-0a1b2c3d4e5f type bridge && ip addr add 172.18.0.1/16 dev br-0a1b2c3d4e5f \
         && ip link set br-0a1b2c3d4e5f up \
         && ip link add veth5d6e7f8 type veth peer name other && ip addr add 172.19.0.1/16 dev veth5d6e7f8 \
         && ip link set veth5d6e7f8 up",
    );
    lan.hosts[1].bridge_uplink("lan0");
    lan.hosts[0].power_on_alone();

    assert_eq!(wait_for_addresses(&lan, 0), [lan.hosts[0].address().to_string()]);
    lan.wait("the first host to found a bramble", FOUNDING_TIMEOUT, |lan| {
        lan.hosts[0].authority()
    });
    lan.hosts[1].power_on();
    lan.wait_for_one_bramble(FOUNDING_TIMEOUT);
    assert_eq!(wait_for_addresses(&lan, 1), [lan.hosts[1].address().to_string()]);
}
