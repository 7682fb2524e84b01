//! Tests the `.local` names of a bramble and its nodes, as other computers on the network resolve them.

mod long;

use std::{collections::BTreeSet, net::Ipv4Addr};

use serde_json::json;
use tests::hosts::{Lan, Software, recovery};

use super::{CARD, TIMEOUT, start_bramble};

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

#[test]
fn mdns_name_is_published_only_on_the_configured_interfaces() {
    let Some(mut lan) = Lan::create() else { return };
    lan.add(1, &format!("{CARD}interfaces = [\"eth0\"]\n"));
    lan.add_wifi(0);
    lan.hosts[0].power_on_alone();
    wait_for_owner(&lan, "bramble.local", 0);
    assert!(!lan.hosts[0].log().contains("wlan0"));
}

#[test]
fn changed_mdns_names_survive_a_restart_without_a_leader() {
    let Some(mut lan) = start_bramble(2) else { return };
    wait_for_owner(&lan, "bramble.local", 0);
    let old = lan.hosts[1].name().unwrap();
    wait_for_owner(&lan, &format!("{old}.local"), 1);

    set_name(&lan, 0, &format!("/api/v1/nodes/{old}/name"), "window");
    set_name(&lan, 0, "/api/v1/local-name", "lab");
    wait_for_owner(&lan, "window.local", 1);
    wait_for_owner(&lan, "lab.local", 0);
    lan.wait("the screen to show the new name", TIMEOUT, |lan| {
        lan.hosts[1].name_on_screen() == "lab\n"
    });

    lan.hosts[0].unplug();
    lan.hosts[1].unplug();
    lan.hosts[1].set_card(&format!("{CARD}light = \"disco\"\n"));
    lan.hosts[1].power_on();
    wait_for_owner(&lan, "window.local", 1);
    wait_for_owner(&lan, "lab.local", 1);
    for old in [format!("{old}.local"), "bramble.local".to_owned()] {
        assert_eq!(lan.resolve(&old), BTreeSet::new());
    }

    lan.hosts[0].power_on();
    wait_for_owner(&lan, "lab.local", 0);
    wait_for_warning(&lan, 0, "line 3: light: unknown light `disco`");
}
