//! Splits a `bramble.toml` into the node's settings and the `[card]` settings. Only the start of each line is examined,
//! so that an invalid line does not affect other lines.

/// The keys of the `[card]` table.
pub const CARD_KEYS: [&str; 14] = [
    "wifi",
    "access_point",
    "country",
    "time_zone",
    "ssh_keys",
    "container_addresses",
    "time_servers",
    "address",
    "addresses",
    "gateway",
    "dns_servers",
    "proxy",
    "proxy_exceptions",
    "proxy_ca",
];

/// The keys of a Wi-Fi network.
pub const NETWORK_KEYS: [&str; 8] = [
    "ssid",
    "password",
    "hidden",
    "identity",
    "anonymous_identity",
    "ca",
    "server_name",
    "method",
];

/// The kind of a line, judging by how it starts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LineKind {
    /// `[card]`, `[[card.wifi]]` and the like.
    CardHeader,
    /// The header of a table other than `[card]` and its subtables.
    OtherHeader,
    /// A key of the `[card]` table, written like `country =`, `card.country =` or `[wifi]`.
    CardKey,
    /// A Wi-Fi network's key, such as `ssid =`, either alone or within a multi-line value.
    NetworkKey,
    /// A key that does not belong to the `[card]` table.
    OtherKey,
    /// The continuation of a value, or any other line without a key.
    Continuation,
}

/// Classifies the beginning of `line`.
pub(super) fn line_kind(line: &str) -> LineKind {
    let line = line.trim_start_matches('\u{feff}').trim_start();
    if let Some(rest) = line.strip_prefix('[') {
        return match first_word(rest.trim_start_matches('[')) {
            // This bracket opens a nested list, not a table header.
            None => LineKind::Continuation,
            Some((word, _)) if is_card(word) => LineKind::CardHeader,
            // `[wifi]` written instead of `[card.wifi]`.
            Some((word, _)) if CARD_KEYS.contains(&word) => LineKind::CardKey,
            Some((_, rest)) if rest.starts_with([']', '.']) => LineKind::OtherHeader,
            Some(_) => LineKind::Continuation,
        };
    }
    match first_word(line) {
        Some((word, rest)) if rest.starts_with('=') => match word {
            word if CARD_KEYS.contains(&word) => LineKind::CardKey,
            word if NETWORK_KEYS.contains(&word) => LineKind::NetworkKey,
            _ => LineKind::OtherKey,
        },
        Some((word, rest)) if rest.starts_with('.') && is_card(word) => LineKind::CardKey,
        Some((_, rest)) if rest.starts_with('.') && rest.contains('=') => LineKind::OtherKey,
        _ => LineKind::Continuation,
    }
}

/// Whether `name` refers to the `[card]` table. Case is ignored, because no other table could be meant.
pub fn is_card(name: &str) -> bool {
    name.eq_ignore_ascii_case("card")
}

/// Splits `text` into its first word, which may be quoted, and the rest.
fn first_word(text: &str) -> Option<(&str, &str)> {
    let text = text.trim_start();
    let (word, rest) = match text.strip_prefix(['"', '\'']) {
        Some(quoted) => quoted.split_once(['"', '\''])?,
        None => {
            let is_part = |letter: char| letter.is_alphanumeric() || matches!(letter, '_' | '-');
            text.split_at(text.find(|letter| !is_part(letter)).unwrap_or(text.len()))
        }
    };
    (!word.is_empty()).then_some((word, rest.trim_start()))
}

/// Splits a `bramble.toml` into the node's settings and the `[card]` settings. Both parts keep the original line
/// numbers.
pub fn split(text: &str) -> (String, String) {
    let (mut node, mut card) = (String::new(), String::new());
    let (mut in_card_table, mut is_card_line) = (false, false);
    for line in text.lines() {
        match line_kind(line) {
            LineKind::CardHeader => in_card_table = true,
            LineKind::OtherHeader => in_card_table = false,
            _ => {}
        }
        is_card_line = match line_kind(line) {
            _ if in_card_table => true,
            // Accept a `[card]` key even outside that table. This is unambiguous, because no node setting has the same
            // name.
            LineKind::CardKey | LineKind::NetworkKey => true,
            LineKind::OtherKey | LineKind::OtherHeader => false,
            _ => is_card_line,
        };
        if is_card_line {
            card += line;
        } else {
            node += line;
        }
        node.push('\n');
        card.push('\n');
    }
    (node, card)
}
