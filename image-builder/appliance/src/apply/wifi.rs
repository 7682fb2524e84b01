//! Writes the configuration of `wpa_supplicant`.
//!
//! `wpa_supplicant` rejects the whole file if one block is invalid, so network names and passwords are written in
//! hexadecimal and never as the user typed them.

use std::fmt::Write as _;

use api::text::hex;

use super::network::SYSTEM_AUTHORITIES;
use crate::card::{Card, Certificate, Enterprise, Method, Wifi};

/// The directory of the control socket, through which the status is read.
pub const CONTROL_DIRECTORY: &str = "/run/bramble/wifi";

/// Returns the configuration for the networks of `card`.
pub(super) fn settings(card: &Card) -> String {
    let mut text = format!("ctrl_interface={CONTROL_DIRECTORY}\n");
    if let Some(country) = &card.country {
        _ = writeln!(text, "country={country}");
    }
    if let Some(created) = &card.access_point {
        // Channel 6 is allowed everywhere, and supported by every board and tablet.
        let mode = "  mode=2\n  frequency=2437\n  proto=RSN\n  pairwise=CCMP\n";
        let hidden = ["", "  ignore_broadcast_ssid=1\n"][usize::from(created.hidden)];
        let key = psk(created);
        return text
            + &block(
                created,
                &format!("  key_mgmt=WPA-PSK\n  psk={key}\n{mode}{hidden}"),
            );
    }
    // `pmf=1` makes ieee80211w=1 the default, but only for chips that can protect management frames. `sae_pwe=2`
    // allows both ways of deriving the WPA3 key.
    text += "pmf=1\nsae_pwe=2\n";
    for (number, wifi) in card.wifi.iter().enumerate() {
        // A hidden network responds only to requests for its name.
        let hidden = ["", "  scan_ssid=1\n"][usize::from(wifi.hidden)];
        for security in security(wifi, number) {
            text += &block(wifi, &format!("{security}{hidden}"));
        }
    }
    text
}

/// Returns the certificate files that the configuration refers to, by path.
pub(super) fn authorities(card: &Card) -> impl Iterator<Item = (String, String)> {
    card.wifi
        .iter()
        .enumerate()
        .filter_map(|(number, wifi)| match &wifi.enterprise.as_ref()?.ca {
            Certificate::Pem(text) => Some((authority_path(number), text.clone())),
            _ => None,
        })
}

fn authority_path(number: usize) -> String {
    format!("run/bramble/wifi-ca-{number}.crt")
}

fn block(wifi: &Wifi, lines: &str) -> String {
    format!("network={{\n  ssid={}\n{lines}}}\n", hex(&wifi.ssid))
}

/// Returns the `wpa_supplicant` security settings to try for a network, in order of preference.
fn security(wifi: &Wifi, number: usize) -> Vec<String> {
    let Some(password) = &wifi.password else {
        return vec!["  key_mgmt=NONE\n".to_owned()];
    };
    let password = hex(password.as_bytes());
    if let Some(enterprise) = &wifi.enterprise {
        return vec![eap(enterprise, &password, number)];
    }
    let key = psk(wifi);
    let protected = if wifi.is_hashed() {
        "WPA-PSK-SHA256".to_owned()
    } else {
        format!("WPA-PSK-SHA256 SAE\n  sae_password={password}")
    };
    // Prefer WPA2 if a network offers both WPA2 and WPA3, because some Pi firmware advertises WPA3 support that does
    // not work.
    vec![
        format!("  key_mgmt=WPA-PSK\n  psk={key}\n"),
        format!("  key_mgmt={protected}\n  psk={key}\n  ieee80211w=2\n"),
    ]
}

fn eap(enterprise: &Enterprise, password: &str, number: usize) -> String {
    let (outer, inner) = match enterprise.method {
        None => ("PEAP TTLS", "MSCHAPV2"),
        Some(Method::Peap) => ("PEAP", "MSCHAPV2"),
        Some(Method::Ttls) => ("TTLS", "MSCHAPV2"),
        Some(Method::TtlsPap) => ("TTLS", "PAP"),
    };
    let ca = match enterprise.ca {
        Certificate::System => SYSTEM_AUTHORITIES.to_owned(),
        _ => format!("/{}", authority_path(number)),
    };
    // The certificate's dates are not checked, because the Pi cannot set its clock until it has joined the network.
    // Without `mschapv2_retry=0`, `wpa_supplicant` would prompt for a new password instead of failing when the password
    // is wrong.
    let mut text = format!(
        "  key_mgmt=WPA-EAP WPA-EAP-SHA256\n  eap={outer}\n  phase1=\"tls_disable_time_checks=1\"\n  \
         phase2=\"auth={inner} mschapv2_retry=0\"\n  identity={}\n  password={password}\n  ca_cert=\"{ca}\"\n  \
         domain_suffix_match=\"{}\"\n",
        hex(enterprise.identity.as_bytes()),
        enterprise.server_name
    );
    if let Some(identity) = &enterprise.anonymous_identity {
        _ = writeln!(text, "  anonymous_identity={}", hex(identity.as_bytes()));
    }
    text
}

/// Returns the WPA2 key in hexadecimal.
fn psk(wifi: &Wifi) -> String {
    let password = wifi.password.as_deref().unwrap_or_default();
    if wifi.is_hashed() {
        password.to_owned()
    } else {
        hex(&derive_psk(password, &wifi.ssid))
    }
}

/// Derives a network's WPA2 key from its password (IEEE 802.11, annex J.4).
fn derive_psk(password: &str, ssid: &[u8]) -> [u8; 32] {
    pbkdf2::pbkdf2_hmac_array::<sha1::Sha1, 32>(password.as_bytes(), ssid, 4096)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn derived_keys_match_the_ieee_test_vectors() {
        // IEEE 802.11, annex J.4.2.
        for (password, ssid, key) in [
            (
                "password",
                "IEEE",
                "f42c6fc52df0ebef9ebb4b90b38a5f902e83fe1b135a70e23aed762e9710a12e",
            ),
            (
                "ThisIsAPassword",
                "ThisIsASSID",
                "0dc0d6eb90555ed6419756b9a15ec3e3209b63df707dd508d14581f8982721af",
            ),
        ] {
            assert_eq!(hex(&derive_psk(password, ssid.as_bytes())), key);
        }
    }

    #[test]
    fn ssids_and_passwords_are_hex_encoded() {
        let wifi = Wifi::new(b"a\"}\nb".to_vec(), Some("ab\"cd ef#gh".to_owned()), true).unwrap();
        let card = Card {
            wifi: vec![wifi],
            ..Card::default()
        };
        let key = hex(&derive_psk("ab\"cd ef#gh", b"a\"}\nb"));
        assert_eq!(
            settings(&card),
            format!(
                "ctrl_interface=/run/bramble/wifi\npmf=1\nsae_pwe=2\n\
                 network={{\n  ssid=61227d0a62\n  key_mgmt=WPA-PSK\n  psk={key}\n  scan_ssid=1\n}}\n\
                 network={{\n  ssid=61227d0a62\n  key_mgmt=WPA-PSK-SHA256 SAE\n  \
                 sae_password=6162226364206566236768\n  psk={key}\n  ieee80211w=2\n  scan_ssid=1\n}}\n"
            )
        );
    }

    /// Applies a Wi-Fi setting with the given TOML `fields`. Returns the generated configuration, if any, and the
    /// reported problems.
    fn configured(fields: &str) -> (Option<String>, String) {
        let settings = format!("[card]\nwifi = {{ ssid = \"A\", {fields} }}\n");
        let files = [
            ("bramble.toml", settings.as_str()),
            ("ca.pem", crate::card::TEST_CERTIFICATE),
        ];
        let mut applied = crate::apply::apply(&crate::apply::CardInput {
            files: files.map(|(name, text)| (name.to_owned(), text.into())).into(),
            ..Default::default()
        });
        let file = applied.files.remove("run/bramble/wpa_supplicant.conf");
        (file.map(|(_, text)| text), applied.complaints.concat())
    }

    #[test]
    fn hashed_password_disables_wpa3() {
        let text = configured(&format!("password = \"{}\"", "ab".repeat(32)))
            .0
            .unwrap();
        assert!(
            text.contains("WPA-PSK-SHA256\n") && !text.contains("SAE"),
            "{text}"
        );
    }

    #[test]
    fn an_enterprise_network_is_joined_only_with_a_verified_server() {
        let account = r#"identity = "pi", password = "ü\"""#;
        for (ca, path) in [
            ("ca.pem", "/run/bramble/wifi-ca-0.crt"),
            ("system", SYSTEM_AUTHORITIES),
        ] {
            let (text, complaints) =
                configured(&format!(r#"{account}, ca = "{ca}", server_name = "a.example""#));
            let lines = format!(
                "identity=7069\n  password=c3bc22\n  ca_cert=\"{path}\"\n  domain_suffix_match=\"a.example\"\n"
            );
            assert!(
                text.unwrap().contains(&lines) && complaints.is_empty(),
                "{complaints}"
            );
        }
        for (fields, fix) in [
            (r#"ca = "ca.pem""#, "needs ca and server_name"),
            (r#"server_name = "a.example""#, "needs ca and server_name"),
            (r#"ca = "", server_name = "a.example""#, "ca: use the name"),
            (r#"ca = "ca.pem", server_name = """#, "server_name must be"),
            (r#"ca = "ca.pem", server_name = "a\"\nb""#, "server_name must be"),
            (
                r#"ca = "other.pem", server_name = "a.example""#,
                "other.pem is missing",
            ),
            (
                r#"ca = "ca.pem", server_name = "a.example", method = "md5""#,
                "peap, ttls or ttls-pap",
            ),
        ] {
            let (text, complaints) = configured(&format!("{account}, {fields}"));
            assert!(
                text.is_none() && complaints.contains(fix),
                "{fields}: {complaints}"
            );
        }
    }
}
