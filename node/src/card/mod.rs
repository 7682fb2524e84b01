//! Manages the node's files on the SD card. This module reads `bramble.toml` and reports mistakes in it, and its
//! submodules store the node's own state.

pub(crate) mod controller_files;
#[cfg(test)]
mod damage_tests;
pub(crate) mod home;
pub(crate) mod identity_copy;

use std::{collections::BTreeSet, fs, path::PathBuf, sync::Arc};

use api::settings::file::{self, Settings, SettingsProblem, editors, parts};
use tracing::{info, warn};
use transport::join::JoinSecret;

/// The default locations of the file. The first one that exists is used.
const DEFAULT_PATHS: [&str; 3] = [
    "/boot/firmware/bramble.toml",
    "/boot/bramble.toml",
    "/etc/bramble/bramble.toml",
];

/// Reported problems are limited in number and length, because they are sent with every sync.
const MAX_PROBLEMS: usize = 10;
const MAX_PROBLEM_CHARS: usize = 300;

const CARD_SETTINGS_UNUSED: &str = "the [card] settings, such as wifi, apply only to a Bramble SD card: configure this computer itself instead";

/// Reads the settings, from the given file if there is one. Also logs and returns the mistakes on the card.
pub fn read(explicit_path: Option<PathBuf>) -> (Settings, Vec<String>) {
    let path = explicit_path.or_else(|| DEFAULT_PATHS.iter().map(PathBuf::from).find(|path| path.exists()));
    let Some(path) = path else {
        info!("no bramble.toml found; using the defaults");
        return Default::default();
    };
    let (settings, mut problems) = match fs::read(&path) {
        Ok(bytes) => parse(&bytes),
        Err(error) => {
            warn!(place = %path.display(), %error, "failed to read bramble.toml; using the defaults");
            return Default::default();
        }
    };
    // Prefer the problem list from `bramble-firstboot`, if there is one. It covers the whole card, whereas the file
    // parsed here holds only the node's settings.
    if let Ok(all) = fs::read_to_string(path.with_extension("problems")) {
        problems = all.lines().map(str::to_owned).collect();
    }
    problems.iter().for_each(|problem| warn!("{problem}"));
    let shortened = problems
        .iter()
        .map(|problem| problem.chars().take(MAX_PROBLEM_CHARS).collect());
    (settings, shortened.take(MAX_PROBLEMS).collect())
}

/// Parses `bramble.toml`, and returns its settings and the problems found.
fn parse(bytes: &[u8]) -> (Settings, Vec<String>) {
    let decoded = editors::decode(bytes);
    let (for_node, for_card) = parts::split(&decoded.text);
    let (settings, problems) = file::read(&for_node);
    let has_card_settings = for_card
        .lines()
        .any(|line| line.contains('=') && !line.trim_start().starts_with('#'));
    let unused = has_card_settings.then_some(CARD_SETTINGS_UNUSED.to_owned());
    let problems = [decoded.problem, unused]
        .into_iter()
        .flatten()
        .map(|problem| format!("{}: {problem}", file::FILE_NAME))
        .chain(problems.iter().map(ToString::to_string));
    (settings, problems.collect())
}

/// Logs any configured network interfaces that do not exist. The node still uses such an interface as soon as it
/// appears, for example when a Wi-Fi adapter is plugged in later.
pub(crate) fn check_interfaces(settings: &Settings) {
    let available = agent::discovery::interfaces::all();
    for interface in &settings.interfaces {
        if !available.contains(&interface.text) {
            let problem = SettingsProblem {
                line: interface.line,
                message: missing_interface_warning(&interface.text, &available),
            };
            warn!("{problem}");
        }
    }
}

fn missing_interface_warning(name: &str, available: &BTreeSet<String>) -> String {
    let available: Vec<_> = available
        .iter()
        .filter(|name| *name != "lo")
        .map(String::as_str)
        .collect();
    let available = if available.is_empty() {
        "this machine has none".to_owned()
    } else {
        format!("available: {}", available.join(", "))
    };
    format!("interfaces: `{name}` does not currently exist ({available}); check the spelling, or plug it in")
}

/// Returns the secret derived from the join key. A key that is too short is reported and ignored.
pub(crate) fn join_secret(settings: &Settings) -> Option<Arc<JoinSecret>> {
    let key = settings.join_key.as_ref()?;
    if let Some(warning) = file::weak_join_key(key) {
        warn!("bramble.toml, join_key: {warning}");
    }
    match JoinSecret::stretch(key) {
        Ok(secret) => Some(Arc::new(secret)),
        // This error is not expected, because the key's length was checked when `bramble.toml` was parsed.
        Err(error) => {
            warn!("bramble.toml, join_key: {error}");
            None
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn join_key_is_independent_of_file_encoding_and_editor() {
        let clean = "bramble = \"klasse-4b\"\njoin_key = \"Müller Straße fünf rote Äpfel\"\nnode_name = \"fenster\"\n";
        let (expected, problems) = parse(clean.as_bytes());
        assert_eq!(problems, [] as [&str; 0]);
        assert_eq!(
            expected.join_key.as_deref(),
            Some("Müller Straße fünf rote Äpfel")
        );
        let windows = clean.replace('\n', "\r\n");
        let windows: Vec<u8> = windows.chars().map(|c| u8::try_from(c).unwrap()).collect();
        let notepad = [0xfeff].into_iter().chain(clean.encode_utf16());
        let notepad: Vec<u8> = notepad.flat_map(u16::to_le_bytes).collect();
        let phone = clean.replace("= \"", "= “").replace("\"\n", "”\n").into_bytes();
        let mac = clean
            .replace('ü', "u\u{308}")
            .replace('Ä', "A\u{308}")
            .into_bytes();
        let page = clean.replace("Müller ", "Müller\u{a0}").into_bytes();
        let read = |settings: Settings| {
            let tag = join_secret(&settings).unwrap().tag();
            let rest = Settings {
                join_key: None,
                ..settings
            };
            (tag, rest)
        };
        let expected = read(expected);
        assert_eq!(expected.1.node_name.as_deref(), Some("fenster"));
        for saved in [windows, notepad, phone, mac, page] {
            assert_eq!(read(parse(&saved).0), expected, "{saved:?}");
        }
    }

    #[test]
    fn card_section_causes_one_warning_outside_the_sd_card_image() {
        let (settings, problems) =
            parse(b"portal = 'lab'\n[card]\ncountry = 'DE'\nwifi = [\n{ ssid = 'A' },\n]\n");
        assert_eq!(settings.portal.as_deref(), Some("lab"));
        assert_eq!(problems, [format!("bramble.toml: {CARD_SETTINGS_UNUSED}")]);
        assert_eq!(parse(b"[card]\n# country = 'DE'\n").1, [] as [&str; 0]);
    }

    #[test]
    fn the_warning_for_a_missing_interface_lists_the_available_ones() {
        let available = ["eth0", "lo", "wlan0"].map(str::to_owned).into();
        assert_eq!(
            missing_interface_warning("eht0", &available),
            "interfaces: `eht0` does not currently exist (available: eth0, wlan0); check the spelling, or plug it in"
        );
        let warning = missing_interface_warning("eth0", &["lo".to_owned()].into());
        assert!(warning.contains("this machine has none"), "{warning}");
    }
}
