//! Parses the `[card]` part of `bramble.toml`.

use std::{borrow::Cow, collections::BTreeMap};

use api::settings::file::{
    SettingsProblem,
    parts::{self, LineKind},
    sections::{self, Section, read_string},
};
use toml::Spanned;
use toml::de::{DeTable, DeValue};

use super::{Card, values, wifi};

/// The keys whose values are lists.
const LISTS: [&str; 5] = [
    "wifi",
    "ssh_keys",
    "time_servers",
    "dns_servers",
    "proxy_exceptions",
];

/// Parses the `[card]` part, and returns its valid settings and any problems.
pub fn read(text: &str) -> (Card, Vec<SettingsProblem>) {
    let mut reader = Reader::default();
    let mut below_card = false;
    for section in sections::sections(text, |kind| {
        matches!(kind, LineKind::CardHeader | LineKind::CardKey)
    }) {
        below_card |= section.kind == LineKind::CardHeader;
        reader.section(&section, below_card || section.kind != LineKind::CardKey);
    }
    let conflicts = reader.card.network.conflicts(|key| reader.seen.contains_key(key));
    for (key, problem) in conflicts {
        let line = reader.seen.get(key).copied().unwrap_or_default();
        reader.report(line, format!("{key}: {problem}"));
    }
    reader.complaints.sort_by_key(|complaint| complaint.line);
    (reader.card, reader.complaints)
}

#[derive(Default)]
struct Reader {
    card: Card,
    complaints: Vec<SettingsProblem>,
    /// The line on which each key first appears.
    seen: BTreeMap<String, usize>,
}

impl Reader {
    fn report(&mut self, line: usize, message: String) {
        self.complaints.push(SettingsProblem { line, message });
    }

    fn section(&mut self, chunk: &Section<'_>, is_in_card_table: bool) {
        self.complaints.extend(chunk.problem.clone());
        for (key, value) in &chunk.table {
            match value.get_ref() {
                DeValue::Table(entries) if parts::is_card(key.get_ref()) => self.entries(chunk, entries),
                DeValue::Array(tables) if parts::is_card(key.get_ref()) => {
                    for table in tables {
                        if let DeValue::Table(entries) = table.get_ref() {
                            self.entries(chunk, entries);
                        }
                    }
                }
                _ => {
                    if !is_in_card_table {
                        let message = format!(
                            "`{}` belongs below the [card] line; it is applied anyway",
                            key.get_ref()
                        );
                        self.report(chunk.line(key.span().start), message);
                    }
                    self.entry(chunk, key, value);
                }
            }
        }
    }

    fn entries(&mut self, section: &Section<'_>, entries: &DeTable<'_>) {
        for (key, value) in entries {
            self.entry(section, key, value);
        }
    }

    fn entry(&mut self, section: &Section<'_>, key: &Spanned<Cow<'_, str>>, value: &Spanned<DeValue<'_>>) {
        let line = section.line(key.span().start);
        let key = key.get_ref().as_ref();
        let is_list = LISTS.contains(&key);
        if is_list || key == "addresses" {
            self.seen.entry(key.to_owned()).or_insert(line);
        }
        let result = match (key, value.get_ref()) {
            (_, DeValue::Array(items)) if is_list => {
                for item in items {
                    if section.is_complete(item)
                        && let Err(message) = self.add_item(key, item.get_ref())
                    {
                        self.report(section.line(item.span().start), message);
                    }
                }
                Ok(())
            }
            _ if !section.is_complete(value) => Ok(()),
            (_, value) if is_list => self.add_item(key, value),
            ("addresses", DeValue::Table(entries)) => {
                self.addresses(section, entries);
                Ok(())
            }
            ("addresses", _) => {
                Err("addresses must have the form addresses = { pi-7f2a = \"192.168.1.21/24\" }".to_owned())
            }
            (_, value) => match self.seen.get(key) {
                Some(first) => Err(sections::set_twice(key, *first)),
                None => {
                    self.seen.insert(key.to_owned(), line);
                    self.set_value(key, value)
                }
            },
        };
        if let Err(message) = result {
            self.report(line, message);
        }
    }

    /// Reads the `addresses` table in file order, so that an address that is listed twice goes to the Pi listed first.
    fn addresses(&mut self, section: &Section<'_>, entries: &DeTable<'_>) {
        let mut entries: Vec<_> = entries.iter().collect();
        entries.sort_by_key(|(pi, _)| pi.span().start);
        for (pi, address) in entries {
            let assigned = read_string(pi.get_ref(), address.get_ref())
                .and_then(|address| self.card.network.assign(pi.get_ref(), &address));
            if let Err(problem) = assigned {
                self.report(section.line(pi.span().start), format!("addresses: {problem}"));
            }
        }
    }

    fn network_setting(&mut self, key: &str, value: &DeValue<'_>) -> Result<(), String> {
        let set = self.card.network.set(key, &read_string(key, value)?);
        set.map_err(|problem| format!("{key}: {problem}"))
    }

    /// Adds one item to a list setting. A single item may be written without brackets.
    fn add_item(&mut self, key: &str, value: &DeValue<'_>) -> Result<(), String> {
        if key == "wifi" {
            self.card.wifi.push(wifi::read(key, value)?);
            return Ok(());
        }
        if key != "ssh_keys" {
            return self.network_setting(key, value);
        }
        let (keys, errors) = values::ssh_keys(&read_string(key, value)?);
        self.card.ssh_keys.extend(keys);
        if errors.is_empty() {
            Ok(())
        } else {
            Err(errors.join("; "))
        }
    }

    fn set_value(&mut self, key: &str, value: &DeValue<'_>) -> Result<(), String> {
        match key {
            "access_point" => {
                let network = wifi::read(key, value)?;
                if network.password.is_none() {
                    return Err("access_point needs a password of at least 8 characters".to_owned());
                }
                self.card.access_point = Some(network);
            }
            "country" => self.card.country = Some(values::country(&read_string(key, value)?)?),
            "time_zone" => self.card.time_zone = Some(values::time_zone(&read_string(key, value)?)?),
            "container_addresses" => {
                let text = read_string(key, value)?;
                self.card.container_addresses = Some(values::private_block(&text).ok_or_else(|| {
                    format!("container_addresses = \"{text}\" must be a private block such as 10.203.0.0/16")
                })?);
            }
            "address" | "gateway" | "proxy" | "proxy_ca" => self.network_setting(key, value)?,
            wifi_key if parts::NETWORK_KEYS.contains(&wifi_key) => {
                return Err(format!(
                    "`{wifi_key}` must be part of a network: write wifi = [{{ ssid = \"…\", password = \
                     \"…\" }}]"
                ));
            }
            unknown => {
                return Err(format!(
                    "`{unknown}` is not a [card] setting and has no effect; the valid settings are {} (node \
                     settings belong above [card])",
                    parts::CARD_KEYS.join(", ")
                ));
            }
        }
        Ok(())
    }
}
