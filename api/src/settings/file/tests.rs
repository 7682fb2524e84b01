//! Tests valid and invalid settings.

use super::*;

const EXAMPLE: &str = include_str!("../../../../docs/reference/bramble.toml");

fn problem_messages(text: &str) -> Vec<String> {
    read(text).1.iter().map(ToString::to_string).collect()
}

#[test]
fn example_file_documents_every_setting() {
    assert_eq!(read(EXAMPLE), (Settings::default(), Vec::new()));
    let uncommented: String = EXAMPLE
        .lines()
        .map(|line| line.strip_prefix("#: ").unwrap_or(line).to_owned() + "\n")
        .collect();
    let (settings, problems) = read(&uncommented);
    assert_eq!(problems, []);
    for key in KEYS {
        assert!(
            uncommented.contains(&format!("\n{key} = ")),
            "{key} is not in docs/reference/bramble.toml"
        );
    }
    assert_eq!(settings.bramble.as_deref(), Some("class-4b"));
    assert_eq!(settings.engine, Some(EngineKind::Docker));
    assert_eq!(settings.peers.len(), 2);
}

/// Invalid values for every key, and fragments that the error must contain.
const INVALID_VALUES: [(&str, &str, &[&str]); 38] = [
    ("https_port", "\"443\"", &["without quotes", "0 disables HTTPS"]),
    ("https_port", "70000", &["up to 65535"]),
    ("bramble", "3", &["must be in quotes: bramble = "]),
    (
        "bramble",
        "\"Class 4 B\"",
        &["Class 4 B", "letters, digits and hyphens"],
    ),
    ("bramble", "\"\"", &["is empty: enter a value or remove the line"]),
    ("portal", "true", &["must be in quotes"]),
    (
        "portal",
        "\"class_4b\"",
        &["class_4b", "letters, digits and hyphens"],
    ),
    ("join_key", "12345678901234567", &["must be in quotes"]),
    (
        "join_key",
        "\"otter violet\"",
        &["has 12 characters", "at least 16", "five random words"],
    ),
    ("join_key", "LONG", &["has 300 characters", "the limit is 256"]),
    (
        "join-key",
        "\"otter paper violet engine\"",
        &["did you mean `join_key`"],
    ),
    ("node_name", "[\"window\"]", &["must be in quotes"]),
    (
        "node_name",
        "\"-window\"",
        &["-window", "letters, digits and hyphens"],
    ),
    (
        "node_name",
        "\"bramble\"",
        &["is already the name of the bramble", "choose another"],
    ),
    (
        "node_name",
        "\"localhost\"",
        &["is reserved: choose another name"],
    ),
    ("nodename", "\"window\"", &["did you mean `node_name`"]),
    ("first_visit_code", "12345678", &["must be in quotes"]),
    ("first_visit_code", "\"1234567\"", &["at least 8 characters"]),
    ("admin_password_hash", "3", &["must be in quotes"]),
    (
        "admin_password_hash",
        "\"correct horse\"",
        &["is not a hash created by bramble-image", "on your first visit"],
    ),
    ("admin_password", "12345678", &["must be in quotes"]),
    ("admin_password", "\"1234567\"", &["at least 8 characters"]),
    ("interfaces", "3", &["must be a list: interfaces = ["]),
    (
        "interfaces",
        "[\"wlan0\", 3]",
        &["each item must be in quotes: interfaces = [\"…\""],
    ),
    ("interface", "[\"wlan0\"]", &["did you mean `interfaces`"]),
    ("peers", "{}", &["must be a list: peers = ["]),
    (
        "peers",
        "[\"10.0.0.9\", \"not a place\"]",
        &["`not a place`", "192.168.1.20 or pi-4b-7f2a.local"],
    ),
    (
        "peers",
        "[\"300.1.1.1\"]",
        &["`300.1.1.1` is not a valid address"],
    ),
    (
        "peers",
        "[\"10.0.0.9\", 7]",
        &["each item must be in quotes: peers = ["],
    ),
    ("peers", "[\"pi:70000\"]", &["invalid port `70000`"]),
    ("engine", "1", &["must be in quotes"]),
    ("engine", "\"podman\"", &["podman", "\"docker\" or \"process\""]),
    ("docker", "false", &["must be in quotes"]),
    ("docker", "\" \"", &["is empty"]),
    ("light", "3", &["must be a list: light = ["]),
    ("lights", "[\"led:ACT\"]", &["did you mean `light`"]),
    ("lihgt", "[\"led:ACT\"]", &["did you mean `light`"]),
    (
        "colour",
        "\"red\"",
        &["is ignored; valid keys are bramble, portal"],
    ),
];

#[test]
fn each_invalid_value_is_reported_and_other_settings_apply() {
    for key in KEYS {
        assert!(
            INVALID_VALUES.iter().any(|(entry, ..)| *entry == key),
            "{key} has no test case"
        );
    }
    for (key, value, fragments) in INVALID_VALUES {
        let value = value.replace("LONG", &format!("\"{}\"", "x".repeat(300)));
        // Surround the invalid line with valid settings for other keys.
        let is_tested_key =
            |other: &str| other == key || other.replace('_', "") == key.replace(['_', '-'], "");
        let name = if key == "node_name" {
            "\"bramble\""
        } else {
            "\"garden\""
        };
        let valid = [
            ("bramble", name),
            ("node_name", "\"desk\""),
            ("engine", "\"process\""),
            ("peers", "[\"10.0.0.1\"]"),
        ];
        let lines = |entry: &[(&str, &str)]| -> String {
            let others = entry.iter().filter(|(other, _)| !is_tested_key(other));
            others.map(|(key, value)| format!("{key} = {value}\n")).collect()
        };
        let (before, after) = (lines(&valid[..2]), lines(&valid[2..]));
        let line = 2 + before.lines().count();
        let text = format!("# A card.\n{before}{key} = {value}\n{after}");
        let (settings, problems) = read(&text);
        assert_eq!(problems.len(), 1, "{text}: {problems:?}");
        assert_eq!(problems[0].line, line, "{text}: {problems:?}");
        for fragment in fragments {
            assert!(problems[0].message.contains(fragment), "{fragment}: {problems:?}");
        }
        assert_eq!(settings.bramble.is_some(), !is_tested_key("bramble"), "{text}");
        assert_eq!(
            settings.node_name.is_some(),
            !is_tested_key("node_name"),
            "{text}"
        );
        assert_eq!(settings.engine.is_some(), !is_tested_key("engine"), "{text}");
        // If one list item is invalid, the valid items still take effect.
        assert_eq!(
            settings.peers.len(),
            usize::from(!is_tested_key("peers") || value.contains("10.0.0.9")),
            "{text}"
        );
        assert_eq!(
            settings.interfaces.len(),
            usize::from(value.contains("wlan0") && key == "interfaces")
        );
    }
}

#[test]
fn interfaces_setting_records_its_line_number() {
    let (settings, _) = read("# A card.\nlight = [\n  \"blinkt\",\n  \"gpio:99\"]\ninterfaces = \"eht0\"\n");
    let lines = |items: &[LocatedString]| items.iter().map(|item| item.line).collect::<Vec<_>>();
    assert_eq!(lines(&settings.interfaces), [5]);
}

#[test]
fn empty_file_is_valid() {
    assert_eq!(read(""), (Settings::default(), Vec::new()));
}

#[test]
fn each_problem_is_reported_with_a_line_number_and_a_fix() {
    let text = "bramble = \"Class-4B\"\njoin-key = \"five random words are good\"\nengine = \"podman\"\n\nnode_name = \"no spaces please\"\npeers = [\"192.168.1.20\", \"not an address\"]\nlight = 3\n";
    let (settings, _) = read(text);
    assert_eq!(settings.bramble.as_deref(), Some("class-4b"));
    assert_eq!(
        settings.peers,
        [Peer {
            host: "192.168.1.20".to_owned(),
            port: 7443
        }]
    );
    assert_eq!(
        problem_messages(text),
        [
            "bramble.toml, line 2: unknown key `join-key`; did you mean `join_key`?",
            "bramble.toml, line 3: engine = \"podman\" is not supported: use \"docker\" or \"process\"",
            "bramble.toml, line 5: node_name = \"no spaces please\" is not a valid host name: use up to 63 letters, digits and hyphens",
            "bramble.toml, line 6: peers: `not an address` is not a valid address: use one such as 192.168.1.20 or pi-4b-7f2a.local",
            "bramble.toml, line 7: light must be a list: light = [\"…\", \"…\"]",
        ]
    );
}

#[test]
fn invalid_toml_line_does_not_affect_other_settings() {
    for broken in [
        "join_key = five words without quotes",
        "this is no setting",
        "engine = \"docker",
    ] {
        let text = format!("bramble = \"garden\"\n{broken}\n");
        let (settings, problems) = read(&text);
        assert_eq!(settings.bramble.as_deref(), Some("garden"), "{broken}");
        assert!(
            !problems.is_empty() && problems[0].line >= 2,
            "{broken}: {problems:?}"
        );
    }
}

#[test]
fn duplicate_key_is_reported_and_the_first_value_wins() {
    let text = "bramble = \"class-4b\"\nportal = \"a\"\nbramble = \"class-5\"\n";
    assert_eq!(read(text).0.bramble.as_deref(), Some("class-4b"));
    assert_eq!(
        problem_messages(text),
        ["bramble.toml, line 3: `bramble` is set twice; the value on line 1 is used: remove one of them"]
    );
}

#[test]
fn syntax_error_affects_only_one_setting() {
    for broken in [
        "light = [\"onboard\", \"blinkt\"",
        "light = [\"onboard\", \"blinkt\",",
        "light = [\"onboard\", \"blinkt",
        "light = { kind = \"blinkt\"",
        "docker = \"\"\"unix",
        "docker = \"C:\\docker\"",
        "[node",
        "maple123",
    ] {
        let text = format!(
            "portal = \"lab\"\n{broken}\n\n# The name.\nbramble = \"garden\"\nadmin_password = \"maple123\"\nnode_name = \"desk\"\n"
        );
        let (settings, problems) = read(&text);
        let values = [
            settings.portal,
            settings.bramble,
            settings.admin_password,
            settings.node_name,
        ];
        assert_eq!(
            values.map(Option::unwrap_or_default),
            ["lab", "garden", "maple123", "desk"],
            "{broken}"
        );
        assert!(!problems.is_empty(), "{broken}");
        assert!(
            !format!("{problems:?}").contains("maple123"),
            "{broken}: {problems:?}"
        );
        if !broken.contains("\"\"\"") {
            assert!(
                problems.iter().all(|problem| problem.line == 2),
                "{broken}: {problems:?}"
            );
        }
    }
}

#[test]
fn stray_backslash_is_reported() {
    for value in [
        r#""my\secret""#,
        r#""C:\users\me""#,
        r#""my secret\""#,
        r#"["my secret\" ]"#,
    ] {
        let problems = problem_messages(&format!("admin_password = {value}\n"));
        assert!(problems[0].contains("stray backslash"), "{value}: {problems:?}");
    }
}

#[test]
fn multi_line_values_and_escapes_are_parsed_correctly() {
    let text = "join_key = '''\nfive random words\nportal = x\n[are]\ngood'''\nadmin_password = \"tab\\there\"\n\
                peers = [\n  \"10.0.0.1\", # bramble = \"x\"\n  \"[fe80::1]\",\n]\n\"bramble\" = 'garden'\n";
    let (settings, problems) = read(text);
    assert_eq!(problems, []);
    assert_eq!(
        settings.join_key.unwrap(),
        "five random words\nportal = x\n[are]\ngood"
    );
    assert_eq!(settings.admin_password.unwrap(), "tab\there");
    assert_eq!((settings.peers.len(), settings.portal), (2, None));
    assert_eq!(settings.bramble.unwrap(), "garden");
}

#[test]
fn multi_line_string_may_end_with_base64_padding() {
    let (settings, problems) =
        read("join_key = \"\"\"\nb3R0ZXIgcGFwZXIgdmlvbGV0IQ==\n\"\"\"\nportal = \"lab\"\n");
    assert_eq!(problems, []);
    assert_eq!(settings.join_key.unwrap(), "b3R0ZXIgcGFwZXIgdmlvbGV0IQ==");
}

#[test]
fn invalid_light_setting_falls_back_to_the_onboard_led() {
    for (value, expected, problems) in [
        ("'Blinkt'", "blinkt", 0),
        ("'disco'", "onboard", 1),
        ("['blinkt', 'gpio:99', 'gpio:0']", "blinkt onboard", 2),
        ("['disco', 'onboard,inverted', 'disco']", "onboard,inverted", 1),
        ("['rgb:17,27,22', 'gpio:27', 'gpio:5']", "rgb:17,27,22 gpio:5", 1),
    ] {
        let (settings, found) = read(&format!("light = {value}"));
        let lights: Vec<_> = settings.lights.iter().map(ToString::to_string).collect();
        assert_eq!(
            (lights.join(" ").as_str(), found.len()),
            (expected, problems),
            "{value}"
        );
    }
}

#[test]
fn byte_order_mark_and_crlf_are_accepted() {
    let (settings, problems) = read("\u{feff}bramble = \"garden\"\r\nengine = \"docker\"\r\n");
    assert_eq!(problems, []);
    assert_eq!(settings.bramble.as_deref(), Some("garden"));
}

#[test]
fn peers_are_addresses_or_names_with_or_without_port() {
    let peer = |text: &str| Peer::parse(text).map(|peer| (peer.host, peer.port));
    assert_eq!(peer("10.0.0.1:99"), Ok(("10.0.0.1".to_owned(), 99)));
    assert_eq!(peer("[fe80::1]:7443"), Ok(("fe80::1".to_owned(), 7443)));
    assert_eq!(peer("[fe80::1]"), Ok(("fe80::1".to_owned(), 7443)));
    assert_eq!(peer("[fe80::1%3]:99"), Ok(("fe80::1%3".to_owned(), 99)));
    assert_eq!(peer("fe80::1%eth0"), Ok(("fe80::1%eth0".to_owned(), 7443)));
    assert_eq!(peer("[fe80::1%eth0]:99"), Ok(("fe80::1%eth0".to_owned(), 99)));
    assert_eq!(peer("fe80::1"), Ok(("fe80::1".to_owned(), 7443)));
    assert_eq!(
        peer("pi-4b-7f2a.local"),
        Ok(("pi-4b-7f2a.local".to_owned(), 7443))
    );
    for bad in [
        "a b",
        "pi:0",
        "",
        "[fe80::1]:0",
        "[fe80::1%]",
        "10.0.0.1%eth0",
        "[fe80::1",
    ] {
        assert!(peer(bad).is_err(), "{bad}");
    }
}

#[test]
fn debug_output_omits_the_join_key_and_first_visit_code() {
    let (settings, _) = read("join_key = \"five random words are good\"\nfirst_visit_code = \"12345678\"\n");
    let text = format!("{settings:?}");
    assert!(!text.contains("random") && !text.contains("1234"), "{text}");
}

#[test]
fn weak_join_key_causes_a_warning() {
    let documented = include_str!("../../../../docs/reference/bramble.toml");
    let example = documented
        .lines()
        .find_map(|line| line.strip_prefix("#: join_key = "));
    let example = example.unwrap().trim_matches('"');
    for key in ["Springfield-Class-4b", &"ab ".repeat(10), example] {
        assert!(weak_join_key(key).is_some(), "{key}");
    }
    for key in ["elm-fox-ink-jam-owl-42", "9f86d081884c7d659a2feaa0c55ad015"] {
        assert_eq!(weak_join_key(key), None, "{key}");
    }
}
