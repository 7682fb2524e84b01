//! Tests the keys that limit who can reach a service, and what it can reach.

use super::*;
use crate::{Reading, Surroundings, read_for_bramble};

fn on_lan(compose: &str) -> Reading {
    let subnets = ["192.168.1.0/24", "2001:db8::/64"].map(|subnet| subnet.parse().unwrap());
    let surroundings = Surroundings {
        subnets: subnets.into(),
        ..Surroundings::default()
    };
    read_for_bramble(Some("shop"), &project(compose, &[]), surroundings)
}

#[test]
fn port_is_published_only_for_an_address_on_the_lan() {
    for (address, is_published) in [
        ("0.0.0.0", true),
        ("::", true),
        ("192.168.1.77", true),
        ("::ffff:192.168.1.77", true),
        ("2001:db8::5", true),
        ("192.168.2.77", false),
        ("172.17.0.1", false),
        ("100.101.102.103", false),
        ("fd7a:115c:a1e0::1", false),
    ] {
        let short = if address.contains(':') {
            format!("[{address}]")
        } else {
            address.to_owned()
        };
        for compose in [
            web(&format!("ports: ['{short}:8000:80']")),
            web(&format!(
                "ports: [{{host_ip: '{address}', published: 8000, target: 80}}]"
            )),
            web("ports: ['8000:80']")
                + &format!(
                    "networks: {{default: {{driver_opts: {{com.docker.network.bridge.host_binding_ipv4: '{address}'}}}}}}"
                ),
        ] {
            let reading = on_lan(&compose);
            let counts = [reading.loopback_ports.len(), reading.notes.len()];
            assert_eq!(counts, [usize::from(!is_published); 2], "{compose}");
            assert_eq!(
                reading.model.unwrap().services["web"].ports.len(),
                usize::from(is_published),
                "{compose}"
            );
        }
    }
}

#[test]
fn offline_check_explains_the_rule_for_addresses() {
    let check = read(None, &project(&web("ports: ['10.8.0.1:8000:80']"), &[])).check;
    assert!(check.accepted && check.findings[0].reason.text.contains("Ethernet or Wi-Fi"));
}

#[test]
fn service_is_internal_only_if_all_its_networks_are() {
    for (setting, networks, expected) in [
        ("networks: [back]", "{back: {internal: true}}", true),
        (
            "networks: {back: {aliases: [db]}}",
            "{back: {internal: 'True'}}",
            true,
        ),
        ("networks: {back: }", "{back: {internal: ture}}", true),
        ("", "{default: {internal: true}}", true),
        ("networks: [back]", "{back: {internal: false}}", false),
        ("networks: [back, default]", "{back: {internal: true}}", false),
        (
            "networks: [back, front]",
            "{back: {internal: true}, front: }",
            false,
        ),
        ("", "{back: {internal: true}}", false),
        ("network_mode: bridge", "{default: {internal: true}}", false),
    ] {
        let compose = web(setting) + &format!("networks: {networks}");
        assert_eq!(
            model(&project(&compose, &[])).services["web"].is_internal,
            expected,
            "{compose}"
        );
    }
}
