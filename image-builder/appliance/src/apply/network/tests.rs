//! Tests the configuration for managed networks, from `bramble.toml` to the files below `/run`.

use super::*;
use crate::{
    apply::{Applied, apply},
    card::TEST_CERTIFICATE,
};

fn apply_settings(serial: &str, settings: &str) -> Applied {
    let files = [
        ("bramble.toml", format!("[card]\n{settings}\n")),
        ("school.crt", TEST_CERTIFICATE.to_owned()),
    ];
    apply(&CardInput {
        files: files
            .map(|(name, text)| (name.to_owned(), text.into_bytes()))
            .into(),
        serial: serial.to_owned(),
        ..CardInput::default()
    })
}

fn assert_has(applied: &Applied, path: &str, parts: &[&str]) {
    let text = &applied.files[path].1;
    for part in parts {
        assert!(text.contains(part), "{path} lacks {part:?}:\n{text}");
    }
}

#[test]
fn shared_settings_file_gives_each_pi_its_own_address() {
    let settings = "gateway = \"10.0.0.1\"\n[card.addresses]\nABCD0001 = \"10.0.0.11/24\"\npi-0002 = \"10.0.0.12/24\"\n\
                    B8-27-EB-00-00-03 = \"10.0.0.13/24\"";
    for (serial, own) in [
        ("10000000abcd0001", Some("eth0 10.0.0.11/24")),
        ("10000000abcd0002", Some("eth0 10.0.0.12/24")),
        ("10000000abcd0004", None),
    ] {
        let applied = apply_settings(serial, settings);
        assert_eq!(applied.complaints, [""; 0]);
        let assigned = applied
            .assignments
            .iter()
            .map(|assignment| format!("{} {}", assignment.interface, assignment.address));
        let expected: Vec<&str> = ["b8:27:eb:00:00:03 10.0.0.13/24"]
            .into_iter()
            .chain(own)
            .collect();
        assert_eq!(assigned.collect::<Vec<_>>(), expected);
        assert_has(
            &applied,
            "run/systemd/network/20-fixed-0000.network",
            &["MACAddress=b8:27:eb:00:00:03\n"],
        );
    }
}

#[test]
fn fixed_address_config_enables_duplicate_detection_and_mdns() {
    let applied = apply_settings(
        "1",
        "address = \"10.0.0.11/24\"\ngateway = \"10.0.0.1\"\nwifi = { ssid = \"A\" }",
    );
    let parts = [
        "Name=wlan0\n",
        "DHCP=no\n",
        "Address=10.0.0.11/24\nDuplicateAddressDetection=ipv4\n",
        "Gateway=10.0.0.1\n",
        "DNS=10.0.0.1\n",
        "LinkLocalAddressing=yes\n",
        "MulticastDNS=resolve\n",
    ];
    assert_has(&applied, "run/systemd/network/20-fixed-0000.network", &parts);
}

#[test]
fn configured_ntp_and_dns_servers_also_apply_with_dhcp() {
    let applied = apply_settings(
        "1",
        "time_servers = [\"ntp.example.org\", \"fd00::1\"]\ndns_servers = \"10.0.0.2\"",
    );
    assert_has(
        &applied,
        "run/systemd/timesyncd.conf.d/60-card.conf",
        &["NTP=ntp.example.org fd00::1\n"],
    );
    assert_has(
        &applied,
        "run/systemd/network/80-bramble.network.d/50-card.conf",
        &["DNS=10.0.0.2\n", "UseDNS=no\n"],
    );
}

#[test]
fn each_mistake_is_reported_once_with_its_fix() {
    for (settings, fix) in [
        ("time_servers = \"a\\nNTP=b\"", "one host name or address"),
        (
            "address = \"10.0.0.5\"\ngateway = \"10.0.0.1\"",
            "with its prefix length",
        ),
        ("address = \"10.0.0.255/24\"", "is reserved"),
        ("address = \"127.0.0.2/8\"", "is reserved"),
        (
            "address = \"10.0.0.5/24\"\ngateway = \"10.0.1.1\"",
            "line 3: gateway: 10.0.1.1 is not another device",
        ),
        ("gateway = \"10.0.0.1\"", "only to a fixed address"),
        (
            "addresses = { b = \"10.0.0.5/24\", a = \"10.0.0.5/16\" }",
            "already assigned to b: give a another",
        ),
        ("addresses = [\"10.0.0.5/24\"]", "must have the form"),
        ("dns_servers = [\"dns.example.org\"]", "one IP address"),
        (
            "proxy = \"socks5://a:1\"\nproxy_exceptions = [\"b\"]",
            "must start with http://",
        ),
        ("proxy_exceptions = [\"b\"]", "without a proxy"),
        ("proxy_ca = \"other.crt\"", "other.crt is missing"),
    ] {
        let complaints = apply_settings("1", settings).complaints;
        assert!(
            complaints.len() == 1 && complaints[0].contains(fix),
            "{settings}: {complaints:?}"
        );
    }
}

#[test]
fn docker_and_the_node_use_the_proxy_and_its_ca_certificate() {
    for ca in [
        "\"School.CRT\"".to_owned(),
        format!("\"\"\"\n{TEST_CERTIFICATE}\"\"\""),
    ] {
        let applied = apply_settings(
            "1",
            &format!("proxy_ca = {ca}\nproxy = \"proxy:3128\"\nproxy_exceptions = [\".example.org\"]"),
        );
        assert_eq!(applied.complaints, [""; 0]);
        let docker = [
            "\"https-proxy\": \"http://proxy:3128\"",
            "localhost,local,",
            "10.0.0.0/8",
            ",example.org\"",
        ];
        assert_has(&applied, "run/bramble/daemon.json", &docker);
        let node = [
            "BRAMBLE_PROXY=http://proxy:3128\n",
            "EXCEPTIONS=example.org\n",
            "SSL_CERT_DIR=/run/bramble/authorities\n",
        ];
        assert_has(&applied, "run/bramble/environment", &node);
        assert_has(&applied, "run/bramble/authorities/proxy.crt", &[TEST_CERTIFICATE]);
    }
    let unit = include_str!("../../../files/usr/lib/systemd/system/docker.service.d/50-bramble.conf");
    assert!(unit.contains(AUTHORITIES));
}

#[test]
fn only_root_can_read_the_proxy_password() {
    for proxy in [
        "http://anna:hunter2@proxy:3128",
        "http://anna:hunter2@proxy",
        "ftp://anna:hunter2@proxy:1",
    ] {
        let applied = apply_settings("1", &format!("proxy = \"{proxy}\""));
        assert!(!applied.complaints.concat().contains("hunter2"));
        for (path, (mode, text)) in &applied.files {
            assert!(*mode == 0o600 || !text.contains("hunter2"), "{path}");
        }
    }
}

#[test]
fn addresses_derived_from_serial_numbers_are_valid_and_unique() {
    let serials: Vec<String> = (0..20)
        .map(|number| format!("10000000abcd{number:04x}"))
        .collect();
    let mut seen = std::collections::BTreeSet::new();
    for serial in &serials {
        for address in [link_local(serial, false), link_local(serial, true)] {
            assert!(address.is_link_local() && (1..255).contains(&address.octets()[2]));
            assert!(seen.insert(address.to_string()), "{address}");
        }
        let mac = wifi_mac(serial);
        assert!(is_mac(&mac) && mac.starts_with("02:") && seen.insert(mac));
    }
    let line = format!("IPv4LLStartAddress={}\n", link_local("1", false));
    assert_has(
        &apply_settings("1", ""),
        "run/systemd/network/80-bramble.network.d/50-card.conf",
        &[&line],
    );
}
