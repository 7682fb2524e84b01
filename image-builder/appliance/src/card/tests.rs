//! Tests valid and invalid settings of a card.

use api::settings::file::parts::split;

use super::{values::TEST_KEY, *};

const FULL: &str = "bramble = \"class-4b\"\n\n[card]\nwifi = [{ ssid = \"School\", password = \"long enough\" }]\ncountry = \"gb\"\ntime_zone = \"Europe/London\"\nssh_keys = [\"ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIK6bDBEguIbC1Z3HuVD+EJJO/k9lGuxifmHL/jPp1sfp teacher\"]\ncontainer_addresses = \"10.217.0.0/16\"\n";

/// Parses a whole `bramble.toml`. Returns the `[card]` settings, the problems in those settings, and the problems in
/// the node's settings.
fn parse(text: &str) -> (Card, Vec<String>, Vec<String>) {
    let (node, card) = split(text);
    let (read, complaints) = read(&card);
    let to_strings = |complaints: Vec<api::settings::file::SettingsProblem>| {
        complaints.iter().map(ToString::to_string).collect()
    };
    (
        read,
        to_strings(complaints),
        to_strings(api::settings::file::read(&node).1),
    )
}

fn networks(card: &Card) -> Vec<&str> {
    card.wifi
        .iter()
        .map(|wifi| str::from_utf8(&wifi.ssid).unwrap())
        .collect()
}

#[test]
fn splitting_card_and_node_settings_preserves_line_numbers() {
    let (node, card) = split(FULL);
    assert_eq!(api::settings::file::read(&node).1, []);
    assert_eq!(node.lines().next(), Some("bramble = \"class-4b\""));
    assert!(!node.contains("wifi") && card.starts_with("\n\n[card]\n"));
    let (read, complaints) = read(&card);
    assert_eq!(complaints, []);
    assert_eq!(networks(&read), ["School"]);
    assert_eq!(read.country.as_deref(), Some("GB"));
    assert_eq!(read.container_addresses, Some([10, 217]));
    assert_eq!(read.ssh_keys.len(), 1);
}

#[test]
fn variants_of_the_card_header_are_accepted() {
    for header in [
        "[card]",
        "[card] ",
        "[card]\t# here",
        "[card]# here",
        "  [ card ]  ",
        "[\"card\"]",
        "[Card]",
        "[CARD]",
        "[[card]]",
    ] {
        let text = format!("bramble = \"x1\"\n{header}\ncountry = \"DE\"\n");
        let (card, card_errors, node_errors) = parse(&text);
        assert_eq!(card.country.as_deref(), Some("DE"), "{header}");
        assert_eq!((card_errors, node_errors), (Vec::new(), Vec::new()), "{header}");
    }
}

#[test]
fn card_settings_can_be_written_as_dotted_keys_or_subtables() {
    let text = "bramble = \"x1\"\ncard.country = \"DE\"\n\n[[card.wifi]]\nssid = \"A\"\npassword = \"long enough\"\n\n[[card.wifi]] # at home\nssid = \"B\"\n\n[card.access_point]\nssid = \"Class\"\npassword = \"long enough\"\ntime_zone = \"Europe/Berlin\"\n";
    let (card, card_errors, node_errors) = parse(text);
    assert_eq!((card_errors, node_errors), (Vec::new(), Vec::new()));
    assert_eq!(networks(&card), ["A", "B"]);
    assert_eq!(card.access_point.unwrap().ssid, b"Class");
    assert_eq!(card.country.as_deref(), Some("DE"));
    assert_eq!(card.time_zone.as_deref(), Some("Europe/Berlin"));
}

#[test]
fn card_settings_above_the_header_are_applied_with_a_warning() {
    let text = "bramble = \"a1\"\ncountry = \"DE\"\nwifi = [\n  { ssid = \"S\", password = \"long enough\" },\n]\nportal = \"b\"\n";
    for below in ["", "\n[card]\ntime_zone = \"Europe/Berlin\"\n"] {
        let (card, card_errors, node_errors) = parse(&format!("{text}{below}"));
        assert_eq!(
            (card.country.as_deref(), networks(&card)),
            (Some("DE"), vec!["S"])
        );
        assert_eq!(
            card_errors,
            [
                "bramble.toml, line 2: `country` belongs below the [card] line; it is applied anyway",
                "bramble.toml, line 3: `wifi` belongs below the [card] line; it is applied anyway",
            ]
        );
        assert_eq!(node_errors, [""; 0], "the node does not receive card settings");
    }
}

#[test]
fn error_for_a_top_level_ssid_shows_the_correct_syntax() {
    let (_, card_errors, node_errors) = parse("ssid = \"School\"\npassword = \"correct horse\"\n");
    assert_eq!(node_errors, [""; 0]);
    assert_eq!(card_errors.len(), 2);
    assert!(card_errors[0].contains("line 1: `ssid` must be part of a network: write wifi = [{ ssid ="));
    assert_eq!(networks(&parse("[wifi]\nssid = \"School\"\n").0), ["School"]);
}

#[test]
fn invalid_settings_are_reported_with_line_numbers() {
    let text = "\n[card]\ncountry = \"England\"\ntime_zone = \"../../etc/shadow\"\nwifi = { ssid = \"a\", password = \"short\" }\naccess_point = { ssid = \"class\" }\ncolour = 3\nssh_keys = \"hello\"\ncontainer_addresses = \"8.8.0.0/16\"\n";
    let (card, complaints) = read(&split(text).1);
    assert_eq!(card, Card::default());
    let lines: Vec<usize> = complaints.iter().map(|complaint| complaint.line).collect();
    assert_eq!(lines, [3, 4, 5, 6, 7, 8, 9]);
}

#[test]
fn an_invalid_list_item_does_not_discard_the_others() {
    let text = format!(
        "[card]\nwifi = [\n  {{ ssid = \"A\", password = \"short\" }},\n  {{ ssid = \"B\", password = \"long enough\" }},\n]\nssh_keys = [\n  \"ssh-dss A\",\n  \"\",\n  \"{TEST_KEY}\",\n]\n"
    );
    let (card, card_errors, _) = parse(&text);
    assert_eq!(networks(&card), ["B"]);
    assert_eq!(card.ssh_keys, [TEST_KEY]);
    assert_eq!(card_errors.len(), 3, "{card_errors:?}");
    assert!(card_errors[0].contains("line 3: wifi: the password must be 8"));
    assert!(
        card_errors[1].contains("line 7: ssh_keys: ") && card_errors[2].contains("line 8: ssh_keys is empty")
    );
}

#[test]
fn a_multiline_string_can_hold_several_ssh_keys() {
    let text = format!("[card]\nssh_keys = \"\"\"\n{TEST_KEY} a\n{TEST_KEY} b\n\"\"\"\n");
    let (card, card_errors, _) = parse(&text);
    assert_eq!((card.ssh_keys.len(), card_errors), (2, Vec::new()));
}

#[test]
fn a_truncated_line_does_not_affect_other_settings() {
    for truncated in [
        "wifi = [{ ssid = \"Scho",
        "wifi = [{ ssid = \"A\", password = \"long eno",
        "wifi = [{ ssid = \"A\", password = \"long enough }]",
        "wifi = [{ ssid = \"A\", passw",
        "wifi = [{ ssid = \"A\"",
        "wifi = { ssid = \"A\", password = \"long enough\"",
        "wifi = { ssid = \"A\", password = \"ab\"cd ef gh\" }",
        "[[card.wifi]]\nssid = \"A\"\npassw",
        "[card.wifi]\nssid = \"A\"\npassword = \"long eno",
        "wifi",
    ] {
        let text = format!("[card]\ncountry = \"DE\"\n{truncated}\ntime_zone = \"Europe/Berlin\"\n");
        let (card, card_errors, _) = parse(&text);
        assert_eq!(card.country.as_deref(), Some("DE"), "{truncated}");
        assert_eq!(card.time_zone.as_deref(), Some("Europe/Berlin"), "{truncated}");
        assert_eq!(
            networks(&card),
            [""; 0],
            "no network without its password: {truncated}"
        );
        assert_eq!(card_errors.len(), 1, "{truncated}: {card_errors:?}");
    }
    let (card, card_errors, _) =
        parse("wifi = [{ ssid = \"A\", password = \"long enough\" }\n\n[card]\ncountry = \"DE\"\n");
    assert_eq!(
        (networks(&card), card.country.as_deref()),
        (vec!["A"], Some("DE"))
    );
    assert!(card_errors[0].contains("this line is invalid"), "{card_errors:?}");
}

#[test]
fn a_duplicate_setting_is_reported_and_the_first_value_wins() {
    let (card, card_errors, _) =
        parse("[card]\ncountry = \"DE\"\ntime_zone = \"Europe/Berlin\"\ncountry = \"GB\"\n");
    assert_eq!(card.country.as_deref(), Some("DE"));
    assert_eq!(
        card_errors,
        ["bramble.toml, line 4: `country` is set twice; the value on line 2 is used: remove one of them"]
    );
}

#[test]
fn an_empty_password_is_allowed_except_for_access_points() {
    let (card, card_errors, _) = parse(
        "[card]\nwifi = { ssid = \"Guest\", password = \"\" }\naccess_point = { ssid = \"Class\", password = \"\" }\n",
    );
    assert_eq!((networks(&card), &card.wifi[0].password), (vec!["Guest"], &None));
    // Omitting the password must not create an open access point.
    assert_eq!((&card.access_point, card_errors.len()), (&None, 1));
    assert!(
        card_errors[0].contains("access_point needs a password"),
        "{card_errors:?}"
    );
}

#[test]
fn a_stray_backslash_in_wifi_settings_is_reported() {
    let network = |fields: &str| {
        parse(&format!(
            "[card]\nwifi = {{ ssid = 'School', {fields} }}\ncountry = 'GB'\n"
        ))
    };
    let enterprise = "password = 'long enough', ca = 'system', server_name = 'radius.example.org'";
    for fields in [
        format!(r#"identity = "SCHOOL\teacher", {enterprise}"#),
        format!(r#"identity = "SCHOOL\smith", {enterprise}"#),
        r#"password = "long\tenough""#.to_owned(),
    ] {
        let (card, problems, _) = network(&fields);
        assert!(card.wifi.is_empty() && card.country.is_some(), "{fields}");
        assert!(problems[0].contains("each backslash twice"), "{problems:?}");
    }
    for identity in [r"'SCHOOL\teacher'", r#""SCHOOL\\teacher""#] {
        let (card, ..) = network(&format!("identity = {identity}, {enterprise}"));
        assert_eq!(
            card.wifi[0].enterprise.as_ref().unwrap().identity,
            r"SCHOOL\teacher"
        );
    }
}

#[test]
fn a_password_never_becomes_part_of_a_network_name() {
    for network in [
        r#"ssid = 'Lab", password = "maple123'"#,
        r#"ssid = "Lab”, Password = ‘maple123""#,
        r#"ssid = "Lab”, password: “maple123""#,
        r#"ssid = "Lab’, pass = ‘maple123""#,
        r#"ssid = "Lab”, “maple123""#,
    ] {
        let (card, problems, _) = parse(&format!("[card]\nwifi = {{ {network} }}\n"));
        assert!(card.wifi.is_empty(), "{network}");
        assert!(
            !problems.is_empty() && !format!("{problems:?}").contains("maple123"),
            "{network}: {problems:?}"
        );
    }
    for name in ["Anna’s, Ben’s", "Guest (password: welcome)", "the “best”, really"] {
        let (card, problems, _) = parse(&format!("[card]\nwifi = {{ ssid = \"{name}\" }}\n"));
        assert_eq!((card.wifi[0].name().as_str(), problems.len()), (name, 0));
    }
}

#[test]
fn debug_output_omits_passwords() {
    let (card, _) = read(&split(FULL).1);
    assert!(!format!("{card:?}").contains("long enough"));
}
