//! Parses the files that Raspberry Pi Imager writes to a card. The format depends on Imager's version and the image's
//! metadata:
//!
//! - `preseed`: `rpi-preseed.toml` (since 2.0.11) and `custom.toml`.
//! - `cloud`: `user-data` and `network-config`, which 1.7 and 1.8 also write for images without metadata.
//! - `firstrun`: the script `firstrun.sh`, which is parsed but never run.
//!
//! Only Wi-Fi, the country, the time zone and SSH keys are used. The host name is ignored because all cards written
//! with the same settings would share it. User accounts are ignored because the appliance has none. Invalid content
//! does not affect other settings, and error messages never quote a possible secret.

mod cloud;
mod firstrun;
mod preseed;
mod shell;
#[cfg(test)]
mod tests;

use crate::{
    card::{Card, Wifi, values},
    tree::Tree,
};

/// The names of Imager's files, in order of precedence.
pub(crate) const NAMES: [&str; 5] = [
    "rpi-preseed.toml",
    "custom.toml",
    "user-data",
    "network-config",
    "firstrun.sh",
];

/// The settings found in a file.
#[derive(Default)]
struct ImagerSettings {
    card: Card,
    /// The errors in the file. [`fill`] adds the file name and the fix.
    errors: Vec<String>,
}

/// Fills in the unset fields of `card` from the file `name`, and returns that file's problems.
pub(crate) fn fill(card: &mut Card, name: &str, text: &str) -> Vec<String> {
    let ImagerSettings { card: found, errors } = match name {
        "user-data" => cloud::user_data(text),
        "network-config" => cloud::network_config(text),
        "firstrun.sh" => firstrun::read(text),
        _ => preseed::read(text),
    };
    if card.wifi.is_empty() {
        card.wifi = found.wifi;
    }
    card.country = card.country.take().or(found.country);
    card.time_zone = card.time_zone.take().or(found.time_zone);
    if card.ssh_keys.is_empty() {
        card.ssh_keys = found.ssh_keys;
    }
    errors
        .into_iter()
        .map(|message| {
            format!(
                "{name}, written by Raspberry Pi Imager: {message}; flash the card again, or use bramble.toml"
            )
        })
        .collect()
}

impl ImagerSettings {
    /// Returns empty settings with one error, for a file that cannot be parsed at all.
    fn unreadable(message: String) -> Self {
        Self {
            errors: vec![message],
            ..Self::default()
        }
    }

    /// Returns the value of `result`, or records its error.
    fn ok_or_record<T>(&mut self, result: Result<T, String>) -> Option<T> {
        result.map_err(|message| self.errors.push(message)).ok()
    }

    fn country(&mut self, text: Option<&str>) {
        if let Some(text) = text.filter(|text| !text.is_empty()) {
            let country = self.ok_or_record(values::country(text));
            self.card.country = self.card.country.take().or(country);
        }
    }

    fn time_zone(&mut self, text: Option<&str>) {
        if let Some(text) = text.filter(|text| !text.is_empty()) {
            let zone = self.ok_or_record(values::time_zone(text));
            self.card.time_zone = self.card.time_zone.take().or(zone);
        }
    }

    fn wifi(&mut self, ssid: &[u8], password: Result<Option<String>, String>, hidden: bool) {
        let result = password.and_then(|password| Wifi::new(ssid.to_vec(), password, hidden));
        let named = result.map_err(|message| format!("Wi-Fi {}: {message}", String::from_utf8_lossy(ssid)));
        let wifi = self.ok_or_record(named);
        self.card.wifi.extend(wifi);
    }

    /// Adds SSH keys, given either as a list or as a single value.
    fn ssh_keys(&mut self, keys: &Tree) {
        for key in keys.items() {
            let text = match key {
                Tree::Null => continue,
                Tree::Text(text) => text.clone(),
                // Imager writes keys without quotes, so YAML parses `… me@laptop: home` as a mapping.
                Tree::Table(entries) if entries.len() == 1 => entries
                    .iter()
                    .map(|(name, value)| format!("{name}: {}", value.text().unwrap_or_default()))
                    .collect(),
                _ => {
                    self.errors.push(values::NOT_A_PUBLIC_KEY.to_owned());
                    continue;
                }
            };
            let (valid, errors) = values::ssh_keys(&text);
            self.card.ssh_keys.extend(valid);
            self.errors.extend(errors);
        }
    }
}

/// Returns a network's password, or `None` if it is absent or empty. Imager writes an empty password for open networks.
fn password(value: &Tree) -> Result<Option<String>, String> {
    match value {
        Tree::Null => Ok(None),
        Tree::Text(text) if text.is_empty() => Ok(None),
        Tree::Text(text) => Ok(Some(text.clone())),
        _ => Err("its password is not text".to_owned()),
    }
}

fn unknown_kind(kind: &str) -> String {
    format!("it uses {kind}, but only open networks and those with a shared password are read from this file")
}
