//! Tests the explanations of why joining a Wi-Fi network failed, using events in the format of `wpa_supplicant` 2.10.

use super::*;
use crate::card::EnterpriseFields;

const WPA2: &str = "[WPA2-PSK-CCMP][ESS]";
const WPA3: &str = "[WPA2-SAE-CCMP][SAE-H2E][ESS]";
const MIXED: &str = "[WPA2-PSK+SAE-CCMP][ESS]";
const EAP: &str = "[WPA2-EAP-CCMP][ESS]";

const TRYING: &str =
    "SME: Trying to authenticate with 02:00:00:00:01:00 (SSID='B\\xc3\\xbcro' freq=2412 MHz)";
const WRONG_KEY: &str =
    "CTRL-EVENT-SSID-TEMP-DISABLED id=0 ssid=\"B\\xc3\\xbcro\" auth_failures=1 duration=10 reason=WRONG_KEY";
const GAVE_UP: &str = "CTRL-EVENT-SSID-TEMP-DISABLED id=0 ssid=\"B\\xc3\\xbcro\" auth_failures=1 duration=10 reason=CONN_FAILED";
const FULL: &str = "CTRL-EVENT-ASSOC-REJECT bssid=02:00:00:00:01:00 status_code=17";
const METHOD: &str = "CTRL-EVENT-EAP-METHOD EAP vendor 0 method 25 (PEAP) selected";
const ALERT: &str = "CTRL-EVENT-EAP-STATUS status='local TLS alert' parameter='unknown CA'";
const EAP_FAILED: &str = "CTRL-EVENT-EAP-FAILURE EAP authentication failed";

fn personal(password: &str) -> Wifi {
    Wifi::new("Büro".into(), Some(password.to_owned()), false).unwrap()
}

fn enterprise() -> Wifi {
    let fields = EnterpriseFields {
        identity: Some("pi".to_owned()),
        ca: Some("system".to_owned()),
        server_name: Some("example.org".to_owned()),
        ..EnterpriseFields::default()
    };
    Wifi::with_enterprise("Büro".into(), Some("x".to_owned()), false, fields).unwrap()
}

fn searching(seen: &[(&str, &str)], supports_wpa3: bool) -> Radio {
    let seen = seen.iter().map(|(ssid, flags)| ScanResult {
        ssid: (*ssid).into(),
        flags: (*flags).to_owned(),
    });
    Radio::Searching {
        seen: seen.collect(),
        supports_wpa3,
    }
}

fn history_of(events: &[&str]) -> History {
    let mut history = History::default();
    events.iter().for_each(|event| history.record(event));
    history
}

#[test]
fn security_mismatches_are_detected_from_scan_results() {
    let (open, typed, hashed) = (personal(""), personal("long enough"), personal(&"ab".repeat(32)));
    let enterprise = enterprise();
    for (wifi, flags, supports_wpa3, expected) in [
        (&typed, WPA2, false, "connecting"),
        (&typed, WPA3, true, "connecting"),
        (&hashed, MIXED, false, "connecting"),
        (&open, "[WPS][ESS]", true, "connecting"),
        (&enterprise, EAP, true, "connecting"),
        (&typed, WPA3, false, "needs WPA3, which this Pi's Wi-Fi chip"),
        (
            &hashed,
            WPA3,
            true,
            "needs WPA3, which cannot use a hashed password",
        ),
        (&typed, EAP, true, "needs an identity"),
        (&open, EAP, true, "needs an identity"),
        (&open, WPA2, true, "needs a password"),
        (&typed, "[ESS]", true, "is open"),
        (&enterprise, MIXED, true, "uses a shared password"),
        (&typed, "[WEP][ESS]", true, "unsupported security"),
        (&open, "[WPA2-OWE-CCMP][ESS]", true, "unsupported security"),
        (
            &enterprise,
            "[WPA2-EAP-SUITE-B-192-GCMP-256][ESS]",
            true,
            "unsupported security",
        ),
    ] {
        let radio = searching(&[("Other", WPA2), ("Büro", flags)], supports_wpa3);
        let text = explain(std::slice::from_ref(wifi), true, &radio, &history_of(&[]), false).concat();
        assert!(
            text.starts_with("Wi-Fi Büro: ") && text.contains(expected),
            "{flags}: {text}"
        );
    }
}

#[test]
fn failure_reason_is_derived_from_wpa_supplicant_events() {
    let sae = "CTRL-EVENT-AUTH-REJECT 02:00:00:00:01:00 auth_type=3 auth_transaction=2 status_code=1";
    let untrusted = "CTRL-EVENT-EAP-TLS-CERT-ERROR reason=1 depth=0 subject='/CN=a reason=9 b' err='self-signed certificate'";
    let name = "CTRL-EVENT-EAP-TLS-CERT-ERROR reason=9 depth=0 subject='/CN=radius.example.net' err='Domain suffix mismatch'";
    let cases: [(&str, &[&str], &str); 13] = [
        (WPA2, &[WRONG_KEY], "wrong password"),
        (WPA3, &[sae, GAVE_UP], "wrong password"),
        (WPA2, &[FULL, GAVE_UP], "is full"),
        (
            WPA2,
            &["CTRL-EVENT-DISCONNECTED bssid=02:00:00:00:01:00 reason=5"],
            "is full",
        ),
        (
            WPA2,
            &["CTRL-EVENT-ASSOC-REJECT status_code=31"],
            "protected management frames",
        ),
        (
            WPA2,
            &["CTRL-EVENT-ASSOC-REJECT status_code=16"],
            "refused this Pi",
        ),
        (
            WPA2,
            &[FULL, "Trying to associate with SSID 'B\\xc3\\xbcro'", WRONG_KEY],
            "wrong password",
        ),
        (
            WPA2,
            &[WRONG_KEY, "CTRL-EVENT-CONNECTED - Connection to"],
            "connecting",
        ),
        (EAP, &[METHOD, EAP_FAILED, GAVE_UP], "wrong identity or password"),
        (EAP, &[EAP_FAILED], "rejected the identity or method"),
        (
            EAP,
            &[METHOD, untrusted, ALERT, EAP_FAILED],
            "certificate rejected",
        ),
        (
            EAP,
            &[METHOD, name, ALERT, EAP_FAILED],
            "is for /CN=radius.example.net.",
        ),
        (EAP, &[METHOD, ALERT, EAP_FAILED], "secure connection"),
    ];
    for (flags, events, expected) in cases {
        let networks = [if flags == EAP {
            enterprise()
        } else {
            personal("long enough")
        }];
        let radio = searching(&[("Büro", flags)], true);
        let mut history = history_of(&[&[TRYING], events].concat());
        let text = explain(&networks, true, &radio, &history, false);
        assert!(text.concat().contains(expected), "{events:?}: {text:?}");
        history.record(TRYING);
        assert_eq!(
            explain(&networks, true, &radio, &history, false),
            text,
            "a retry changes nothing"
        );
    }
}

#[test]
fn missing_wifi_network_or_dhcp_address_is_explained() {
    let networks = [
        personal("long enough"),
        Wifi::new("Home".into(), None, false).unwrap(),
    ];
    let scanned = history_of(&["CTRL-EVENT-SCAN-RESULTS "]);
    let text = |radio: Radio, has_country, history: &History, lacks_address| {
        explain(&networks, has_country, &radio, history, lacks_address).join("\n")
    };
    assert_eq!(
        text(searching(&[], true), true, &history_of(&[]), false),
        "Wi-Fi Büro, Home: searching."
    );
    assert!(text(searching(&[], true), true, &scanned, false).contains("Home: network not found. Check"));
    assert!(text(searching(&[], true), false, &scanned, false).contains("No country is set"));
    assert!(
        text(searching(&[("home ", WPA2)], true), true, &scanned, false).contains("\"home \" is in range")
    );
    assert!(!text(searching(&[("Home", WPA2)], true), true, &scanned, false).contains("Büro"));
    assert!(
        text(
            searching(&[("A", WPA2)], true),
            true,
            &history_of(&[TRYING, FULL]),
            false
        )
        .contains("not found")
    );
    assert!(
        text(Radio::Joined("Home".into()), true, &scanned, true).starts_with("Wi-Fi Home: no DHCP address")
    );
    assert_eq!(text(Radio::Joined("Home".into()), true, &scanned, false), "");
    assert!(text(Radio::Unavailable, true, &scanned, false).contains("has not started"));
}

#[test]
fn escaped_network_names_are_decoded() {
    assert_eq!(unescape(r#"a\"\\\xff\n"#), b"a\"\\\xff\n");
    for truncated in ["a\\", "a\\x", "a\\xf"] {
        assert_eq!(unescape(truncated), b"a");
    }
}
