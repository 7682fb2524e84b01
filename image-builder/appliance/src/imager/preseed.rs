//! Reads `rpi-preseed.toml` and `custom.toml`.

use api::text::unhex;
use toml::de::DeTable;

use super::{ImagerSettings, password};
use crate::tree::Tree;

pub(super) fn read(text: &str) -> ImagerSettings {
    let (table, errors) = DeTable::parse_recoverable(text);
    let mut found = ImagerSettings::default();
    let starts: Vec<usize> = errors
        .iter()
        .map(|error| error.span().map_or(0, |span| span.start))
        .collect();
    if let Some(first) = starts.iter().min() {
        let line = text.get(..*first).unwrap_or(text).matches('\n').count() + 1;
        found.errors.push(format!("line {line} cannot be read"));
    }
    let headers: Vec<usize> = table.get_ref().values().map(|value| value.span().start).collect();
    // Discard the whole TOML table if it contains a syntax error, because partial settings could describe a different
    // network.
    let part = |name: &str| {
        let Some(value) = table.get_ref().get(name) else {
            return Tree::Null;
        };
        let start = value.span().start;
        let end = headers
            .iter()
            .filter(|header| **header > start)
            .min()
            .copied()
            .unwrap_or(usize::MAX);
        if starts.iter().any(|error| (start..end).contains(error)) {
            Tree::Null
        } else {
            value.get_ref().into()
        }
    };
    let wlan = part("wlan");
    let ssid = match (wlan.get("ssid"), wlan.get("ssid_hex").text()) {
        (Tree::Text(ssid), _) => Some(ssid.clone().into_bytes()),
        (_, Some(hex)) => match unhex(hex) {
            Some(ssid) => Some(ssid),
            None => {
                found
                    .errors
                    .push("ssid_hex is not a valid hexadecimal name".to_owned());
                None
            }
        },
        _ => None,
    };
    if let Some(ssid) = ssid.filter(|ssid| !ssid.is_empty()) {
        found.wifi(&ssid, wifi_password(&wlan), wlan.get("hidden").is_true());
    }
    found.country(wlan.get("country").text());
    found.time_zone(part("locale").get("timezone").text());
    found.ssh_keys(part("ssh").get("authorized_keys"));
    found
}

fn wifi_password(wlan: &Tree) -> Result<Option<String>, String> {
    let is_set = |name| *wlan.get(name) != Tree::Null;
    match wlan.get("key_mgmt").text() {
        // Imager always writes `hidden` after the password, so a file with neither is truncated.
        None if !is_set("password") && !is_set("hidden") => Err("its password is missing".to_owned()),
        None => password(wlan.get("password")),
        Some("none") => Ok(None),
        Some("wpa-psk" | "sae") => match password(wlan.get("password"))? {
            None => Err("its password is missing".to_owned()),
            given => Ok(given),
        },
        Some(kind) => Err(super::unknown_kind(kind)),
    }
}
