//! Parses `firstrun.sh`, the first-boot script from Imager 1.x (and from 2.x for some images). The script is never run,
//! because it would modify the read-only root file system and user accounts that do not exist.
//!
//! The script contains each setting twice: as a call to `imager_custom`, and as a fallback that writes a file.

use api::text::unhex;

use super::{ImagerSettings, password, shell};
use crate::tree::Tree;

pub(super) fn read(text: &str) -> ImagerSettings {
    if !text.contains("firstrun.sh") && !text.contains("imager_custom") {
        return ImagerSettings::unreadable(
            "it is not an Imager script, and scripts are never run".to_owned(),
        );
    }
    let mut found = ImagerSettings::default();
    if !text.lines().any(|line| line.trim() == "exit 0") {
        found.errors.push("the file is truncated".to_owned());
    }
    for (number, line) in text.lines().enumerate() {
        let Some((_, call)) = line.split_once("/imager_custom ") else {
            continue;
        };
        match shell::words(call) {
            Some(words) => parse_call(&mut found, &words),
            None => found.errors.push(format!("line {} cannot be read", number + 1)),
        }
    }
    parse_fallback(&mut found, text);
    found
}

fn parse_call(found: &mut ImagerSettings, words: &[String]) {
    let Some((command, words)) = words.split_first() else {
        return;
    };
    let is_option = |word: &&String| matches!(word.as_str(), "-h" | "-k" | "-p" | "-d");
    let options = words.iter().take_while(is_option).count();
    let (options, words) = words.split_at(options);
    let word = |index: usize| words.get(index).map(String::as_str);
    match command.as_str() {
        "set_wlan" => {
            // A missing password argument means that the line is truncated, not that the network is open.
            let given = match word(1) {
                Some(given) => password(&Tree::Text(given.to_owned())),
                None => Err("its password is missing".to_owned()),
            };
            let hidden = options.iter().any(|option| option == "-h");
            found.wifi(word(0).unwrap_or_default().as_bytes(), given, hidden);
            found.country(word(2));
        }
        "set_wlan_country" => found.country(word(0)),
        "set_timezone" => found.time_zone(word(0)),
        "enable_ssh" => {
            let keys = words.iter().cloned().map(Tree::Text).collect();
            found.ssh_keys(&Tree::List(keys));
        }
        _ => {}
    }
}

/// Reads the files that the script would write as a fallback, and uses them for any settings that no `imager_custom`
/// call provided.
fn parse_fallback(found: &mut ImagerSettings, text: &str) {
    if let Some(lines) = shell::heredoc(text, "wpa_supplicant.conf") {
        parse_supplicant(found, &lines);
    }
    if found.card.ssh_keys.is_empty() {
        let keys = shell::heredoc(text, "authorized_keys").map(|lines| lines.join("\n"));
        if let Some(keys) = keys.or_else(|| printf_keys(text)) {
            found.ssh_keys(&Tree::Text(keys));
        }
    }
    if found.card.time_zone.is_none() {
        let line = text
            .lines()
            .find(|line| line.trim_end().ends_with(">/etc/timezone"));
        let words = line.and_then(shell::words).unwrap_or_default();
        found.time_zone(words.get(1).map(String::as_str));
    }
}

/// Extracts SSH keys in the format of Imager 1.x: `install … <(printf "key\nkey") …/authorized_keys`.
fn printf_keys(text: &str) -> Option<String> {
    let line = text
        .lines()
        .find(|line| line.contains("<(printf ") && line.contains("authorized_keys"))?;
    let (_, rest) = line.split_once("<(printf \"")?;
    let (keys, _) = rest.rsplit_once("\")")?;
    Some(keys.replace("\\n", "\n"))
}

fn parse_supplicant(found: &mut ImagerSettings, lines: &[&str]) {
    let value = |key: &str| {
        lines
            .iter()
            .find_map(|line| line.trim().strip_prefix(key)?.strip_prefix('='))
    };
    if found.card.country.is_none() {
        found.country(value("country"));
    }
    if !found.card.wifi.is_empty() {
        return;
    }
    let unquote = |text: &str| text.strip_prefix('"')?.strip_suffix('"').map(str::to_owned);
    let Some(raw_ssid) = value("ssid") else {
        return;
    };
    let ssid = match unquote(raw_ssid) {
        Some(quoted) => Some(quoted.replace("\\\"", "\"").replace("\\\\", "\\").into_bytes()),
        // Imager has added the `hex:` prefix since 2.0.10.
        None => unhex(raw_ssid.strip_prefix("hex:").unwrap_or(raw_ssid)),
    };
    let given = match (value("key_mgmt"), value("psk")) {
        (Some("NONE"), _) | (_, Some("")) => Ok(None),
        (None, Some(key)) => Ok(Some(unquote(key).unwrap_or_else(|| key.to_owned()))),
        (Some(kinds), Some(key))
            if kinds
                .split(' ')
                .any(|kind| matches!(kind, "WPA-PSK" | "WPA-PSK-SHA256" | "SAE")) =>
        {
            Ok(Some(unquote(key).unwrap_or_else(|| key.to_owned())))
        }
        (Some(kind), _) => Err(super::unknown_kind(kind)),
        (None, None) => Err("its password is missing".to_owned()),
    };
    found.wifi(&ssid.unwrap_or_default(), given, value("scan_ssid") == Some("1"));
}
