//! Tests the files written by each version of Raspberry Pi Imager.

use super::*;
use crate::card::values::TEST_KEY;

/// A hashed Wi-Fi password, as Imager writes it.
const KEY: &str = "5f2a0e7d1a3d1ef16ab53d58a5c3c4ac0d9a9de26a1d0f1a0c5b6d7e8f901234";

fn read(files: &[(&str, &str)]) -> (Card, Vec<String>) {
    let mut card = Card::default();
    let mut complaints = Vec::new();
    for (name, text) in files {
        complaints.extend(fill(&mut card, name, &text.replace("@KEY@", KEY)));
    }
    (card, complaints)
}

fn school(country: Option<&str>) -> Card {
    Card {
        wifi: vec![Wifi::new(b"SchoolNet".to_vec(), Some(KEY.to_owned()), true).unwrap()],
        country: country.map(str::to_owned),
        time_zone: Some("Europe/Berlin".to_owned()),
        ssh_keys: vec![format!("{TEST_KEY} me@pc")],
        ..Card::default()
    }
}

#[test]
fn cloud_init_files_from_imager_1_8_are_parsed() {
    let user = include_str!("tests/1.8/user-data");
    let network = include_str!("tests/1.8/network-config");
    let read = read(&[("user-data", user), ("network-config", network)]);
    // Imager 1.8 puts the country on the kernel command line instead.
    assert_eq!(read, (school(None), Vec::new()));
}

#[test]
fn cloud_init_files_from_imager_2_0_are_parsed() {
    for (user, network) in [
        (
            include_str!("tests/2.0/user-data"),
            include_str!("tests/2.0/network-config"),
        ),
        (
            include_str!("tests/2.0.11/user-data"),
            include_str!("tests/2.0.11/network-config"),
        ),
    ] {
        let read = read(&[("user-data", user), ("network-config", network)]);
        assert_eq!(read, (school(Some("DE")), Vec::new()));
    }
}

#[test]
fn custom_toml_and_rpi_preseed_toml_are_parsed() {
    let custom = include_str!("tests/2.0/custom.toml");
    assert_eq!(read(&[("custom.toml", custom)]), (school(Some("DE")), Vec::new()));
    let preseed = custom
        .replace("config_version = 1", "config_version = \"1.0\"")
        .replace("ssid = \"SchoolNet\"", "ssid_hex = \"5363686f6f6c4e6574\"");
    assert_eq!(
        read(&[("rpi-preseed.toml", &preseed)]),
        (school(Some("DE")), Vec::new())
    );
}

#[test]
fn firstrun_scripts_are_parsed_with_and_without_imager_custom_calls() {
    let scripts = [
        include_str!("tests/1.8/firstrun.sh"),
        include_str!("tests/2.0/firstrun.sh"),
    ];
    for script in scripts {
        let without_helper: String = script
            .lines()
            .filter(|line| !line.contains("/imager_custom "))
            .map(|line| format!("{line}\n"))
            .collect();
        for script in [script, &without_helper] {
            assert_eq!(
                read(&[("firstrun.sh", script)]),
                (school(Some("DE")), Vec::new()),
                "{script}"
            );
        }
    }
}

#[test]
fn every_ssid_encoding_is_decoded() {
    let network = |name: &str| {
        let point = format!("        \"{name}\":\n          password: \"@KEY@\"\n");
        let text = format!("network:\n  wifis:\n    wlan0:\n      access-points:\n{point}");
        ("network-config", text)
    };
    let script = |name: &str| {
        let text = format!(
            "if [ -f /usr/lib/raspberrypi-sys-mods/imager_custom ] && false; then\nelse\n\
             cat >/etc/wpa_supplicant/wpa_supplicant.conf <<'WPAEOF1'\ncountry=DE\nnetwork={{\n\tssid={name}\n\
             \tkey_mgmt=WPA-PSK SAE\n\tpsk=@KEY@\n\tieee80211w=1\n}}\nWPAEOF1\nfi\nexit 0\n"
        );
        ("firstrun.sh", text)
    };
    let umlauts = "Büro ✓".as_bytes();
    for ((file, text), name) in [
        (network("Büro ✓"), umlauts),
        (network(r"B\xc3\xbcro \xe2\x9c\x93"), umlauts),
        (network(r#"\\x \"B\xfcro\""#), b"\\x \"B\xfcro\"".as_slice()),
        (script("\"Büro ✓\""), umlauts),
        (script("hex:42c3bc726f20e29c93"), umlauts),
        (script("hex:42fc726f"), b"B\xfcro"),
        (script("42fc726f"), b"B\xfcro"),
    ] {
        let (card, complaints) = read(&[(file, &text)]);
        assert_eq!(complaints, [""; 0], "{text}");
        assert_eq!(card.wifi[0].ssid, name, "{text}");
    }
}

#[test]
fn ssids_with_quotes_are_parsed_in_both_escape_styles() {
    for written in ["'Bob\\'s \"home\"'", "'Bob'\"'\"'s \"home\"'"] {
        let line = format!(
            "   /usr/lib/raspberrypi-sys-mods/imager_custom set_wlan {written} '@KEY@' 'DE'\nexit 0\n"
        );
        let (card, complaints) = read(&[("firstrun.sh", &line)]);
        assert_eq!(complaints, [""; 0], "{line}");
        assert_eq!(card.wifi[0].ssid, b"Bob's \"home\"", "{line}");
    }
}

#[test]
fn incomplete_network_in_a_truncated_script_is_ignored() {
    let script = include_str!("tests/1.8/firstrun.sh");
    let call = script.find("imager_custom set_wlan").unwrap();
    for end in [call + 30, call + 38, call + 42] {
        let (card, complaints) = read(&[("firstrun.sh", &script[..end])]);
        assert_eq!(card.wifi, [], "{}", &script[..end]);
        assert!(complaints[0].contains("the file is truncated"), "{complaints:?}");
    }
    let (_, complaints) = read(&[("firstrun.sh", "#!/bin/sh\nrm -rf /\n")]);
    assert!(complaints[0].contains("scripts are never run"), "{complaints:?}");
}

#[test]
fn networks_without_a_password_are_open() {
    let network = "network:\n  version: 2\n  wifis:\n    wlan0:\n      dhcp4: true\n      regulatory-domain: \"DE\"\n      access-points:\n        \"Open Café\":\n          password: \"\"\n        \"Guest\": {}\n      optional: true\n";
    let custom = "[wlan]\nssid = \"Open Café\"\npassword = \"\"\n";
    let script = "imager_custom set_wlan_country 'DE'\n/imager_custom set_wlan 'Open Café' '' 'DE'\nexit 0\n";
    for (name, text) in [
        ("network-config", network),
        ("custom.toml", custom),
        ("firstrun.sh", script),
    ] {
        let (card, complaints) = read(&[(name, text)]);
        assert_eq!(complaints, [""; 0], "{name}");
        let open = card.wifi.iter().find(|wifi| wifi.ssid == "Open Café".as_bytes());
        assert_eq!(open.unwrap().password, None, "{name}");
    }
}

#[test]
fn long_numeric_password_needs_no_quotes() {
    let network = "network:\n  wifis:\n    wlan0:\n      regulatory-domain: DE\n      access-points:\n        Home:\n          password: PASSWORD\n";
    let wifi = |password| {
        read(&[("network-config", &network.replace("PASSWORD", password))])
            .0
            .wifi
    };
    let unquoted = wifi("48273645091827364509");
    assert_eq!(unquoted.len(), 1);
    assert_eq!(unquoted, wifi("'48273645091827364509'"));
}

#[test]
fn truncated_network_config_is_not_read_as_an_open_network() {
    let whole = "network:\n  wifis:\n    wlan0:\n      access-points:\n        \"SchoolNet\":\n          password: \"otter paper\"\n";
    let ssid_end = whole.find("\"SchoolNet\":").unwrap() + "\"SchoolNet\":".len();
    for end in 0..whole.trim_end().len() {
        let (card, complaints) = read(&[("network-config", &whole[..end])]);
        assert_eq!(card.wifi, [], "{}", &whole[..end]);
        assert!(
            end < ssid_end || complaints.len() == 1,
            "{complaints:?}: {}",
            &whole[..end]
        );
    }
    assert_eq!(read(&[("network-config", whole)]).0.wifi.len(), 1);
}

#[test]
fn truncated_preseed_file_is_not_read_as_an_open_network() {
    for (name, rest, networks) in [
        ("rpi-preseed.toml", "", 0),
        ("custom.toml", "", 0),
        // Imager writes `hidden` after any password, so this file is complete.
        ("rpi-preseed.toml", "hidden = false\n", 1),
        ("rpi-preseed.toml", "key_mgmt = \"none\"\n", 1),
    ] {
        let (card, complaints) = read(&[(name, &format!("[wlan]\nssid = \"Home\"\n{rest}"))]);
        assert_eq!(
            (card.wifi.len(), complaints.len()),
            (networks, 1 - networks),
            "{name}: {rest}"
        );
        assert!(
            complaints
                .iter()
                .all(|complaint| complaint.contains("its password is missing"))
        );
    }
}

#[test]
fn unsupported_authentication_is_not_read_as_an_open_network() {
    let network = |auth: &str| {
        let auth: String = auth.lines().map(|line| format!("            {line}\n")).collect();
        format!("wifis:\n  wlan0:\n      access-points:\n        \"Home\":\n          auth:\n{auth}")
    };
    let psk = network("key-management: psk\npassword: \"long enough\"");
    let (card, complaints) = read(&[("network-config", &psk)]);
    assert_eq!(complaints, [""; 0]);
    assert_eq!(card.wifi[0].password.as_deref(), Some("long enough"));
    let sae = network("key-management: sae\npassword: \"long enough\"");
    assert_eq!(read(&[("network-config", &sae)]).0.wifi, card.wifi);
    let open = network("key-management: none");
    assert_eq!(read(&[("network-config", &open)]).0.wifi[0].password, None);
    for auth in [
        "key-management: eap\npassword: \"secret words\"",
        "key-management: sae",
        "key-management: psk",
        "method: ttls",
        "- secret words",
    ] {
        let (card, complaints) = read(&[("network-config", &network(auth))]);
        assert_eq!(
            (card.wifi.len(), complaints.len()),
            (0, 1),
            "{auth}: {complaints:?}"
        );
        assert!(complaints[0].contains("Wi-Fi Home: ") && !complaints[0].contains("secret"));
    }
    let preseed = "[wlan]\nssid = \"Home\"\nkey_mgmt = \"sae\"\npassword = \"secret words\"\n";
    assert_eq!(read(&[("rpi-preseed.toml", preseed)]).0.wifi.len(), 1);
    assert_eq!(
        read(&[("rpi-preseed.toml", &preseed.replace("sae", "wpa-eap"))])
            .0
            .wifi,
        []
    );
}

#[test]
fn an_invalid_value_does_not_affect_other_settings() {
    let user = format!(
        "#cloud-config\nuser: pi\nusers:\n  - default\n  - name: me\n    ssh_authorized_keys: {TEST_KEY} one\n  - name: you\n    ssh_authorized_keys:\n      - ssh-dss AAAA old\n      -\n      - no-port-forwarding {TEST_KEY} two\ntimezone: Europe/Paris\n"
    );
    let (card, complaints) = read(&[("user-data", &user)]);
    assert_eq!(
        (card.ssh_keys.len(), card.time_zone.as_deref()),
        (2, Some("Europe/Paris"))
    );
    assert_eq!(complaints.len(), 1, "{complaints:?}");
    assert!(
        complaints[0]
            .starts_with("user-data, written by Raspberry Pi Imager: ssh_keys: ssh-dss keys are too weak")
    );
    assert!(complaints[0].ends_with("flash the card again, or use bramble.toml"));

    let custom = format!(
        "[ssh]\nauthorized_keys = [\"\", 3, \"{TEST_KEY} me\"]\n[wlan]\nssid = \"A\"\npassword = \"short\"\ncountry = \"gb\"\n[locale]\ntimezone = \"Moon\\n\"\n"
    );
    let (card, complaints) = read(&[("custom.toml", &custom)]);
    assert_eq!((card.ssh_keys.len(), card.country.as_deref()), (1, Some("GB")));
    assert_eq!(complaints.len(), 3, "{complaints:?}");
}

#[test]
fn an_ssh_key_with_a_colon_in_its_comment_is_accepted() {
    let read_key = |written: &str| {
        let user = format!("#cloud-config\nssh_authorized_keys:\n- {written}\n-\n- {TEST_KEY} last\n");
        let (mut card, complaints) = read(&[("user-data", &user)]);
        assert_eq!(card.ssh_keys.pop(), Some(format!("{TEST_KEY} last")));
        (card.ssh_keys, complaints)
    };
    for comment in ["me@laptop: home", "me@laptop: 3", "me@laptop:"] {
        let key = format!("{TEST_KEY} {comment}");
        assert_eq!(read_key(&key), (vec![key], Vec::new()));
    }
    for invalid in ["[a, b]", "{ a: b, c: d }", "true"] {
        let (keys, complaints) = read_key(invalid);
        assert_eq!((keys.len(), complaints.len()), (0, 1), "{invalid}");
        assert!(
            complaints[0].contains("ssh_keys must be public keys"),
            "{complaints:?}"
        );
    }
}

#[test]
fn syntax_error_discards_only_the_affected_toml_table() {
    let (card, complaints) = read(&[(
        "custom.toml",
        "[locale]\ntimezone = \"Europe/Berlin\"\n[wlan]\nssid = \"Home\"\npassw",
    )]);
    assert_eq!(card.time_zone.as_deref(), Some("Europe/Berlin"));
    assert_eq!(card.wifi, [], "no network without its password");
    assert_eq!(
        complaints,
        [
            "custom.toml, written by Raspberry Pi Imager: line 5 cannot be read; flash the card again, or use bramble.toml"
        ]
    );
    let (card, complaints) = read(&[("network-config", "network:\n  wifis: {\"secret")]);
    assert_eq!((card, complaints.len()), (Card::default(), 1));
    assert!(!complaints[0].contains("secret"), "{complaints:?}");
}

#[test]
fn empty_files_are_valid() {
    let files = [
        ("user-data", "#cloud-config\n"),
        (
            "user-data",
            "#cloud-config\nusers:\ntimezone:\nssh_authorized_keys:\n",
        ),
        ("network-config", ""),
        ("custom.toml", ""),
    ];
    assert_eq!(read(&files), (Card::default(), Vec::new()));
}

#[test]
fn bramble_toml_takes_precedence_over_imager_files() {
    let mut card = Card {
        country: Some("DE".to_owned()),
        ..Card::default()
    };
    let complaints = fill(
        &mut card,
        "custom.toml",
        "[wlan]\nssid = \"a\"\nhidden = false\ncountry = \"GB\"\n",
    );
    assert_eq!(complaints, [""; 0]);
    assert_eq!(card.country.as_deref(), Some("DE"));
    assert_eq!(card.wifi.len(), 1);
}
