//! Reads the system's lines of a `bramble.toml`.
//!
//! Each key is parsed by itself, with the lines that follow it, so that an unclosed bracket costs only its own value.

use std::{borrow::Cow, collections::BTreeMap};

use api::settings::SettingsProblem;
use toml::Spanned;
use toml::de::{DeTable, DeValue};

use super::{
    Card, Wifi,
    parts::{self, Begins},
    values,
};

/// Reads the valid settings in the card's part, and reports the others.
pub fn read(text: &str) -> (Card, Vec<SettingsProblem>) {
    let mut reader = Reader::default();
    let mut below_card = false;
    let mut piece = String::new();
    // Of the piece: its first line, and whether it is in the right place.
    let (mut first, mut at_home) = (0, true);
    for (number, line) in text.lines().enumerate() {
        let begins = parts::begins(line);
        if matches!(begins, Begins::CardHeader | Begins::CardKey) {
            reader.piece(&piece, first, at_home);
            piece.clear();
            first = number;
            below_card |= begins == Begins::CardHeader;
        }
        if piece.trim().is_empty() {
            at_home = below_card || begins != Begins::CardKey || is_dotted(line);
        }
        piece += line;
        piece.push('\n');
    }
    reader.piece(&piece, first, at_home);
    reader.complaints.sort_by_key(|complaint| complaint.line);
    (reader.card, reader.complaints)
}

/// Whether it is `card.country = …`, which may stand anywhere.
fn is_dotted(line: &str) -> bool {
    line.split_once('=').is_some_and(|(key, _)| key.contains('.'))
}

#[derive(Default)]
struct Reader {
    card: Card,
    complaints: Vec<SettingsProblem>,
    /// The line of each key that may appear only once.
    seen: BTreeMap<String, usize>,
}

/// A key with its lines.
struct Piece<'a> {
    text: &'a str,
    /// The line of its beginning, counted from 0.
    first: usize,
    /// The start of the unreadable rest: a value that reaches beyond it may be incomplete.
    broken: usize,
}

impl Piece<'_> {
    fn line(&self, at: usize) -> usize {
        let before = self.text.get(..at.min(self.text.len())).unwrap_or(self.text);
        self.first + before.matches('\n').count() + 1
    }

    /// Whether `value` was read completely. Half a network may be another one: without its password, an open one.
    fn is_whole(&self, value: &Spanned<DeValue<'_>>) -> bool {
        let end = value.span().end;
        let written = self.text.get(value.span()).unwrap_or_default();
        match value.get_ref().is_table() {
            // A table below a header has only its header as its place.
            true if written.starts_with('[') => self.broken == usize::MAX,
            // An unclosed list is broken where its last network ends.
            true if written.ends_with('}') => end <= self.broken,
            _ => end < self.broken,
        }
    }
}

impl Reader {
    fn complain(&mut self, line: usize, words: String) {
        self.complaints.push(SettingsProblem { line, words });
    }

    fn piece(&mut self, text: &str, first: usize, at_home: bool) {
        let (table, errors) = DeTable::parse_recoverable(text);
        let starts = |error: &toml::de::Error| error.span().map_or(0, |span| span.start);
        let mut piece = Piece {
            text,
            first,
            broken: usize::MAX,
        };
        // Of several errors, the first place is the one to mend.
        if let Some(error) = errors.iter().min_by_key(|error| starts(error)) {
            piece.broken = starts(error);
            let words = format!(
                "this line is invalid ({}); the other settings still apply",
                error.message()
            );
            self.complain(piece.line(piece.broken), words);
        }
        for (key, value) in table.get_ref() {
            match value.get_ref() {
                DeValue::Table(entries) if parts::is_card(key.get_ref()) => self.entries(&piece, entries),
                DeValue::Array(tables) if parts::is_card(key.get_ref()) => {
                    for table in tables {
                        if let DeValue::Table(entries) = table.get_ref() {
                            self.entries(&piece, entries);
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
                    self.entry(&piece, key, value);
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
        let good = match (key, value.get_ref()) {
            ("wifi" | "ssh_keys", DeValue::Array(items)) => {
                for item in items {
                    if piece.is_whole(item)
                        && let Err(words) = self.one_of_many(key, item.get_ref())
                    {
                        self.complain(piece.line(item.span().start), words);
                    }
                }
                Ok(())
            }
            _ if !piece.is_whole(value) => Ok(()),
            ("wifi" | "ssh_keys", value) => self.one_of_many(key, value),
            (_, value) => match self.seen.get(key) {
                Some(first) => Err(format!(
                    "`{key}` is set twice; the value on line {first} is used: remove one of them"
                )),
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

    /// Takes an item of a list, which may stand without its brackets.
    fn one_of_many(&mut self, key: &str, value: &DeValue<'_>) -> Result<(), String> {
        if key == "wifi" {
            self.card.wifi.push(wifi(key, value)?);
            return Ok(());
        }
        let (good, wrong) = values::ssh_keys(&read_string(key, value)?);
        self.card.ssh_keys.extend(good);
        match wrong.is_empty() {
            true => Ok(()),
            false => Err(wrong.join("; ")),
        }
    }

    fn take(&mut self, key: &str, value: &DeValue<'_>) -> Result<(), String> {
        match key {
            "access_point" => {
                let made = wifi(key, value)?;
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
            of_a_network if parts::OF_A_NETWORK.contains(&of_a_network) => {
                return Err(format!(
                    "`{of_a_network}` must be part of a network: write wifi = [{{ ssid = \"…\", password = \
                     \"…\" }}]"
                ));
            }
            unknown => {
                return Err(format!(
                    "`{unknown}` is not a [card] setting and has no effect; the valid settings are {} (node \
                     settings belong above [card])",
                    parts::KEYS.join(", ")
                ));
            }
        }
        Ok(())
    }
}

fn read_string(key: &str, value: &DeValue<'_>) -> Result<String, String> {
    match value {
        DeValue::String(text) if !text.trim().is_empty() => Ok(text.trim().to_owned()),
        DeValue::String(_) => Err(format!("{key} is empty: set a value or remove the line")),
        _ => Err(format!("{key} must be in quotes: {key} = \"…\"")),
    }
}

fn wifi(key: &str, value: &DeValue<'_>) -> Result<Wifi, String> {
    let DeValue::Table(entries) = value else {
        return Err(format!(
            "{key} must have the form {key} = {{ ssid = \"…\", password = \"…\" }}"
        ));
    };
    let (mut ssid, mut password, mut hidden) = (None, None, false);
    for (name, value) in entries {
        match (name.get_ref().as_ref(), value.get_ref()) {
            // Spaces count in names and passwords.
            ("ssid", DeValue::String(text)) => ssid = Some(text.as_bytes().to_vec()),
            ("password", DeValue::String(text)) => password = Some(text.clone().into_owned()),
            ("hidden", DeValue::Boolean(value)) => hidden = *value,
            ("hidden", _) => return Err(format!("{key}: hidden must be true or false, without quotes")),
            (known @ ("ssid" | "password"), _) => return Err(format!("{key}: {known} must be in quotes")),
            (other, _) => {
                return Err(format!(
                    "{key}: `{other}` is not a network setting; the valid settings are {}",
                    parts::OF_A_NETWORK.join(", ")
                ));
            }
        }
    }
    Wifi::new(ssid.unwrap_or_default(), password, hidden).map_err(|words| format!("{key}: {words}"))
}
