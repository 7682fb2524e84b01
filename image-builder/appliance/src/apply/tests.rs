//! Tests the configuration that results from a card's files.

use super::*;
use crate::card::values::TEST_KEY;

fn card(files: &[(&str, &[u8])]) -> Applied {
    apply(&CardInput {
        files: files
            .iter()
            .map(|(name, bytes)| ((*name).to_owned(), bytes.to_vec()))
            .collect(),
        serial: "10000000abcd7F2A".to_owned(),
        time_zones: ["Europe/London", "Europe/Berlin", "Etc/UTC"]
            .map(str::to_owned)
            .into(),
        ..CardInput::default()
    })
}

fn content<'a>(applied: &'a Applied, path: &str) -> &'a str {
    &applied.files.get(path).unwrap_or_else(|| panic!("no {path}")).1
}

#[test]
fn an_empty_card_gets_default_names_and_no_wifi_or_ssh() {
    let applied = card(&[]);
    assert_eq!(applied.complaints, [""; 0]);
    assert_eq!(applied.portal, "bramble");
    assert_eq!(content(&applied, "run/bramble/hostname"), "pi-7f2a\n");
    assert!(!applied.files.contains_key("run/bramble/authorized_keys"));
    assert!(!applied.files.contains_key("run/bramble/wpa_supplicant.conf"));
    assert!(content(&applied, "run/bramble/daemon.json").contains("\"10.203.0.1/24\""));
}

#[test]
fn access_point_setting_configures_wifi_dhcp_and_hosts() {
    let applied = card(&[(
        "bramble.toml",
        b"bramble = \"class-4b\"\n[card]\naccess_point = { ssid = \"Class 4b\", password = \"otter paper\" }\n",
    )]);
    assert_eq!(applied.complaints, [""; 0]);
    let wifi = content(&applied, "run/bramble/wpa_supplicant.conf");
    assert!(
        wifi.contains("ssid=436c617373203462\n") && wifi.contains("mode=2\n"),
        "{wifi}"
    );
    assert!(content(&applied, "run/systemd/network/10-access-point.network").contains("DHCPServer=yes"));
    assert!(
        applied
            .hosts("class-4b-2")
            .contains("10.86.0.1 class-4b-2.local class-4b-2\n")
    );
    assert!(content(&applied, "run/bramble/hosts").contains("10.86.0.1 class-4b.local class-4b\n"));
}

#[test]
fn a_hidden_access_point_does_not_broadcast_its_ssid() {
    let applied = card(&[(
        "bramble.toml",
        b"[card]\naccess_point = { ssid = \"A\", password = \"long enough\", hidden = true }\n",
    )]);
    let wifi = content(&applied, "run/bramble/wpa_supplicant.conf");
    assert!(wifi.contains("mode=2\n") && wifi.contains("ignore_broadcast_ssid=1\n"));
    assert!(!wifi.contains("scan_ssid"), "{wifi}");
}

#[test]
fn only_the_first_16_wifi_networks_are_used() {
    let many = "{ ssid = \"a\", password = \"long enough\" }, ".repeat(800);
    let applied = card(&[("bramble.toml", format!("[card]\nwifi = [{many}]\n").as_bytes())]);
    assert_eq!(
        applied.complaints,
        ["wifi: 800 networks are listed, but only the first 16 are used: remove some"]
    );
    let wifi = content(&applied, "run/bramble/wpa_supplicant.conf");
    assert_eq!(wifi.matches("key_mgmt=WPA-PSK\n").count(), 16);
}

#[test]
fn containers_cannot_use_the_access_point_address_range() {
    let applied = card(&[(
        "bramble.toml",
        b"[card]\naccess_point = { ssid = \"a\", password = \"long enough\" }\ncontainer_addresses = \"10.86.0.0/16\"\n",
    )]);
    assert_eq!(applied.complaints.len(), 1);
    assert!(applied.complaints[0].contains("choose another block"));
    assert!(content(&applied, "run/bramble/daemon.json").contains("\"10.203.0.1/24\""));
}

#[test]
fn an_unknown_time_zone_is_reported_and_falls_back_to_utc() {
    let zone = |text: &str| {
        let applied = card(&[(
            "bramble.toml",
            format!("[card]\ntime_zone = \"{text}\"\n").as_bytes(),
        )]);
        (applied.links["run/bramble/localtime"].clone(), applied.complaints)
    };
    assert_eq!(
        zone("europe/berlin"),
        ("/usr/share/zoneinfo/Europe/Berlin".to_owned(), Vec::new())
    );
    let (link, complaints) = zone("Europe/Lundun");
    assert_eq!(link, "/usr/share/zoneinfo/Etc/UTC");
    assert!(complaints[0].contains("\"Europe/Lundun\"") && complaints[0].contains("such as Europe/London"));
}

#[test]
fn utf16_latin1_and_curly_quotes_are_accepted() {
    let utf16: Vec<u8> = [0xff, 0xfe]
        .into_iter()
        .chain(
            "bramble = \"garden\"\r\n"
                .encode_utf16()
                .flat_map(u16::to_le_bytes),
        )
        .collect();
    assert_eq!(card(&[("bramble.toml", &utf16)]).portal, "garden");
    let curly = card(&[("bramble.toml.txt", "bramble = ‘garden’\n".as_bytes())]);
    assert_eq!(curly.portal, "garden");
    assert_eq!(curly.complaints.len(), 2, "{:?}", curly.complaints);
    let latin = card(&[("custom.toml", b"[wlan]\nssid = \"K\xe4se\"\nhidden = false\n")]);
    assert!(content(&latin, "run/bramble/wpa_supplicant.conf").contains("ssid=4bc3a47365\n"));
    assert!(latin.complaints[0].starts_with("custom.toml: the file is not encoded as UTF-8"));
}

#[test]
fn an_ignored_second_settings_file_is_reported() {
    let both = card(&[
        ("bramble.toml", b"bramble = \"garden\"\n"),
        ("bramble.toml.txt", b"bramble = \"attic\"\n"),
    ]);
    assert_eq!(both.portal, "garden");
    assert_eq!(
        both.complaints,
        [
            "bramble.toml.txt is ignored because bramble.toml is used instead: move your settings there and remove the other file"
        ]
    );
    // The second file is also reported if `bramble.toml` is empty or too large.
    let long = "#".repeat(MAX_FILE_BYTES + 1);
    for first in ["", &long] {
        let both = card(&[("bramble.toml", first.as_bytes()), ("bramble.toml.txt", b"")]);
        let reported = both
            .complaints
            .iter()
            .filter(|complaint| complaint.contains("is ignored because"));
        assert_eq!(reported.count(), 1, "{:?}", both.complaints);
    }
}

#[test]
fn the_temporary_file_is_used_only_if_bramble_toml_is_missing() {
    let new: (&str, &[u8]) = ("bramble.toml.new", b"bramble = \"garden\"\n");
    let old: (&str, &[u8]) = ("bramble.toml", b"bramble = \"attic\"\n");
    let misnamed: (&str, &[u8]) = ("bramble.toml.txt", b"bramble = \"attic\"\n");
    assert_eq!(card(&[new]).portal, "garden");
    assert_eq!(card(&[new, misnamed]).portal, "garden");
    assert_eq!(card(&[new, old]).portal, "attic");
    assert_eq!(card(&[("bramble.toml.new", b""), misnamed]).portal, "attic");
}

#[test]
fn an_unreadable_file_is_reported() {
    for name in ["bramble.toml", "custom.toml", "firstrun.sh"] {
        let applied = apply(&CardInput {
            unreadable: [(name.to_owned(), "Input/output error".to_owned())].into(),
            ..CardInput::default()
        });
        let expected =
            format!("{name} cannot be read (Input/output error), so its settings are ignored: copy the file");
        assert_eq!(applied.complaints.len(), 1);
        assert!(
            applied.complaints[0].starts_with(&expected),
            "{:?}",
            applied.complaints
        );
    }
}

#[test]
fn editor_backup_files_are_not_read() {
    for name in [
        "bramble.toml",
        "bramble.toml.txt",
        "bramble.toml.new",
        "user-data",
    ] {
        assert!(is_input_file(name), "{name}");
    }
    for name in ["bramble.toml.bak", "bramble.toml~", "bramble"] {
        assert!(!is_input_file(name), "{name}");
    }
}

#[test]
fn bramble_toml_is_merged_with_imager_files() {
    let files = [
        ("bramble.toml", "bramble = \"garden\"\n[card]\ncountry = \"GB\"\n"),
        (
            "network-config",
            include_str!("../imager/tests/2.0/network-config"),
        ),
        ("user-data", include_str!("../imager/tests/2.0/user-data")),
    ];
    let parsed = read(&CardInput {
        files: files
            .map(|(name, text)| {
                (
                    name.to_owned(),
                    text.replace("@KEY@", "correct horse").into_bytes(),
                )
            })
            .into(),
        ..CardInput::default()
    });
    assert_eq!(parsed.node.bramble.as_deref(), Some("garden"));
    assert_eq!(parsed.node_text.trim_end(), "bramble = \"garden\"");
    assert_eq!(parsed.card.country.as_deref(), Some("GB"));
    assert!(!parsed.card.wifi.is_empty() && !parsed.card.ssh_keys.is_empty());
}

#[test]
fn an_oversized_file_is_reported_and_ignored() {
    for name in ["bramble.toml", "custom.toml"] {
        let long = |bytes: usize| {
            format!(
                "# {}\nportal = \"long\"\n[wlan]\nssid = \"long\"\nhidden = false\n",
                "x".repeat(bytes)
            )
        };
        let applied = card(&[(name, long(MAX_FILE_BYTES).as_bytes())]);
        assert_eq!(applied.portal, "bramble");
        assert!(!applied.files.contains_key("run/bramble/wpa_supplicant.conf"));
        assert_eq!(
            applied.complaints,
            [format!(
                "{name} is larger than 64 KiB and is ignored: remove everything except the settings"
            )]
        );
        let used = card(&[(name, long(MAX_FILE_BYTES - 100).as_bytes())]);
        assert!(used.portal == "long" || used.files.contains_key("run/bramble/wpa_supplicant.conf"));
    }
}

#[test]
fn a_long_problem_list_is_truncated_with_a_count() {
    let text: String = (0..100).map(|number| format!("word{number} = 1\n")).collect();
    let applied = card(&[("bramble.toml", text.as_bytes())]);
    assert_eq!(applied.complaints.len(), 9);
    assert!(applied.complaints[0].contains("line 1"));
    assert_eq!(
        applied.complaints[8],
        "and 92 more, which will be shown once these are fixed"
    );
}

/// Returns a deterministic pseudo-random number generator.
fn seeded_rng() -> impl FnMut() -> usize {
    let mut seed = 1_u32;
    move || {
        seed = seed.wrapping_mul(1_664_525).wrapping_add(1_013_904_223);
        (seed >> 8) as usize
    }
}

/// Returns a valid sample of each settings file. The Wi-Fi keys are already hashed, because deriving them is slow.
fn sample_files() -> Vec<(&'static str, String)> {
    let key = "5f2a0e7d1a3d1ef16ab53d58a5c3c4ac0d9a9de26a1d0f1a0c5b6d7e8f901234";
    let bramble = format!(
        "bramble = \"x\"\n[card]\nwifi = [{{ ssid = \"a\", password = \"@KEY@\" }}]\nssh_keys = [\"{TEST_KEY}\"]\n"
    );
    [
        ("bramble.toml", bramble.as_str()),
        ("bramble.toml.txt", &bramble),
        (
            "rpi-preseed.toml",
            include_str!("../imager/tests/2.0/custom.toml"),
        ),
        ("custom.toml", include_str!("../imager/tests/2.0/custom.toml")),
        ("user-data", include_str!("../imager/tests/2.0/user-data")),
        (
            "network-config",
            include_str!("../imager/tests/2.0/network-config"),
        ),
        ("firstrun.sh", include_str!("../imager/tests/1.8/firstrun.sh")),
    ]
    .map(|(name, text)| (name, text.replace("@KEY@", key)))
    .into()
}

#[test]
fn corrupt_files_still_produce_a_configuration() {
    let mut next = seeded_rng();
    for (name, text) in sample_files() {
        for _ in 0..400 {
            let mut bytes = text.clone().into_bytes();
            for _ in 0..3 {
                let at = next() % bytes.len();
                bytes[at] = next().to_le_bytes()[0];
            }
            bytes.truncate(next() % (text.len() + 1));
            let applied = card(&[(name, &bytes)]);
            assert!(applied.files.contains_key("run/bramble/daemon.json"));
            assert!(applied.complaints.len() <= 9);
        }
    }
}

#[test]
fn random_bytes_in_any_settings_file_are_reported() {
    let mut next = seeded_rng();
    for (name, _) in sample_files() {
        for length in [1, 30, 700, 4096] {
            // Use only non-ASCII bytes, because a `#` or whitespace could produce a valid empty file.
            let bytes: Vec<u8> = (0..length).map(|_| 128 | next().to_le_bytes()[0]).collect();
            let applied = card(&[(name, &bytes)]);
            let is_reported = applied
                .complaints
                .iter()
                .any(|complaint| complaint.contains(name.trim_end_matches(".txt")));
            assert!(is_reported, "{name}: {length}");
            assert!(applied.files.contains_key("run/bramble/daemon.json"));
        }
    }
}

#[test]
fn error_messages_never_contain_secrets() {
    let mut next = seeded_rng();
    let text = "join_key = \"SECRET\"\nfirst_visit_code = \"SECRET\"\n[card]\nwifi = [{ ssid = \"a\", password = \"SECRET\" }]\nssh_keys = [\"SECRET\"]\naccess_point = { ssid = \"b\", password = \"SECRET\" }\n";
    let preseed = "[wlan]\nssid = \"a\"\npassword = \"SECRET\"\n[ssh]\nauthorized_keys = [\"SECRET\"]\n";
    let cloud = "wifis:\n  wlan0:\n    access-points:\n      \"a\":\n        password: \"SECRET\"\nssh_authorized_keys: [\"SECRET\"]\n";
    let script = "/imager_custom set_wlan 'a' 'SECRET' 'DE'\n/imager_custom enable_ssh -k 'SECRET'\n";
    for (name, text) in [
        ("bramble.toml", text),
        ("custom.toml", preseed),
        ("network-config", cloud),
        ("user-data", cloud),
        ("firstrun.sh", script),
    ] {
        for secret in ["hunter2", "hunter2 ü", "hunter2\\n", "hunter2\" '"] {
            let text = text.replace("SECRET", secret);
            for _ in 0..50 {
                let mut bytes = text.clone().into_bytes();
                let cut = next() % (bytes.len() + 1);
                bytes.truncate(cut.max(bytes.len() / 2));
                let applied = card(&[(name, &bytes)]);
                let messages = applied.complaints.join("\n");
                assert!(!messages.contains("hunter"), "{name}: {messages}");
            }
        }
    }
}

#[test]
fn a_password_cannot_add_lines_to_the_wifi_settings() {
    let applied = card(&[(
        "bramble.toml",
        b"[card]\nwifi = [{ ssid = \"a\", password = \"12345678\\nmode=2\" }]\n",
    )]);
    assert!(!applied.files.contains_key("run/bramble/wpa_supplicant.conf"));
    assert_eq!(applied.complaints.len(), 1);
}

#[test]
fn card_settings_reach_the_system_files() {
    const WIFI: &str = "run/bramble/wpa_supplicant.conf";
    let enterprise = |field: &str| {
        format!(
            "[card]\nwifi = {{ ssid = 'A', identity = 'pi', password = 'secret', ca = 'system', server_name = 'a.example', {field} }}"
        )
    };
    let keys = format!("[card]\nssh_keys = ['{TEST_KEY}']");
    for (settings, path, expected) in [
        ("node_name = 'window'", "run/bramble/hostname", "window\n"),
        (
            "bramble = 'a'\nportal = 'b'\n[card]\naccess_point = { ssid = 'A', password = 'long enough' }",
            "run/bramble/hosts",
            "10.86.0.1 b.local b\n",
        ),
        (
            "[card]\nwifi = { ssid = 'A' }",
            WIFI,
            "ssid=41\n  key_mgmt=NONE\n",
        ),
        (
            "[card]\nwifi = { ssid = 'A', hidden = true }",
            WIFI,
            "scan_ssid=1\n",
        ),
        (
            "[card]\nwifi = { ssid = 'A' }\ncountry = 'DE'",
            WIFI,
            "country=DE\n",
        ),
        (
            &enterprise("anonymous_identity = 'B'"),
            WIFI,
            "anonymous_identity=42\n",
        ),
        (&enterprise("method = 'peap'"), WIFI, "eap=PEAP\n"),
        (&enterprise("method = 'ttls'"), WIFI, "eap=TTLS\n"),
        (&enterprise("method = 'ttls-pap'"), WIFI, "auth=PAP "),
        (&keys, "run/bramble/authorized_keys", TEST_KEY),
        (
            "[card]\ncontainer_addresses = '10.99.0.0/16'",
            "run/bramble/daemon.json",
            "\"10.99.0.1/24\"",
        ),
    ] {
        let applied = card(&[("bramble.toml", settings.as_bytes())]);
        assert_eq!(applied.complaints, [""; 0], "{settings}");
        let text = content(&applied, path);
        assert!(text.contains(expected), "{settings}: {text}");
    }
}
