//! Converts the files on a card into configuration files for `/run` and a list of problems, without any I/O.
//!
//! - [`read`]: parses and merges the settings from all files.
//! - [`apply`]: generates the configuration.
//! - `cmdline`: warns about kernel options in the wrong file.
//! - `copies`: finds a `bramble.toml` that was renamed.
//! - `network`: the configuration for addresses, DNS, time servers and the proxy.
//! - `wifi`: the configuration of `wpa_supplicant`.

mod cmdline;
mod copies;
mod network;
#[cfg(test)]
mod tests;
mod wifi;

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt::Write as _,
};

use api::{
    settings::file::{self, editors},
    text,
};

pub use self::{
    network::{Assignment, wifi_mac},
    wifi::CONTROL_DIRECTORY,
};
pub use crate::card::MAX_FILE_BYTES;
use crate::{
    card::{self, Card, Certificate, Wifi},
    imager,
};

/// The name of `bramble.toml` after an editor has appended its own extension.
pub const MISNAMED: &str = "bramble.toml.txt";

/// The temporary name that `bramble.toml` has while it is being written. After a power cut, only the temporary file may
/// exist.
pub const UNFINISHED: &str = "bramble.toml.new";

/// The Pi's own address when it acts as a Wi-Fi access point.
pub const ACCESS_POINT_ADDRESS: &str = "10.86.0.1";

/// The default /16 range for containers. It avoids Docker's default, which schools also use, and the ranges of home
/// routers.
const DEFAULT_CONTAINER_BLOCK: [u8; 2] = [10, 203];

/// The /16 range of [`ACCESS_POINT_ADDRESS`]. Containers must not use this range on a Pi that acts as an access point.
const ACCESS_POINT_BLOCK: [u8; 2] = [10, 86];

/// Maximum number of Wi-Fi networks. A key is derived from each network's password, so more networks would slow down a
/// small Pi's boot.
const MAX_NETWORKS: usize = 16;

/// Maximum number of problems to list, so that they fit on a screen.
const MAX_COMPLAINTS: usize = 8;

/// The notice about curly quotes in `bramble.toml`. The portal omits this notice, because the parser accepts such
/// quotes.
const CURLY_QUOTES: &str =
    "bramble.toml: the file contains curly quotes; replace them with straight quotes in a plain text editor";

/// The path of the hosts file, from which an access point answers DNS queries.
pub const HOSTS: &str = "run/bramble/hosts";

/// The card's files and the system details that are read at each boot.
#[derive(Clone, Debug, Default)]
pub struct CardInput {
    /// The contents of the card's files, by lower-case name.
    pub files: BTreeMap<String, Vec<u8>>,
    /// The read error of each unreadable file, keyed by lower-case file name.
    pub unreadable: BTreeMap<String, String>,
    /// The board's serial number, or another identifier if it has none. The default host name is derived from this
    /// value.
    pub serial: String,
    /// The name that the node last used; empty before its first start.
    pub node_name: String,
    /// The installed time zones. If the set is empty, any zone is accepted.
    pub time_zones: BTreeSet<String>,
}

/// The text of the settings file.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SettingsFile {
    /// The file's contents, or an empty string if there is no file.
    pub text: String,
    /// Warnings about parts of the file that were lost or had to be guessed. Each is a sentence that includes the fix.
    pub warnings: Vec<String>,
    /// Notices about harmless irregularities, one sentence each.
    pub notices: Vec<String>,
}

/// The merged settings from all files on a card.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ParsedCard {
    /// The node's settings.
    pub node: file::Settings,
    /// The system's settings, without invalid ones.
    pub card: Card,
    /// The unmodified lines of `bramble.toml` that hold the node's settings.
    pub node_text: String,
    /// The problems found on the card. Each is a sentence that includes the fix.
    pub complaints: Vec<String>,
}

/// The system configuration generated from a card.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Applied {
    /// The mode and contents of each file, by path relative to the root.
    pub files: BTreeMap<String, (u32, String)>,
    /// The target of each symbolic link, by path relative to the root.
    pub links: BTreeMap<String, String>,
    /// The problems found on the card. Each is a sentence that includes the fix.
    pub complaints: Vec<String>,
    /// The portal's host name, without the `.local` suffix.
    pub portal: String,
    /// The Wi-Fi networks to join.
    pub wifi: Vec<Wifi>,
    /// Whether the card names a country for Wi-Fi.
    pub has_country: bool,
    /// The fixed addresses that may apply to this Pi.
    pub assignments: Vec<Assignment>,
    /// Whether the card lists addresses for individual Pis.
    pub lists_addresses: bool,
    /// The name of the Wi-Fi network to create.
    pub access_point: Option<String>,
    /// The first two octets of the containers' address range.
    pub containers: [u8; 2],
    /// The host name.
    pub hostname: String,
    /// The interfaces that the node is restricted to, if any.
    pub interfaces: Vec<String>,
}

impl Applied {
    /// Returns the settings problems, one per line, for the node to report in the portal and the self-test.
    pub fn problems_for_node(&self) -> String {
        let mistakes = self
            .complaints
            .iter()
            .filter(|complaint| *complaint != CURLY_QUOTES);
        mistakes
            .map(|mistake| mistake.replace('\n', " ") + "\n")
            .collect()
    }

    /// Returns the content of [`HOSTS`] for a bramble that is now called `portal`.
    pub fn hosts(&self, portal: &str) -> String {
        hosts(&self.hostname, portal, self.access_point.is_some())
    }
}

/// Returns whether a file with this lower-case name may hold the text of `bramble.toml`.
pub fn is_settings_file(name: &str) -> bool {
    [file::FILE_NAME, UNFINISHED].contains(&name) || copies::is_copy(name)
}

/// Returns whether a file with this lower-case name belongs in [`CardInput::files`].
pub fn is_input_file(name: &str) -> bool {
    is_settings_file(name)
        || copies::ignore_reason(name).is_some()
        || imager::NAMES.contains(&name)
        || cmdline::NAMES.contains(&name)
        || Certificate::is_file_name(name)
}

/// Parses `bramble.toml`, and fills in missing settings from Imager's files. Any file may be missing, truncated or
/// invalid.
pub fn read(input: &CardInput) -> ParsedCard {
    let SettingsFile {
        text,
        warnings,
        notices,
    } = settings_file(input);
    let mut complaints = [warnings, notices].concat();
    let (node_text, card_text) = file::parts::split(&text);
    let (node, errors) = file::read(&node_text);
    complaints.extend(errors.iter().map(ToString::to_string));
    let (mut card, errors) = card::read(&card_text);
    complaints.extend(errors.iter().map(ToString::to_string));
    for name in imager::NAMES {
        if let Some(text) = text_of(input, name, &mut complaints) {
            complaints.extend(imager::fill(&mut card, name, &text));
        }
    }
    complaints.extend(cmdline::ignored(input));
    load_certificates(&mut card, input, &mut complaints);
    if card.wifi.len() > MAX_NETWORKS {
        complaints.push(format!(
            "wifi: {} networks are listed, but only the first {MAX_NETWORKS} are used: remove some",
            card.wifi.len()
        ));
        card.wifi.truncate(MAX_NETWORKS);
    }
    if card.access_point.is_some() && !card.wifi.is_empty() {
        complaints.push(
            "bramble.toml: a Pi cannot both create a Wi-Fi network and join one; it will create its own and \
             needs a cable to reach other networks"
                .to_owned(),
        );
    }
    if card.access_point.is_some() && card.container_addresses == Some(ACCESS_POINT_BLOCK) {
        complaints.push(
            "bramble.toml: container_addresses = \"10.86.0.0/16\" is used by the Wi-Fi network that this Pi creates: \
             choose another block; until then, containers use 10.203.0.0/16"
                .to_owned(),
        );
        card.container_addresses = None;
    }
    card.time_zone = card
        .time_zone
        .and_then(|requested| time_zone(requested, &input.time_zones, &mut complaints));
    shorten(&mut complaints);
    ParsedCard {
        node,
        card,
        node_text,
        complaints,
    }
}

/// Replaces each certificate file name in `card` with that file's content. Removes any Wi-Fi network whose certificate
/// cannot be loaded, because its authentication server could not be verified.
fn load_certificates(card: &mut Card, input: &CardInput, complaints: &mut Vec<String>) {
    let mut load = |setting: &str, certificate: &mut Certificate| {
        let loaded = certificate.load(&input.files);
        loaded
            .map_err(|problem| complaints.push(format!("{setting}: {problem}")))
            .is_ok()
    };
    card.network.proxy_ca.take_if(|ca| !load("proxy_ca", ca));
    card.wifi.retain_mut(|wifi| {
        let setting = format!("Wi-Fi {} is not joined", wifi.name());
        wifi.enterprise
            .as_mut()
            .is_none_or(|enterprise| load(&setting, &mut enterprise.ca))
    });
}

/// Parses the card's files and generates the configuration. Any file may be missing, truncated or invalid.
pub fn apply(input: &CardInput) -> Applied {
    let ParsedCard {
        node,
        card,
        node_text,
        complaints,
    } = read(input);
    let zone = card.time_zone.as_deref().unwrap_or("Etc/UTC");
    let portal = node
        .portal
        .or(node.bramble)
        .unwrap_or_else(|| "bramble".to_owned());
    let hostname = node.node_name.unwrap_or_else(|| host_name(&input.serial));

    let containers = card.container_addresses.unwrap_or(DEFAULT_CONTAINER_BLOCK);
    let names = [hostname.as_str(), &input.node_name, &host_name(&input.serial)];
    let assignments = network::assignments(&card, &input.serial, &names);

    let mut files = BTreeMap::new();
    let mut put = |path: &str, mode: u32, content: String| _ = files.insert(path.to_owned(), (mode, content));
    put("run/bramble/bramble.toml", 0o600, node_text);
    put(
        HOSTS,
        0o644,
        hosts(&hostname, &portal, card.access_point.is_some()),
    );
    put("run/bramble/hostname", 0o644, format!("{hostname}\n"));
    put(
        "run/bramble/daemon.json",
        0o600,
        docker_config(containers, &network::docker_proxies(&card.network)),
    );
    for (path, content) in network::files(&card.network, &assignments, input)
        .into_iter()
        .chain(wifi::authorities(&card))
    {
        put(&path, 0o644, content);
    }
    let environment = network::environment(&card.network);
    if !card.ssh_keys.is_empty() {
        put(
            "run/bramble/authorized_keys",
            0o600,
            card.ssh_keys.join("\n") + "\n",
        );
    }
    if card.access_point.is_some() || !card.wifi.is_empty() {
        put("run/bramble/wpa_supplicant.conf", 0o600, wifi::settings(&card));
    }
    if card.access_point.is_some() {
        put(
            "run/systemd/network/10-access-point.network",
            0o644,
            access_point(),
        );
        put(
            "run/systemd/resolved.conf.d/60-access-point.conf",
            0o644,
            format!("[Resolve]\nDNSStubListenerExtra={ACCESS_POINT_ADDRESS}\n"),
        );
    }
    if !environment.is_empty() {
        put("run/bramble/environment", 0o600, environment);
    }
    let links = [(
        "run/bramble/localtime".to_owned(),
        format!("/usr/share/zoneinfo/{zone}"),
    )]
    .into();
    Applied {
        files,
        links,
        complaints,
        portal,
        // A Pi that acts as an access point does not join other Wi-Fi networks.
        wifi: if card.access_point.is_some() {
            Vec::new()
        } else {
            card.wifi
        },
        has_country: card.country.is_some(),
        assignments,
        lists_addresses: !card.network.addresses.is_empty(),
        access_point: card.access_point.as_ref().map(Wifi::name),
        containers,
        hostname,
        interfaces: node
            .interfaces
            .into_iter()
            .map(|interface| interface.text)
            .collect(),
    }
}

/// Reads `bramble.toml`, even if an editor changed its encoding or name.
pub fn settings_file(input: &CardInput) -> SettingsFile {
    let mut settings = SettingsFile::default();
    let exists = |name| input.files.contains_key(name) || input.unreadable.contains_key(name);
    // An empty temporary file is ignored, because its write was interrupted before any data was stored.
    let is_unfinished = input.files.get(UNFINISHED).is_some_and(|bytes| !bytes.is_empty());
    let primary = if is_unfinished && !exists(file::FILE_NAME) {
        UNFINISHED
    } else {
        file::FILE_NAME
    };
    let name = copies::choose(input, primary, &mut settings);
    let Some(bytes) = bytes_of(input, name, &mut settings.warnings) else {
        return settings;
    };
    if name != file::FILE_NAME {
        settings.notices.push(format!(
            "{name}: the file should be called bramble.toml; it is used anyway"
        ));
    }
    let decoded = editors::decode(bytes);
    settings
        .warnings
        .extend(decoded.problem.map(|problem| format!("{name}: {problem}")));
    if decoded.had_curly_quotes {
        settings.notices.push(CURLY_QUOTES.to_owned());
    }
    settings.text = decoded.text;
    settings
}

/// Returns the decoded text of the file `name`, if it is usable.
fn text_of(input: &CardInput, name: &str, complaints: &mut Vec<String>) -> Option<String> {
    let (text, problem) = text::decode(bytes_of(input, name, complaints)?);
    complaints.extend(problem.map(|message| format!("{name}: {message}")));
    Some(text)
}

fn bytes_of<'a>(input: &'a CardInput, name: &str, complaints: &mut Vec<String>) -> Option<&'a [u8]> {
    if let Some(reason) = input.unreadable.get(name) {
        complaints.push(format!(
            "{name} cannot be read ({reason}), so its settings are ignored: copy the file to the card again, \
             or flash the card again"
        ));
    }
    let bytes = input.files.get(name)?;
    if bytes.len() > MAX_FILE_BYTES {
        complaints.push(format!(
            "{name} is larger than {} KiB and is ignored: remove everything except the settings",
            MAX_FILE_BYTES / 1024
        ));
        return None;
    }
    Some(bytes)
}

/// Looks up `requested` in the installed time zones, ignoring case, and reports an unknown zone.
fn time_zone(
    requested: String,
    installed: &BTreeSet<String>,
    complaints: &mut Vec<String>,
) -> Option<String> {
    if installed.is_empty() || installed.contains(&requested) {
        return Some(requested);
    }
    let matched = installed
        .iter()
        .find(|zone| zone.eq_ignore_ascii_case(&requested));
    if matched.is_none() {
        complaints.push(format!(
            "time_zone = \"{requested}\" is unknown: use a name such as Europe/London; until then, the log uses \
             UTC"
        ));
    }
    matched.cloned()
}

/// Keeps the first few problems and replaces the rest with a count, because a long list is unreadable.
fn shorten(complaints: &mut Vec<String>) {
    let more = complaints.len().saturating_sub(MAX_COMPLAINTS);
    if more > 0 {
        complaints.truncate(MAX_COMPLAINTS);
        complaints.push(format!(
            "and {more} more, which will be shown once these are fixed"
        ));
    }
}

fn host_name(serial: &str) -> String {
    let suffix: String = serial.chars().filter(char::is_ascii_alphanumeric).collect();
    let suffix = suffix
        .get(suffix.len().saturating_sub(4)..)
        .unwrap_or_default()
        .to_ascii_lowercase();
    if suffix.is_empty() {
        "pi".to_owned()
    } else {
        format!("pi-{suffix}")
    }
}

fn hosts(hostname: &str, portal: &str, access_point: bool) -> String {
    let mut text = format!("127.0.0.1 localhost\n::1 localhost\n127.0.1.1 {hostname}\n");
    if access_point {
        // Tablets without mDNS look up either the bare name or the `.local` name through ordinary DNS.
        _ = writeln!(text, "{ACCESS_POINT_ADDRESS} {portal}.local {portal}");
    }
    text
}

/// Returns Docker's `daemon.json`: the container address range and proxy from the card, followed by the fixed options
/// from `docker.json`, which the tests also use.
fn docker_config(block: [u8; 2], proxies: &str) -> String {
    let [first, second] = block;
    let shared = include_str!("../docker.json").trim_start_matches("{\n");
    format!(
        r#"{{
  "bip": "{first}.{second}.0.1/24",
  "default-address-pools": [{{"base": "{first}.{second}.128.0/17", "size": 24}}],
{proxies}{shared}"#
    )
}

fn access_point() -> String {
    // DHCP offers no default route, so tablets keep their own Internet connection.
    format!(
        "[Match]\nName=wlan0\n\n[Network]\nAddress={ACCESS_POINT_ADDRESS}/24\nDHCPServer=yes\nIPv6AcceptRA=no\n\
         ConfigureWithoutCarrier=yes\n\n[DHCPServer]\nPoolOffset=10\nPoolSize=240\nEmitDNS=yes\nDNS={ACCESS_POINT_ADDRESS}\n\
         EmitRouter=no\nPersistLeases=no\n"
    )
}
