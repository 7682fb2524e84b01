//! Parses the files that Raspberry Pi Imager writes to a card. The format depends on Imager's version and the image's
//! metadata:
//!
//! - `preseed`: `rpi-preseed.toml` (since 2.0.11) and `custom.toml`.
//! - `cloud`: `user-data` and `network-config`, which 1.7 and 1.8 also write for images without metadata.
//! - `firstrun`: the script `firstrun.sh`, which is parsed but never run.
//!
//! Only Wi-Fi, the country, the time zone and SSH keys are used. The host name is ignored because all cards written
//! with the same settings would share it, and user accounts because the appliance has none. Invalid content does not
//! affect other settings, and error messages never quote a possible secret.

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
struct Found {
    card: Card,
    /// The errors in the file. [`fill`] adds the file name and the fix.
    wrong: Vec<String>,
}

/// Fills in the unset fields of `card` from the file `name`, and returns that file's problems.
pub(crate) fn fill(card: &mut Card, name: &str, text: &str) -> Vec<String> {
    let Found { card: found, wrong } = match name {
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
    wrong
        .into_iter()
        .map(|words| {
            format!(
                "{name}, written by Raspberry Pi Imager: {words}; flash the card again, or use bramble.toml"
            )
        })
        .collect()
}

impl Found {
    /// Returns empty settings with one error, for a file that cannot be parsed at all.
    fn unreadable(words: String) -> Self {
        Self {
            wrong: vec![words],
            ..Self::default()
        }
    }

    /// Returns the value of `result`, or records its error.
    fn good<T>(&mut self, read: Result<T, String>) -> Option<T> {
        read.map_err(|words| self.wrong.push(words)).ok()
    }

    fn country(&mut self, text: Option<&str>) {
        if let Some(text) = text.filter(|text| !text.is_empty()) {
            let country = self.good(values::country(text));
            self.card.country = self.card.country.take().or(country);
        }
    }

    fn time_zone(&mut self, text: Option<&str>) {
        if let Some(text) = text.filter(|text| !text.is_empty()) {
            let zone = self.good(values::time_zone(text));
            self.card.time_zone = self.card.time_zone.take().or(zone);
        }
    }

    fn wifi(&mut self, ssid: &[u8], password: Result<Option<String>, String>, hidden: bool) {
        let read = password.and_then(|password| Wifi::new(ssid.to_vec(), password, hidden));
        let named = read.map_err(|words| format!("Wi-Fi {}: {words}", String::from_utf8_lossy(ssid)));
        let wifi = self.good(named);
        self.card.wifi.extend(wifi);
    }

    /// Adds SSH keys, given either as a list or as a single value.
    fn ssh_keys(&mut self, keys: &Tree) {
        for key in keys.items() {
            let text = match key {
                Tree::Nothing => continue,
                Tree::Text(text) => text.clone(),
                // Imager writes keys without quotes, so YAML parses `… me@laptop: home` as a mapping.
                Tree::Table(entries) if entries.len() == 1 => entries
                    .iter()
                    .map(|(name, value)| format!("{name}: {}", value.text().unwrap_or_default()))
                    .collect(),
                _ => {
                    self.wrong.push(values::NO_KEY.to_owned());
                    continue;
                }
            };
            let (good, wrong) = values::ssh_keys(&text);
            self.card.ssh_keys.extend(good);
            self.wrong.extend(wrong);
        }
    }
}

/// Returns a network's password, or `None` if it is absent or empty, as Imager writes it for open networks.
fn password(written: &Tree) -> Result<Option<String>, String> {
    match written {
        Tree::Nothing => Ok(None),
        Tree::Text(text) if text.is_empty() => Ok(None),
        Tree::Text(text) => Ok(Some(text.clone())),
        _ => Err("its password is not text".to_owned()),
    }
}

fn unknown_kind(kind: &str) -> String {
    format!("it uses {kind}, but only open networks and those with a shared password are read from this file")
}
