//! Parses `bramble.toml`, the settings file that users can put on an SD card before its first boot.
//!
//! A mistake never stops the node. Each mistake is reported with its line number and a fix, and the remaining settings
//! apply. All keys are optional. docs/reference/bramble.toml is the documented example, and is tested.
//!
//! [`editors`] decodes the file, [`parts`] separates the node's settings from the operating system's settings under
//! `[card]`, and [`sections`] parses both.
//!
//! The `appliance` crate interprets the `[card]` settings, `node` finds and reads the file, and `image-builder` writes
//! it to cards.

pub mod editors;
pub mod parts;
pub mod sections;

use std::{collections::BTreeMap, fmt, net::SocketAddr};

use toml::{Spanned, de::DeValue};

use self::{
    parts::LineKind,
    sections::{Section, read_string},
};
use crate::{
    Message, message,
    names::is_host_name,
    nodes::{facts::EngineKind, light::LightConfig},
};

/// Name of the file, on the first partition of a card.
pub const FILE_NAME: &str = "bramble.toml";

/// The default node-to-node port of a peer.
pub const NODE_PORT: u16 = 7443;

/// The name of a new bramble if the first node's settings do not specify one.
pub const DEFAULT_NAME: &str = "bramble";

/// All known keys. They also serve as suggestions for misspelt ones.
const KEYS: [&str; 13] = [
    "bramble",
    "portal",
    "join_key",
    "node_name",
    "first_visit_code",
    "admin_password",
    "admin_password_hash",
    "interfaces",
    "peers",
    "engine",
    "docker",
    "light",
    "https_port",
];

/// The minimum length of a join key, in characters. Five words are long enough, but a single word or a date is not.
pub const MIN_JOIN_KEY_CHARS: usize = 16;

/// The maximum length of a join key, in characters. Anything longer is probably a file pasted by mistake.
pub const MAX_JOIN_KEY_CHARS: usize = 256;

/// A string from the file with its line number, for reporting problems later.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LocatedString {
    /// The line, counted from 1.
    pub line: usize,
    /// The text.
    pub text: String,
}

/// The settings on a card. `None` and empty mean "not set".
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Settings {
    /// The name to use if this node creates a new bramble.
    pub bramble: Option<String>,
    /// The `.local` name of the portal, if it differs from the bramble's name.
    pub portal: Option<String>,
    /// The join key. Its length has been validated.
    pub join_key: Option<String>,
    /// The node's name.
    pub node_name: Option<String>,
    /// The code that is needed to set the first admin password.
    pub first_visit_code: Option<String>,
    /// Hash of the admin password, if it was chosen beforehand.
    pub admin_password_hash: Option<String>,
    /// A replacement for a forgotten admin password. Each value resets the password only once.
    pub admin_password: Option<String>,
    /// Network interfaces on which nodes look for each other; if empty, all physical ones.
    pub interfaces: Vec<LocatedString>,
    /// Other nodes, for networks that filter multicast: `address`, `address:port` or `name`.
    pub peers: Vec<Peer>,
    /// The engine that runs replicas.
    pub engine: Option<EngineKind>,
    /// The address of Docker Engine.
    pub docker: Option<String>,
    /// The status lights.
    pub lights: Vec<LightConfig>,
    /// The HTTPS port. 0 disables HTTPS.
    pub https_port: Option<u16>,
}

impl fmt::Debug for Settings {
    /// Omits join key, code, hash and password.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Settings")
            .field("bramble", &self.bramble)
            .field("node_name", &self.node_name)
            .finish_non_exhaustive()
    }
}

/// An address at which another node may be reachable.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Peer {
    /// An IP address or host name.
    pub host: String,
    /// The node-to-node port.
    pub port: u16,
}

impl From<SocketAddr> for Peer {
    fn from(address: SocketAddr) -> Self {
        Self {
            host: match address {
                SocketAddr::V6(v6) if v6.scope_id() != 0 => format!("{}%{}", v6.ip(), v6.scope_id()),
                address => address.ip().to_string(),
            },
            port: address.port(),
        }
    }
}

impl Peer {
    /// Parses `192.168.1.20`, `192.168.1.20:7443`, `[fe80::1%eth0]:7443` or `pi-4b-7f2a.local`.
    ///
    /// # Errors
    /// Returns a message that explains why `text` is invalid.
    pub fn parse(text: &str) -> Result<Self, String> {
        if let Some(address) = text
            .parse::<SocketAddr>()
            .ok()
            .filter(|address| address.port() > 0)
        {
            return Ok(address.into());
        }
        if let Some((host, port)) = ip_and_port(text) {
            return Ok(Self {
                host: host.to_owned(),
                port,
            });
        }
        // Brackets or an interface suffix indicate a malformed address rather than a host name.
        if text.contains(['[', ']', '%']) {
            return Err(invalid_address(text));
        }
        let (name, port) = match text.split_once(':') {
            None => (text, NODE_PORT),
            Some((name, port)) => (
                name,
                port.parse()
                    .map_err(|_| format!("invalid port `{port}`: use a number from 1 to 65535"))?,
            ),
        };
        let is_label = |label: &str| {
            !label.is_empty()
                && label
                    .bytes()
                    .all(|byte| byte.is_ascii_alphanumeric() || byte == b'-')
        };
        // A string of only digits and dots is a malformed address, not a host name.
        let is_name = name.contains(|c: char| !c.is_ascii_digit() && c != '.');
        if is_name && name.split('.').all(is_label) && port > 0 {
            Ok(Self {
                host: name.to_owned(),
                port,
            })
        } else {
            Err(invalid_address(text))
        }
    }
}

fn invalid_address(text: &str) -> String {
    format!("`{text}` is not a valid address: use one such as 192.168.1.20 or pi-4b-7f2a.local")
}

/// Parses an IPv6 address with or without brackets, port and interface, or a bare IPv4 address.
fn ip_and_port(text: &str) -> Option<(&str, u16)> {
    let (host, port) = match text.strip_prefix('[') {
        None => (text, NODE_PORT),
        Some(rest) => match rest.split_once(']')? {
            (host, "") => (host, NODE_PORT),
            (host, port) => (
                host,
                port.strip_prefix(':')?.parse().ok().filter(|port| *port > 0)?,
            ),
        },
    };
    let (ip, interface) = host.split_once('%').unwrap_or((host, "eth0"));
    let is_ip = if host.contains('%') {
        ip.parse::<std::net::Ipv6Addr>().is_ok()
    } else {
        ip.parse::<std::net::IpAddr>().is_ok()
    };
    let is_interface = !interface.is_empty() && !interface.contains(|c: char| c.is_whitespace() || c == '/');
    (is_ip && is_interface).then_some((host, port))
}

/// One problem in a file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SettingsProblem {
    /// The line, counted from 1.
    pub line: usize,
    /// The problem and its fix, as a clause without a full stop.
    pub message: String,
}

impl fmt::Display for SettingsProblem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{FILE_NAME}, line {}: {}", self.line, self.message)
    }
}

/// Returns a description of a mistake in the settings file, and how to fix it. The portal and the self-test show both.
pub fn explain(problem: String) -> (Message, Message) {
    (
        message!(
            "card.settings-mistake",
            "This Pi's settings have a mistake: {problem}.",
            problem
        ),
        message!(
            "card.settings-mistake-fix",
            "Correct `bramble.toml` on its card, then restart the Pi."
        ),
    )
}

/// Returns the valid settings in `text`, and the problems.
pub fn read(text: &str) -> (Settings, Vec<SettingsProblem>) {
    // Skip the byte order mark that Notepad writes.
    let text = text.trim_start_matches('\u{feff}');
    let mut reader = Reader::default();
    for section in sections::sections(text, |kind| kind != LineKind::Continuation) {
        reader.problems.extend(section.problem.clone());
        for (key, value) in &section.table {
            let line = section.line(key.span().start);
            let key = key.get_ref().as_ref();
            let is_known = KEYS.contains(&key);
            // An invalid line may be part of a password, so do not quote it in an "unknown key" message.
            if !is_known && !section.is_complete(value) {
                continue;
            }
            let result = match reader.lines.get(key) {
                Some(first) => Err(sections::set_twice(key, *first)),
                None => reader.apply(&section, key, value),
            };
            // Do not record a table header such as `[bramble]`, or a later `bramble = …` would be rejected as a
            // duplicate.
            if is_known && !value.get_ref().is_table() {
                reader.lines.entry(key.to_owned()).or_insert(line);
            }
            if let Err(message) = result {
                reader.report(line, message);
            }
        }
    }
    reader.check_node_name();
    reader.problems.sort_by_key(|problem| problem.line);
    reader.problems.dedup();
    (reader.settings, reader.problems)
}

#[derive(Default)]
struct Reader {
    settings: Settings,
    problems: Vec<SettingsProblem>,
    /// The line on which each key first appears.
    lines: BTreeMap<String, usize>,
}

impl Reader {
    fn report(&mut self, line: usize, message: String) {
        self.problems.push(SettingsProblem { line, message });
    }

    fn apply(
        &mut self,
        section: &Section<'_>,
        key: &str,
        spanned: &Spanned<DeValue<'_>>,
    ) -> Result<(), String> {
        let value = spanned.get_ref();
        match key {
            "bramble" => self.settings.bramble = Some(name(key, value)?),
            "portal" => self.settings.portal = Some(name(key, value)?),
            "node_name" => match name(key, value)? {
                reserved if reserved == "localhost" => {
                    return Err("node_name = \"localhost\" is reserved: choose another name".to_owned());
                }
                name => self.settings.node_name = Some(name),
            },
            "join_key" => self.settings.join_key = Some(join_key(read_string(key, value)?)?),
            "first_visit_code" => {
                let code = read_string(key, value)?;
                if code.chars().count() < 8 {
                    return Err(
                        "first_visit_code needs at least 8 characters: choose a longer one".to_owned(),
                    );
                }
                self.settings.first_visit_code = Some(code);
            }
            "admin_password_hash" => {
                let hash = read_string(key, value)?;
                if !is_password_hash(&hash) {
                    return Err(
                        "admin_password_hash is not a hash created by bramble-image: remove the line to choose the password on your first visit"
                            .to_owned(),
                    );
                }
                self.settings.admin_password_hash = Some(hash);
            }
            "admin_password" => {
                let password = read_string(key, value)?;
                if password.chars().count() < 8 {
                    return Err("admin_password needs at least 8 characters: choose a longer one".to_owned());
                }
                self.settings.admin_password = Some(password);
            }
            "docker" => self.settings.docker = Some(read_string(key, value)?),
            "engine" => {
                self.settings.engine = Some(match read_string(key, value)?.as_str() {
                    "docker" => EngineKind::Docker,
                    "process" => EngineKind::Process,
                    other => {
                        return Err(format!(
                            "engine = \"{other}\" is not supported: use \"docker\" or \"process\""
                        ));
                    }
                });
            }
            "https_port" => {
                let number = value.as_integer();
                let port =
                    number.and_then(|number| u16::from_str_radix(number.as_str(), number.radix()).ok());
                let invalid =
                    "https_port must be a number up to 65535 without quotes, such as 443; 0 disables HTTPS";
                self.settings.https_port = Some(port.ok_or(invalid)?);
            }
            "interfaces" => self.settings.interfaces = self.list(section, key, spanned)?,
            "light" => {
                for item in self.list(section, key, spanned)? {
                    self.add_light(&item);
                }
            }
            "peers" => {
                for LocatedString { line, text } in self.list(section, key, spanned)? {
                    match Peer::parse(&text) {
                        Ok(peer) => self.settings.peers.push(peer),
                        Err(error) => self.report(line, format!("peers: {error}")),
                    }
                }
            }
            unknown => return Err(unknown_key(unknown)),
        }
        Ok(())
    }

    /// Adds a light. If it is invalid, the on-board LED takes its place.
    fn add_light(&mut self, item: &LocatedString) {
        let light = item.text.parse().unwrap_or_else(|error| {
            self.report(item.line, format!("light: {error}"));
            LightConfig::Onboard
        });
        let lights = &mut self.settings.lights;
        let is_onboard =
            |light: &LightConfig| matches!(light, LightConfig::Onboard | LightConfig::OnboardInverted);
        let mut used_pins = lights.iter().flat_map(LightConfig::pins).copied();
        if let Some(pin) = used_pins.find(|pin| light.pins().contains(pin)) {
            self.report(
                item.line,
                format!("light: two lights use GPIO {pin}; only the first is used"),
            );
        } else if light != LightConfig::Onboard || !lights.iter().any(is_onboard) {
            lights.retain(|other| !is_onboard(&light) || !is_onboard(other));
            lights.push(light);
        }
    }

    /// Reports a problem if the node has the same name as the bramble or the portal. Those names must not be tied to
    /// one node.
    fn check_node_name(&mut self) {
        let bramble = self.settings.bramble.as_deref().unwrap_or(DEFAULT_NAME);
        let shared_names = [Some(bramble), self.settings.portal.as_deref()];
        if self.settings.node_name.is_none() || !shared_names.contains(&self.settings.node_name.as_deref()) {
            return;
        }
        let name = self.settings.node_name.take().unwrap_or_default();
        self.report(
            self.lines.get("node_name").copied().unwrap_or_default(),
            format!(
                "node_name = \"{name}\" is already the name of the bramble: choose another name, or remove the line"
            ),
        );
    }

    /// Returns the strings in a list, and reports a problem for each item that is not a string.
    fn list(
        &mut self,
        section: &Section<'_>,
        key: &str,
        value: &Spanned<DeValue<'_>>,
    ) -> Result<Vec<LocatedString>, String> {
        let items = match value.get_ref() {
            DeValue::Array(items) => items.iter().collect(),
            DeValue::String(_) => vec![value],
            _ => return Err(format!("{key} must be a list: {key} = [\"…\", \"…\"]")),
        };
        let is_list = matches!(value.get_ref(), DeValue::Array(_));
        let mut valid = Vec::new();
        for item in items {
            let line = section.line(item.span().start);
            if is_list && !item.get_ref().is_str() {
                self.report(
                    line,
                    format!("{key}: each item must be in quotes: {key} = [\"…\", \"…\"]"),
                );
                continue;
            }
            match read_string(key, item.get_ref()) {
                Ok(text) => valid.push(LocatedString { line, text }),
                Err(message) => self.report(line, message),
            }
        }
        Ok(valid)
    }
}

/// Returns a warning if `join_key` is obviously weak. Such a key stays valid, because existing cards may use it. A key
/// that passes this check can still be weak unless it was chosen randomly.
pub fn weak_join_key(join_key: &str) -> Option<&'static str> {
    let key = join_key.trim().to_lowercase();
    let words = key.split(|c: char| !c.is_alphanumeric());
    let is_short = words.filter(|word| word.len() > 1).count() < 5 && key.chars().count() < 24;
    let is_repetitive = key.chars().collect::<std::collections::BTreeSet<_>>().len() < 8;
    let is_example = key == "otter paper violet engine soup";
    (is_short || is_repetitive || is_example).then_some(
        "the join key may be easy to guess, and anyone on the network can test guesses without being detected: use five random words",
    )
}

/// Checks the length of a join key.
fn join_key(text: String) -> Result<String, String> {
    match text.chars().count() {
        short if short < MIN_JOIN_KEY_CHARS => Err(format!(
            "join_key has {short} characters but needs at least {MIN_JOIN_KEY_CHARS}: use five random words, for example; until then, this node must be admitted manually"
        )),
        long if long > MAX_JOIN_KEY_CHARS => Err(format!(
            "join_key has {long} characters, but the limit is {MAX_JOIN_KEY_CHARS}: use five random words, for example"
        )),
        _ => Ok(text),
    }
}

/// Whether `text` has the form of a hash made by `bramble-image customise`. Verifying a hash with other parameters
/// could take too much memory or time on a Pi.
fn is_password_hash(text: &str) -> bool {
    let is_base64 = |part: &str, length: usize| {
        part.len() == length
            && part
                .bytes()
                .all(|byte| byte.is_ascii_alphanumeric() || matches!(byte, b'+' | b'/'))
    };
    text.strip_prefix("$argon2id$v=19$m=19456,t=2,p=1$")
        .and_then(|rest| rest.split_once('$'))
        .is_some_and(|(salt, hash)| is_base64(salt, 22) && is_base64(hash, 43))
}

fn unknown_key(key: &str) -> String {
    let normalise = |text: &str| text.to_ascii_lowercase().replace(['-', '_', ' '], "");
    let suggestion = KEYS.iter().find(|known| {
        let (known, key) = (normalise(known), normalise(key));
        let is_prefix = known.starts_with(&key) && key.len() > 2;
        is_prefix || key.len() > 3 && strsim::osa_distance(&known, &key) <= 2
    });
    match suggestion {
        Some(known) => format!("unknown key `{key}`; did you mean `{known}`?"),
        None => format!(
            "unknown key `{key}` is ignored; valid keys are {}",
            KEYS.join(", ")
        ),
    }
}

/// Validates a host name for use under `.local`.
fn name(key: &str, value: &DeValue<'_>) -> Result<String, String> {
    let text = read_string(key, value)?;
    let name = text.to_ascii_lowercase();
    if is_host_name(&name) {
        Ok(name)
    } else {
        Err(format!(
            "{key} = \"{text}\" is not a valid host name: use up to 63 letters, digits and hyphens"
        ))
    }
}

#[cfg(test)]
mod tests;
