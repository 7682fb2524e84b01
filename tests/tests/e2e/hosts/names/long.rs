//! Tests `bramble.local` with every combination of network layout and resolver, and with other devices that claim the
//! same name.

use std::{collections::BTreeSet, thread, time::Duration};

use tests::hosts::{Host, Lan, Software, recovery};

use super::{set_name, wait_for_owner, wait_for_warning};
use crate::hosts::{CARD, FOUNDING_TIMEOUT, TIMEOUT, start_bramble};

const OTHER_CARD: &str = "engine = \"process\"\njoin_key = \"maple river candle stone\"\n";

macro_rules! recovers {
    ($($test:ident: $scenario:ident,)*) => {$(
        #[test]
        fn $test() {
            thread::scope(|scope| {
                for client in recovery::CLIENTS {
                    scope.spawn(move || println!("{client:?}: {:.1?}", recovery::$scenario.run(client)));
                }
            });
        }
    )*};
}

recovers! {
    mdns_name_works_after_the_leader_is_unplugged: UNPLUGGED,
    mdns_name_works_after_the_leader_shuts_down: SHUT_DOWN,
    mdns_name_works_after_two_of_three_pis_are_unplugged: TWO_OF_THREE,
    mdns_name_works_after_a_two_pi_bramble_loses_its_leader: ONE_OF_TWO,
    mdns_name_works_with_fixed_and_link_local_addresses: FIXED_ADDRESSES,
    pi_without_a_dhcp_lease_joins_but_does_not_publish_the_mdns_name: NO_LEASE,
    mdns_name_works_on_bridge_interfaces: BRIDGES,
    mdns_name_fails_over_between_ethernet_and_wifi: CABLE_PULLED,
    mdns_name_works_after_an_ip_address_change: NEW_ADDRESS,
    mdns_name_works_on_a_network_that_only_followers_are_on: PRIVATE_SWITCH,
}

#[test]
fn second_bramble_permanently_takes_a_numbered_mdns_name() {
    let Some(mut lan) = start_bramble(1) else { return };
    wait_for_owner(&lan, "bramble.local", 0);
    lan.add(1, OTHER_CARD);
    lan.hosts[1].power_on_alone();
    wait_for_owner(&lan, "bramble-2.local", 1);
    wait_for_owner(&lan, "bramble.local", 0);
    assert!(
        !lan.hosts[1]
            .log()
            .contains("publishing the bramble's name name=bramble.local")
    );
    let notice = "This bramble is at bramble-2.local, because bramble.local was already in use.";
    wait_for_warning(&lan, 1, notice);
    assert!(
        lan.hosts[1]
            .name_on_screen()
            .starts_with(&format!("bramble-2\n{notice}"))
    );
    assert_eq!(lan.hosts[0].name_on_screen(), "bramble\n");

    lan.hosts.iter_mut().for_each(Host::unplug);
    lan.hosts[1].power_on();
    wait_for_owner(&lan, "bramble-2.local", 1);
    assert!(lan.resolve("bramble.local").is_empty());
}

#[test]
fn only_one_of_two_new_brambles_is_renamed_after_a_name_conflict() {
    let Some(mut lan) = start_bramble(1) else { return };
    lan.add(1, OTHER_CARD);
    lan.block_port(1, true);
    lan.hosts[1].power_on_alone();
    lan.wait("both to publish the name", FOUNDING_TIMEOUT, |lan| {
        lan.hosts
            .iter()
            .all(|host| host.log().contains("publishing the bramble's name"))
    });
    lan.block_port(1, false);
    let renamed = lan.wait("a new name", TIMEOUT, |lan| {
        lan.hosts
            .iter()
            .position(|host| host.name_on_screen().starts_with("bramble-2\n"))
    });
    wait_for_owner(&lan, "bramble-2.local", renamed);
    wait_for_owner(&lan, "bramble.local", 1 - renamed);
    lan.wait("the other one to report no conflict", TIMEOUT, |lan| {
        lan.hosts[1 - renamed].name_on_screen() == "bramble\n"
    });
}

#[test]
fn new_bramble_avoids_an_mdns_name_that_another_computer_uses() {
    let Some(mut lan) = Lan::create() else { return };
    let computer = lan.resolver(Software::Avahi, "bramble");
    lan.add(1, CARD);
    lan.hosts[0].power_on_alone();
    let address = lan.wait("bramble-2.local to open", TIMEOUT, |_| {
        computer.visit("bramble-2.local")
    });
    assert_eq!(address, lan.hosts[0].address());
    assert!(!computer.log().contains("conflict"), "{}", computer.log());
}

#[test]
fn bramble_already_in_use_reports_an_mdns_name_conflict() {
    let Some(mut lan) = start_bramble(1) else { return };
    set_name(&lan, 0, "/api/v1/name", "Class 4b");
    lan.hosts[0].unplug();
    let computer = lan.resolver(Software::Avahi, "bramble");
    lan.hosts[0].power_on();
    let warning = "Another device, at 10.77.0.254, uses the name bramble.local";
    wait_for_warning(&lan, 0, warning);
    assert!(
        lan.hosts[0]
            .name_on_screen()
            .starts_with(&format!("bramble\n{warning}"))
    );

    set_name(&lan, 0, "/api/v1/local-name", "class-4b");
    lan.wait("the new name to open", TIMEOUT, |_| {
        computer.visit("class-4b.local")
    });
    assert_eq!(lan.hosts[0].name_on_screen(), "class-4b\n");
    assert!(!lan.hosts[0].log().contains("bramble-2"));
    assert!(!computer.log().contains("conflict"), "{}", computer.log());
}

#[test]
fn local_avahi_and_mdns_reflectors_cause_no_name_conflict() {
    let Some(mut lan) = Lan::create() else { return };
    lan.add(3, CARD);
    lan.use_private_switch();
    [0, 2].into_iter().for_each(|host| lan.add_wifi(host));
    // The third host is only a router between the two networks.
    let _reflector = lan.hosts[2].resolver(Software::AvahiReflector, "router");
    let _own = lan.hosts[0].resolver(Software::Avahi, "bramble");
    lan.hosts[0].power_on_alone();
    lan.wait("the name on both networks", FOUNDING_TIMEOUT, |lan| {
        lan.hosts[0]
            .log()
            .matches("publishing the bramble's name name=bramble.local")
            .count()
            >= 2
    });
    lan.hosts[1].power_on();
    lan.wait("the second Pi to join", FOUNDING_TIMEOUT, |lan| {
        !lan.hosts[1].name_on_screen().is_empty()
    });
    // Wait for a fixed time, because no event signals the absence of a name conflict. A node takes about four seconds
    // to confirm a conflict.
    thread::sleep(Duration::from_secs(12));
    for host in &lan.hosts[..2] {
        assert!(!host.log().contains("name is in use"), "{}", host.log());
        assert_eq!(host.name_on_screen(), "bramble\n");
    }
}

#[test]
fn node_list_and_qr_codes_prefer_lan_addresses_to_vpn_addresses() {
    let Some(mut lan) = Lan::create() else { return };
    lan.add(1, CARD);
    // A tun device has a carrier only while a program holds it open.
    lan.hosts[0].run(
        r#"ip link set eth0 down && ip link set eth0 name wlan0 up && ip tuntap add tailscale0 mode tun \
        && ip addr add 100.64.0.7/32 dev tailscale0 && ip link set tailscale0 up \
        && (python3 -c 'import fcntl, signal, struct; tun = open("/dev/net/tun", "r+b", 0); \
        fcntl.ioctl(tun, 0x400454CA, struct.pack("16sH", b"tailscale0", 0x1001)); signal.pause()' >/dev/null 2>&1 &)"#,
    );
    lan.wait("the VPN", TIMEOUT, |lan| {
        lan.hosts[0].run("ip link show tailscale0").contains("LOWER_UP")
    });
    lan.hosts[0].power_on_alone();
    // This wait also checks that the node list shows each host's LAN address.
    lan.wait_for_one_bramble(FOUNDING_TIMEOUT);
    let laptop = lan.resolver(Software::Avahi, "laptop");
    let url = "http://bramble.local:8080/ui/address.json";
    let response = lan.wait("the address", TIMEOUT, |_| {
        laptop.run("curl", &["--silent", "--noproxy", "*", url])
    });
    assert_eq!(response, format!(r#"{{"host":"{}"}}"#, lan.hosts[0].address()));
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
