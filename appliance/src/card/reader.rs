//! Parses the `[card]` part of `bramble.toml`.

use std::{borrow::Cow, collections::BTreeMap};

use api::settings::file::{
    SettingsProblem,
    parts::{self, Begins},
    sections::{self, Piece, read_string},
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
    for piece in sections::pieces(text, |begins| {
        matches!(begins, Begins::CardHeader | Begins::CardKey)
    }) {
        below_card |= piece.begins == Begins::CardHeader;
        reader.piece(&piece, below_card || piece.begins != Begins::CardKey);
    }
    let conflicts = reader.card.network.conflicts(|key| reader.seen.contains_key(key));
    for (key, problem) in conflicts {
        let line = reader.seen.get(key).copied().unwrap_or_default();
        reader.complain(line, format!("{key}: {problem}"));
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
    fn complain(&mut self, line: usize, words: String) {
        self.complaints.push(SettingsProblem { line, words });
    }

    fn piece(&mut self, piece: &Piece<'_>, at_home: bool) {
        self.complaints.extend(piece.problem.clone());
        for (key, value) in &piece.table {
            match value.get_ref() {
                DeValue::Table(entries) if parts::is_card(key.get_ref()) => self.entries(piece, entries),
                DeValue::Array(tables) if parts::is_card(key.get_ref()) => {
                    for table in tables {
                        if let DeValue::Table(entries) = table.get_ref() {
                            self.entries(piece, entries);
                        }
                    }
                }
                _ => {
                    if !at_home {
                        let words = format!(
                            "`{}` belongs below the [card] line; it is applied anyway",
                            key.get_ref()
                        );
                        self.complain(piece.line(key.span().start), words);
                    }
                    self.entry(piece, key, value);
                }
            }
        }
    }

    fn entries(&mut self, piece: &Piece<'_>, entries: &DeTable<'_>) {
        for (key, value) in entries {
            self.entry(piece, key, value);
        }
    }

    fn entry(&mut self, piece: &Piece<'_>, key: &Spanned<Cow<'_, str>>, value: &Spanned<DeValue<'_>>) {
        let line = piece.line(key.span().start);
        let key = key.get_ref().as_ref();
        let is_list = LISTS.contains(&key);
        if is_list || key == "addresses" {
            self.seen.entry(key.to_owned()).or_insert(line);
        }
        let good = match (key, value.get_ref()) {
            (_, DeValue::Array(items)) if is_list => {
                for item in items {
                    if piece.is_complete(item)
                        && let Err(words) = self.one_of_many(key, item.get_ref())
                    {
                        self.complain(piece.line(item.span().start), words);
                    }
                }
                Ok(())
            }
            _ if !piece.is_complete(value) => Ok(()),
            (_, value) if is_list => self.one_of_many(key, value),
            ("addresses", DeValue::Table(entries)) => {
                self.addresses(piece, entries);
                Ok(())
            }
            ("addresses", _) => {
                Err("addresses must have the form addresses = { pi-7f2a = \"192.168.1.21/24\" }".to_owned())
            }
            (_, value) => match self.seen.get(key) {
                Some(first) => Err(sections::set_twice(key, *first)),
                None => {
                    self.seen.insert(key.to_owned(), line);
                    self.take(key, value)
                }
            },
        };
        if let Err(words) = good {
            self.complain(line, words);
        }
    }

    /// Reads the entries in the order of the file, so that the first Pi keeps an address that is listed twice.
    fn addresses(&mut self, piece: &Piece<'_>, entries: &DeTable<'_>) {
        let mut entries: Vec<_> = entries.iter().collect();
        entries.sort_by_key(|(pi, _)| pi.span().start);
        for (pi, address) in entries {
            let assigned = read_string(pi.get_ref(), address.get_ref())
                .and_then(|address| self.card.network.assign(pi.get_ref(), &address));
            if let Err(problem) = assigned {
                self.complain(piece.line(pi.span().start), format!("addresses: {problem}"));
            }
        }
    }

    fn network_setting(&mut self, key: &str, value: &DeValue<'_>) -> Result<(), String> {
        let set = self.card.network.set(key, &read_string(key, value)?);
        set.map_err(|problem| format!("{key}: {problem}"))
    }

    /// Adds one item to a list setting. A single item may be written without brackets.
    fn one_of_many(&mut self, key: &str, value: &DeValue<'_>) -> Result<(), String> {
        if key == "wifi" {
            self.card.wifi.push(wifi::read(key, value)?);
            return Ok(());
        }
        if key != "ssh_keys" {
            return self.network_setting(key, value);
        }
        let (good, wrong) = values::ssh_keys(&read_string(key, value)?);
        self.card.ssh_keys.extend(good);
        if wrong.is_empty() {
            Ok(())
        } else {
            Err(wrong.join("; "))
        }
    }

    fn take(&mut self, key: &str, value: &DeValue<'_>) -> Result<(), String> {
        match key {
            "access_point" => {
                let made = wifi::read(key, value)?;
                if made.password.is_none() {
                    return Err("access_point needs a password of at least 8 characters".to_owned());
                }
                self.card.access_point = Some(made);
            }
            "country" => self.card.country = Some(values::country(&read_string(key, value)?)?),
            "time_zone" => self.card.time_zone = Some(values::time_zone(&read_string(key, value)?)?),
            "container_addresses" => {
                let text = read_string(key, value)?;
                self.card.container_addresses = Some(values::block(&text).ok_or_else(|| {
                    format!("container_addresses = \"{text}\" must be a private block such as 10.203.0.0/16")
                })?);
            }
            "address" | "gateway" | "proxy" | "proxy_ca" => self.network_setting(key, value)?,
            of_a_network if parts::NETWORK_KEYS.contains(&of_a_network) => {
                return Err(format!(
                    "`{of_a_network}` must be part of a network: write wifi = [{{ ssid = \"…\", password = \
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
