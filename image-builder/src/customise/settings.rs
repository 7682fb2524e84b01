//! Parses and serialises the settings in an image's `bramble.toml`.

use anyhow::{Result, bail};
use api::{
    nodes::facts::EngineKind,
    settings::file::{self as node, DEFAULT_NAME, LocatedString, Peer, SettingsProblem},
};
use appliance::{
    apply::{self, CardInput, SettingsFile},
    card::{self, Card, EnterpriseFields, Wifi},
};

use crate::overlay;

/// The first line of a generated file.
const HEADER: &str = "# Written by bramble-image customise. The same on all cards of this bramble.";

/// The settings on all cards of a class.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Settings {
    /// The node's settings.
    pub node: node::Settings,
    /// The system's settings.
    pub card: Card,
}

impl Settings {
    /// Parses a card's `bramble.toml` as a Pi does. Also returns whether the file has user comments, which rewriting
    /// would lose.
    ///
    /// # Errors
    /// Returns a message for each invalid line, because rewriting would lose those lines too.
    pub fn read(found: &CardInput) -> Result<(Self, bool), Vec<String>> {
        // Ignore harmless quirks in the file, because rewriting removes them.
        let SettingsFile {
            text,
            warnings: doubts,
            ..
        } = apply::settings_file(found);
        let (settings, errors) = Self::parse(&text);
        let errors: Vec<String> = errors.iter().map(ToString::to_string).chain(doubts).collect();
        if !errors.is_empty() {
            return Err(errors);
        }
        let example = overlay::settings();
        let has_comments = text.lines().map(str::trim).any(|line| {
            line.starts_with('#')
                && line != HEADER
                && !example.lines().any(|example_line| example_line == line)
        });
        // If nothing is set, the comments come from the example file, possibly of another version.
        let loses_comments = has_comments && settings != Self::default();
        Ok((settings, loses_comments))
    }

    fn parse(text: &str) -> (Self, Vec<SettingsProblem>) {
        let (for_node, for_card) = node::parts::split(text);
        let (node, mut errors) = node::read(&for_node);
        let (card, card_errors) = card::read(&for_card);
        errors.extend(card_errors);
        (Self { node, card }, errors)
    }

    /// Returns the text of `bramble.toml`, and the settings that result from parsing that text. Parsing normalises
    /// them, for example by converting names to lower case.
    ///
    /// # Errors
    /// If the settings are invalid or too large.
    pub fn toml(&self) -> Result<(String, Self)> {
        let text = self.render();
        let (parsed, errors) = Self::parse(&text);
        // Omit line numbers, because the mistake was made on the command line.
        let mut errors: Vec<String> = errors.into_iter().map(|problem| problem.message).collect();
        if text.len() > apply::MAX_FILE_BYTES {
            errors.push("the settings are larger than 64 KiB: use fewer certificates or keys".to_owned());
        }
        if !errors.is_empty() {
            bail!("{}", errors.join("\n"));
        }
        Ok((text, parsed))
    }

    fn render(&self) -> String {
        let Self { node, card } = self;
        let engine = node.engine.as_ref().map(EngineKind::to_string);
        let block = card
            .container_addresses
            .map(|[first, second]| format!("{first}.{second}.0.0/16"));
        let networks: Vec<String> = card.wifi.iter().map(network).collect();
        let mut text = format!("{HEADER}\n");
        text += &line("bramble", node.bramble.as_deref());
        text += &line("join_key", node.join_key.as_deref());
        text += &line("first_visit_code", node.first_visit_code.as_deref());
        text += &line("admin_password_hash", node.admin_password_hash.as_deref());
        text += &line("admin_password", node.admin_password.as_deref());
        text += &line("portal", node.portal.as_deref());
        text += &line("node_name", node.node_name.as_deref());
        text += &line("docker", node.docker.as_deref());
        text += &line("engine", engine.as_deref());
        text += &list("interfaces", &texts(&node.interfaces));
        text += &list("peers", &node.peers.iter().map(peer_address).collect::<Vec<_>>());
        text += &list(
            "light",
            &Vec::from_iter(node.lights.iter().map(ToString::to_string)),
        );
        if let Some(port) = node.https_port {
            text += &format!("https_port = {port}\n");
        }

        text += "\n[card]\n";
        if !networks.is_empty() {
            text += &format!("wifi = [{}]\n", networks.join(", "));
        }
        if let Some(access_point) = &card.access_point {
            text += &format!("access_point = {}\n", network(access_point));
        }
        text += &line("country", card.country.as_deref());
        text += &line("time_zone", card.time_zone.as_deref());
        text += &line("container_addresses", block.as_deref());
        text += &super::network::to_toml(&card.network);
        text + &list("ssh_keys", &card.ssh_keys)
    }

    /// Returns the name of the bramble.
    pub fn name(&self) -> &str {
        self.node.bramble.as_deref().unwrap_or(DEFAULT_NAME)
    }

    /// Returns the portal's URL.
    pub fn address(&self) -> String {
        format!(
            "http://{}.local/",
            self.node.portal.as_deref().unwrap_or(self.name())
        )
    }

    /// Returns sign-in instructions for the first user.
    pub fn how_to_sign_in(&self) -> String {
        match (&self.node.admin_password_hash, &self.node.first_visit_code) {
            (None, Some(code)) => format!("first-visit code: {code}"),
            _ => "sign in as admin".to_owned(),
        }
    }

    /// Returns the Wi-Fi network that users should join: the Pi's own access point, or else the first network that the
    /// Pi joins.
    pub fn network(&self) -> Option<String> {
        let wifi = self.card.access_point.as_ref().or(self.card.wifi.first())?;
        Some(String::from_utf8_lossy(&wifi.ssid).into_owned())
    }
}

fn texts(written: &[LocatedString]) -> Vec<String> {
    written.iter().map(|written| written.text.clone()).collect()
}

fn peer_address(peer: &Peer) -> String {
    if peer.host.contains(':') {
        format!("[{}]:{}", peer.host, peer.port)
    } else {
        format!("{}:{}", peer.host, peer.port)
    }
}

fn network(wifi: &Wifi) -> String {
    let mut parts = vec![format!("ssid = {}", quoted(&String::from_utf8_lossy(&wifi.ssid)))];
    parts.extend(
        wifi.password
            .as_deref()
            .map(|password| format!("password = {}", quoted(password))),
    );
    parts.extend(wifi.hidden.then(|| "hidden = true".to_owned()));
    let fields = wifi
        .enterprise
        .as_ref()
        .map(EnterpriseFields::from)
        .unwrap_or_default();
    for (key, value) in [
        ("identity", fields.identity),
        ("anonymous_identity", fields.anonymous_identity),
        ("method", fields.method),
        ("server_name", fields.server_name),
        ("ca", fields.ca),
    ] {
        parts.extend(value.map(|value| format!("{key} = {}", quoted(&value))));
    }
    format!("{{ {} }}", parts.join(", "))
}

pub(super) fn quoted(text: &str) -> String {
    let mut quoted = String::from("\"");
    for letter in text.chars() {
        match letter {
            '"' | '\\' => quoted.extend(['\\', letter]),
            '\n' => quoted += "\\n",
            letter if letter.is_control() => quoted += &format!("\\u{:04x}", u32::from(letter)),
            letter => quoted.push(letter),
        }
    }
    quoted + "\""
}

/// Formats a `key = "value"` line, or returns an empty string for `None`.
pub(super) fn line(key: &str, value: Option<&str>) -> String {
    value.map_or_else(String::new, |value| format!("{key} = {}\n", quoted(value)))
}

/// Formats a `key = [...]` line, or returns an empty string for an empty list.
pub(super) fn list(key: &str, texts: &[String]) -> String {
    let quoted: Vec<String> = texts.iter().map(|text| quoted(text)).collect();
    if texts.is_empty() {
        String::new()
    } else {
        format!("{key} = [{}]\n", quoted.join(", "))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Reads the settings of a card that holds only this file.
    fn read(name: &str, bytes: &[u8]) -> Result<(Settings, bool), Vec<String>> {
        Settings::read(&CardInput {
            files: [(name.to_owned(), bytes.to_vec())].into(),
            ..CardInput::default()
        })
    }

    /// Removes line numbers, which differ between files with the same settings.
    fn without_lines(mut settings: Settings) -> Settings {
        let written = settings.node.interfaces.iter_mut();
        written.for_each(|written| written.line = 0);
        settings
    }

    #[test]
    fn every_setting_round_trips() {
        let uncommented: String = overlay::settings()
            .lines()
            .map(|line| line.strip_prefix("#: ").unwrap_or(line).to_owned() + "\n")
            .collect::<String>()
            .replace(
                "\"192.168.1.20\"",
                "\"192.168.1.20\", \"[fe80::1%eth0]:7000\", \"10.0.0.1:99\"",
            )
            .replace(
                "ssid = \"School\"",
                "hidden = true, ssid = \" Tom & \\\"Jerry\\\"\\\\ \"",
            );
        let (before, lost) = read(node::FILE_NAME, uncommented.as_bytes()).unwrap();
        assert!(!lost);
        assert_eq!((before.node.peers.len(), before.card.wifi[0].hidden), (4, true));
        let (text, after) = before.toml().unwrap();
        assert_eq!(without_lines(before.clone()), without_lines(after));
        assert_eq!(
            without_lines(read(node::FILE_NAME, text.as_bytes()).unwrap().0),
            without_lines(before)
        );
    }

    #[test]
    fn user_comments_are_distinguished_from_generated_comments() {
        for (text, lost) in [
            ("# mine\nbramble = \"a\"\n", true),
            ("# of another version\n", false),
            ("bramble = \"a\"\n", false),
        ] {
            assert_eq!(read(node::FILE_NAME, text.as_bytes()).unwrap().1, lost, "{text}");
        }
        let (settings, _) = read(node::FILE_NAME, b"bramble = \"a\"").unwrap();
        let (text, _) = settings.toml().unwrap();
        assert!(!read(node::FILE_NAME, text.as_bytes()).unwrap().1);
    }

    #[test]
    fn utf16_file_with_crlf_is_accepted() {
        let text = "bramble = \"class-4b\"\r\n[card]\r\ncountry = \"GB\"\r\n";
        let utf16: Vec<u8> = [0xff, 0xfe]
            .into_iter()
            .chain(text.encode_utf16().flat_map(u16::to_le_bytes))
            .collect();
        let (settings, _) = read(node::FILE_NAME, &utf16).unwrap();
        assert_eq!(settings.name(), "class-4b");
        assert_eq!(settings.card.country.as_deref(), Some("GB"));
    }

    #[test]
    fn curly_quotes_and_misnamed_files_are_accepted() {
        let text = "bramble = ‘class-4b’\n".as_bytes();
        for name in [node::FILE_NAME, apply::MISNAMED] {
            let (settings, _) = read(name, text).unwrap();
            assert_eq!(settings.name(), "class-4b", "{name}");
        }
        assert_eq!(
            Settings::read(&CardInput::default()),
            Ok((Settings::default(), false))
        );
    }

    #[test]
    fn oversized_and_wrongly_encoded_files_are_rejected() {
        for name in [node::FILE_NAME, apply::MISNAMED] {
            let long = "#".repeat(apply::MAX_FILE_BYTES + 1);
            let errors = read(name, long.as_bytes()).unwrap_err();
            assert!(errors[0].contains("larger than 64 KiB"), "{errors:?}");
            let errors = read(name, b"node_name = \"k\"\n# K\xe4se\n").unwrap_err();
            assert!(errors[0].contains("not encoded as UTF-8"), "{errors:?}");
        }
    }
}
