//! Parses `user-data` and `network-config` as cloud-init and netplan do, except for escapes such as `\xc3`. Since
//! 2.0.10, Imager uses one for each non-ASCII byte of an SSID, whereas YAML treats each as a whole character.

use super::{Found, password};
use crate::tree::Tree;

/// The error for a network that has no password and is not declared as open.
const MISSING: &str = "its password is missing";

pub(super) fn user_data(text: &str) -> Found {
    let read = match tree(text) {
        Ok(read) => read,
        Err(words) => return Found::unreadable(words),
    };
    let mut found = Found::default();
    found.time_zone(read.get("timezone").text());
    // Keys can be at the top level, under `user`, or under each of `users`. A user may also be just a name.
    let users = read.get("users").items().iter();
    for keeper in [&read, read.get("user")].into_iter().chain(users) {
        found.ssh_keys(keeper.get("ssh_authorized_keys"));
    }
    found
}

pub(super) fn network_config(text: &str) -> Found {
    let read = match tree(text) {
        Ok(read) => read,
        Err(words) => return Found::unreadable(words),
    };
    let mut found = Found::default();
    for wifis in [read.get("network").get("wifis"), read.get("wifis")] {
        // Imager 1.7 and 1.8 also write a `renderer` entry among the interfaces.
        for (_, interface) in wifis.entries() {
            found.country(interface.get("regulatory-domain").text());
            for (ssid, point) in interface.get("access-points").entries() {
                found.wifi(&bytes(ssid, text), key(point), point.get("hidden").is_yes());
            }
        }
    }
    found
}

/// Returns the bytes of an SSID that was parsed from `file`, undoing Imager's byte escapes.
fn bytes(name: &str, file: &str) -> Vec<u8> {
    let is_escaped = file.is_ascii() && file.contains("\\x");
    let escaped: Option<Vec<u8>> = name.chars().map(|letter| u8::try_from(letter).ok()).collect();
    escaped
        .filter(|_| is_escaped)
        .unwrap_or_else(|| name.as_bytes().to_vec())
}

/// Returns a network's password, or `None` if it is open. Unsupported authentication is an error, so that it never
/// results in an open network.
fn key(point: &Tree) -> Result<Option<String>, String> {
    let Tree::Table(said) = point else {
        return Err(MISSING.to_owned());
    };
    let auth = point.get("auth");
    // A truncated file may contain only the name.
    if said.get("password") == Some(&Tree::Nothing) || said.get("auth") == Some(&Tree::Nothing) {
        return Err(MISSING.to_owned());
    }
    let given = match (auth.get("password"), point.get("password")) {
        (Tree::Nothing, given) | (given, _) => password(given)?,
    };
    match (auth, auth.get("key-management").text()) {
        (Tree::Nothing, _) => Ok(given),
        (_, Some("none")) => Ok(None),
        (_, None | Some("psk" | "psk-sha256" | "sae")) if given.is_some() => Ok(given),
        (_, None | Some("psk" | "psk-sha256" | "sae")) => Err(MISSING.to_owned()),
        (_, Some(kind)) => Err(super::unknown_kind(kind)),
    }
}

/// Parses `text`, which must be a YAML mapping. Errors give the line number, but never the content.
fn tree(text: &str) -> Result<Tree, String> {
    match serde_saphyr::from_str(text) {
        Ok(read @ (Tree::Table(_) | Tree::Nothing)) => Ok(read),
        Ok(_) => Err("it contains no known settings".to_owned()),
        Err(error) => Err(match error.location() {
            Some(place) if place.line() > 0 => format!("line {} cannot be read", place.line()),
            _ => "it cannot be read".to_owned(),
        }),
    }
}
