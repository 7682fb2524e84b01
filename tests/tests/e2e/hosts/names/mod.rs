//! Tests the `.local` names of a bramble and its nodes, as other computers on the network resolve them.

mod long;

use std::net::Ipv4Addr;

use serde_json::json;
use tests::hosts::{Lan, Software, recovery};

use super::TIMEOUT;

/// Waits until `name` resolves to this host's address and no other.
fn wait_for_owner(lan: &Lan, name: &str, host: usize) {
    lan.wait(&format!("host {host} to respond to {name}"), TIMEOUT, |lan| {
        let addresses: Vec<Ipv4Addr> = lan.resolve(name).iter().map(|answer| answer.address).collect();
        if addresses == [lan.hosts[host].address()] {
            Ok(())
        } else {
            Err(addresses)
        }
    });
}

/// Waits until the node list of `host` has a warning with this text.
fn wait_for_warning(lan: &Lan, host: usize, text: &str) {
    lan.wait(text, TIMEOUT, |lan| {
        let warnings: String = lan.hosts[host]
            .nodes()
            .iter()
            .map(|node| node["warnings"].to_string())
            .collect();
        if warnings.contains(text) {
            Ok(())
        } else {
            Err(warnings)
        }
    });
}

/// Sets a name through the API endpoint `path`, retrying until the bramble accepts the change.
fn set_name(lan: &Lan, host: usize, path: &str, name: &str) {
    lan.wait(path, TIMEOUT, |lan| {
        let response = lan.hosts[host]
            .client()
            .try_send("PUT", path, json!({"name": name}).to_string());
        match response {
            Some(response) if response.status == 204 => Ok(()),
            other => Err(other.map(|response| response.text())),
        }
    });
}

#[test]
fn avahi_resolves_the_mdns_name_after_the_leader_is_unplugged() {
    // Query over IPv6 only. avahi has one cache per IP version, and the IPv4 cache could hide a stale address in the
    // IPv6 cache.
    recovery::UNPLUGGED.run(Software::AvahiOverIpv6);
}
