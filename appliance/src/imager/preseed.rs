//! Reads `rpi-preseed.toml` and `custom.toml`.

use api::text::unhex;
use toml::de::DeTable;

use super::{Found, password};
use crate::tree::Tree;

pub(super) fn read(text: &str) -> Found {
    let (table, errors) = DeTable::parse_recoverable(text);
    let mut found = Found::default();
    let starts: Vec<usize> = errors
        .iter()
        .map(|error| error.span().map_or(0, |span| span.start))
        .collect();
    if let Some(first) = starts.iter().min() {
        let line = text.get(..*first).unwrap_or(text).matches('\n').count() + 1;
        found.wrong.push(format!("line {line} cannot be read"));
    }
    let headers: Vec<usize> = table.get_ref().values().map(|value| value.span().start).collect();
    // A syntax error discards its whole table, because partial settings could describe a different network.
    let part = |name: &str| {
        let Some(value) = table.get_ref().get(name) else {
            return Tree::Nothing;
        };
        let start = value.span().start;
        let end = headers
            .iter()
            .filter(|header| **header > start)
            .min()
            .copied()
            .unwrap_or(usize::MAX);
        if starts.iter().any(|error| (start..end).contains(error)) {
            Tree::Nothing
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
                    .wrong
                    .push("ssid_hex is not a valid hexadecimal name".to_owned());
                None
            }
        },
        _ => None,
    };
    if let Some(ssid) = ssid.filter(|ssid| !ssid.is_empty()) {
        found.wifi(&ssid, key(&wlan), wlan.get("hidden").is_yes());
    }
    found.country(wlan.get("country").text());
    found.time_zone(part("locale").get("timezone").text());
    found.ssh_keys(part("ssh").get("authorized_keys"));
    found
}

fn key(wlan: &Tree) -> Result<Option<String>, String> {
    let is_there = |name| *wlan.get(name) != Tree::Nothing;
    match wlan.get("key_mgmt").text() {
        // Imager always writes `hidden` after the password, so a file with neither is truncated.
        None if !is_there("password") && !is_there("hidden") => Err("its password is missing".to_owned()),
        None => password(wlan.get("password")),
        Some("none") => Ok(None),
        Some("wpa-psk" | "sae") => match password(wlan.get("password"))? {
            None => Err("its password is missing".to_owned()),
            given => Ok(given),
        },
        Some(kind) => Err(super::unknown_kind(kind)),
    }
}
