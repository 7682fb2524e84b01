//! Parses `user-data` and `network-config` as cloud-init and netplan do, except for escapes such as `\xc3`. Since
//! 2.0.10, Imager writes one escape for each non-ASCII byte of an SSID, whereas YAML would read each escape as a whole
//! character.

use super::{ImagerSettings, password};
use crate::tree::Tree;

/// The error for a network that has no password and is not declared as open.
const MISSING_PASSWORD: &str = "its password is missing";

pub(super) fn user_data(text: &str) -> ImagerSettings {
    let root = match parse_yaml(text) {
        Ok(root) => root,
        Err(error) => return ImagerSettings::unreadable(error),
    };
    let mut found = ImagerSettings::default();
    found.time_zone(root.get("timezone").text());
    // SSH keys can be at the top level, under `user`, or under each entry of `users`. A user entry may also be a plain
    // name without keys.
    let users = root.get("users").items().iter();
    for owner in [&root, root.get("user")].into_iter().chain(users) {
        found.ssh_keys(owner.get("ssh_authorized_keys"));
    }
    found
}

pub(super) fn network_config(text: &str) -> ImagerSettings {
    let root = match parse_yaml(text) {
        Ok(root) => root,
        Err(error) => return ImagerSettings::unreadable(error),
    };
    let mut found = ImagerSettings::default();
    for wifis in [root.get("network").get("wifis"), root.get("wifis")] {
        // Imager 1.7 and 1.8 also write a `renderer` entry among the interfaces.
        for (_, interface) in wifis.entries() {
            found.country(interface.get("regulatory-domain").text());
            for (ssid, point) in interface.get("access-points").entries() {
                found.wifi(
                    &ssid_bytes(ssid, text),
                    wifi_password(point),
                    point.get("hidden").is_true(),
                );
            }
        }
    }
    found
}

/// Returns the bytes of an SSID that was parsed from `file`, undoing Imager's byte escapes.
fn ssid_bytes(name: &str, file: &str) -> Vec<u8> {
    let is_escaped = file.is_ascii() && file.contains("\\x");
    let escaped: Option<Vec<u8>> = name
        .chars()
        .map(|character| u8::try_from(character).ok())
        .collect();
    escaped
        .filter(|_| is_escaped)
        .unwrap_or_else(|| name.as_bytes().to_vec())
}

/// Returns a network's password, or `None` if the network is open. An unsupported authentication method is an error, so
/// that such a network is never treated as open.
fn wifi_password(point: &Tree) -> Result<Option<String>, String> {
    let Tree::Table(fields) = point else {
        return Err(MISSING_PASSWORD.to_owned());
    };
    let auth = point.get("auth");
    // A truncated file may contain the `password` or `auth` key without its value.
    if fields.get("password") == Some(&Tree::Null) || fields.get("auth") == Some(&Tree::Null) {
        return Err(MISSING_PASSWORD.to_owned());
    }
    let given = match (auth.get("password"), point.get("password")) {
        (Tree::Null, given) | (given, _) => password(given)?,
    };
    match (auth, auth.get("key-management").text()) {
        (Tree::Null, _) => Ok(given),
        (_, Some("none")) => Ok(None),
        (_, None | Some("psk" | "psk-sha256" | "sae")) if given.is_some() => Ok(given),
        (_, None | Some("psk" | "psk-sha256" | "sae")) => Err(MISSING_PASSWORD.to_owned()),
        (_, Some(kind)) => Err(super::unknown_kind(kind)),
    }
}

/// Parses `text`, which must be a YAML mapping. Errors give the line number, but never the content.
fn parse_yaml(text: &str) -> Result<Tree, String> {
    match serde_saphyr::from_str(text) {
        Ok(root @ (Tree::Table(_) | Tree::Null)) => Ok(root),
        Ok(_) => Err("it contains no known settings".to_owned()),
        Err(error) => Err(match error.location() {
            Some(location) if location.line() > 0 => format!("line {} cannot be read", location.line()),
            _ => "it cannot be read".to_owned(),
        }),
    }
}
