//! Validates countries, time zones, SSH keys and address ranges from any settings file.
//!
//! Error messages never contain secrets, because they are shown on screens.

use base64::{Engine as _, prelude::BASE64_STANDARD};

use super::countries;

/// The error for a value that is not a public key.
pub(crate) const NOT_A_PUBLIC_KEY: &str = "ssh_keys must be public keys: use the line from a .pub file";

/// Validates a two-letter country code, and returns it in upper case.
pub(crate) fn country(text: &str) -> Result<String, String> {
    let country = text.trim().to_ascii_uppercase();
    if country.len() != 2 || !country.bytes().all(|byte| byte.is_ascii_uppercase()) {
        return Err(format!(
            "country = \"{country}\" must be two letters, such as GB or DE"
        ));
    }
    if countries::is_known(&country) {
        return Ok(country);
    }
    let hint = match country.as_str() {
        "UK" => "the United Kingdom is GB",
        _ => "until this is fixed, Wi-Fi uses only channels that are allowed worldwide",
    };
    Err(format!(
        "country = \"{country}\" is not a known country code; {hint}"
    ))
}

/// Validates a time zone name, ensuring that it cannot escape the zoneinfo directory.
pub(crate) fn time_zone(text: &str) -> Result<String, String> {
    // These files are in the zoneinfo directory but are not time zones. `localtime` points back to the configured zone,
    // so choosing it would create a symlink loop.
    const NON_ZONE_FILES: [&str; 3] = ["localtime", "posixrules", "leapseconds"];
    let is_valid_part = |part: &str| {
        !part.is_empty()
            && part
                .bytes()
                .all(|byte| byte.is_ascii_alphanumeric() || matches!(byte, b'_' | b'-' | b'+'))
    };
    let is_zone = !NON_ZONE_FILES.iter().any(|name| name.eq_ignore_ascii_case(text));
    if is_zone && text.split('/').all(is_valid_part) {
        Ok(text.to_owned())
    } else {
        Err(format!(
            "time_zone = \"{text}\" must be a name such as Europe/London"
        ))
    }
}

/// Parses a private /16 range, and returns its first two octets.
pub(crate) fn private_block(text: &str) -> Option<[u8; 2]> {
    let mut parts = text.strip_suffix(".0.0/16")?.split('.');
    let (first, second) = (parts.next()?.parse().ok()?, parts.next()?.parse().ok()?);
    let private = matches!((first, second), (10, _) | (172, 16..=31) | (192, 168));
    (private && parts.next().is_none()).then_some([first, second])
}

/// Parses `text` in the `authorized_keys` format. Returns the valid keys, and the errors for invalid lines without
/// duplicates.
pub fn ssh_keys(text: &str) -> (Vec<String>, Vec<String>) {
    if text.contains("PRIVATE KEY") {
        let message = "ssh_keys: this is a private key, which must never leave your computer: remove it and \
             use the line from the .pub file instead";
        return (Vec::new(), vec![message.to_owned()]);
    }
    let (mut keys, mut errors) = (Vec::new(), Vec::new());
    for line in text.lines().map(str::trim) {
        if line.is_empty() || line.starts_with('#') {
            continue;
        }
        match validate_ssh_key(line) {
            Ok(()) => keys.push(line.to_owned()),
            Err(message) if errors.contains(&message) => {}
            Err(message) => errors.push(message),
        }
    }
    (keys, errors)
}

fn validate_ssh_key(line: &str) -> Result<(), String> {
    // The supported key types, each with its number of fields.
    const KINDS: [(&str, usize); 7] = [
        ("ssh-ed25519", 2),
        ("ssh-rsa", 3),
        ("ecdsa-sha2-nistp256", 3),
        ("ecdsa-sha2-nistp384", 3),
        ("ecdsa-sha2-nistp521", 3),
        ("sk-ssh-ed25519@openssh.com", 3),
        ("sk-ecdsa-sha2-nistp256@openssh.com", 4),
    ];
    // Options may precede the key, as in `no-port-forwarding ssh-ed25519 …`.
    let mut rest = line;
    for _ in 0..2 {
        let (word, after) = split_first_word(rest);
        if let Some((kind, count)) = KINDS.iter().find(|(kind, _)| *kind == word) {
            let data = after.split_whitespace().next().unwrap_or_default();
            let data = BASE64_STANDARD.decode(data).unwrap_or_default();
            let is_complete = fields(&data)
                .is_some_and(|fields| fields.len() == *count && fields.first() == Some(&kind.as_bytes()));
            return if is_complete {
                Ok(())
            } else {
                Err("ssh_keys: a key is incomplete: copy the whole line from the .pub file".to_owned())
            };
        }
        if word == "ssh-dss" {
            return Err(
                "ssh_keys: ssh-dss keys are too weak and are ignored: create a new key with ssh-keygen -t \
                 ed25519"
                    .to_owned(),
            );
        }
        rest = after;
    }
    Err(NOT_A_PUBLIC_KEY.to_owned())
}

/// Splits a key into its length-prefixed fields. Returns `None` if the key is truncated.
fn fields(mut data: &[u8]) -> Option<Vec<&[u8]>> {
    let mut fields = Vec::new();
    while !data.is_empty() {
        let (length, rest) = data.split_first_chunk()?;
        let (field, rest) = rest.split_at_checked(u32::from_be_bytes(*length) as usize)?;
        fields.push(field);
        data = rest;
    }
    Some(fields)
}

/// Splits `text` at the first whitespace outside quotes.
fn split_first_word(text: &str) -> (&str, &str) {
    let (mut quoted, mut previous) = (false, ' ');
    for (index, character) in text.char_indices() {
        quoted ^= character == '"' && previous != '\\';
        previous = character;
        if !quoted && character.is_whitespace() {
            return (&text[..index], text[index..].trim_start());
        }
    }
    (text, "")
}

/// A public key for tests. Its private key was discarded.
#[cfg(test)]
pub(crate) const TEST_KEY: &str =
    "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIK6bDBEguIbC1Z3HuVD+EJJO/k9lGuxifmHL/jPp1sfp";

#[cfg(test)]
mod tests {
    use super::*;

    const ANOTHER_KEY: &str = "ecdsa-sha2-nistp256 AAAAE2VjZHNhLXNoYTItbmlzdHAyNTYAAAAIbmlzdHAyNTYAAABBBMWHij9qG7lcmds5ui8sHPamRhD1xpojAt4M1MNdzI91uiNcwpET1nohKqYzruOVrJYajhsxKE1VfqKidHTIE2E=";

    #[test]
    fn unknown_country_codes_are_rejected_with_a_hint() {
        assert_eq!(country(" gb "), Ok("GB".to_owned()));
        for (text, hint) in [
            ("UK", "the United Kingdom is GB"),
            (
                "XX",
                "until this is fixed, Wi-Fi uses only channels that are allowed worldwide",
            ),
            ("England", "must be two letters"),
        ] {
            let error = country(text).unwrap_err();
            assert!(error.contains(hint), "{error}");
        }
    }

    #[test]
    fn zoneinfo_files_that_are_not_time_zones_are_rejected() {
        assert!(time_zone("Europe/London").is_ok());
        // `localtime` would create a symlink loop.
        for name in ["localtime", "LocalTime", "posixrules", "leapseconds"] {
            let error = time_zone(name).unwrap_err();
            assert!(error.contains("such as Europe/London"), "{error}");
        }
    }

    #[test]
    fn ssh_keys_may_have_options_and_comments() {
        for line in [
            format!("{TEST_KEY} teacher at home"),
            format!("no-port-forwarding {TEST_KEY} me"),
            format!("from=\"10.0.0.0/8\",command=\"echo \\\"a b\\\"\" {ANOTHER_KEY}"),
        ] {
            assert_eq!(ssh_keys(&line), (vec![line.clone()], Vec::new()));
        }
    }

    #[test]
    fn truncated_ssh_keys_are_rejected() {
        for key in [TEST_KEY, ANOTHER_KEY] {
            assert_eq!(ssh_keys(key).1, [""; 0]);
            let data = key.find(' ').unwrap() + 1;
            for end in data + 1..key.len() {
                let (keys, errors) = ssh_keys(&key[..end]);
                assert_eq!((keys.len(), errors.len()), (0, 1), "{}", &key[..end]);
                assert!(errors[0].contains("copy the whole line"), "{errors:?}");
            }
        }
        let mismatched_type = TEST_KEY.replace("ssh-ed25519 ", "ssh-rsa ");
        assert_eq!(ssh_keys(&mismatched_type).0, [""; 0]);
    }

    #[test]
    fn invalid_ssh_keys_are_reported_without_their_contents() {
        for (line, hint) in [
            ("ssh-dss AAAAsecret", "ssh-keygen -t ed25519"),
            ("ssh-ed25519", ".pub file"),
            ("secret", ".pub file"),
            (
                "-----BEGIN OPENSSH PRIVATE KEY-----\nsecret\n",
                "must never leave your computer",
            ),
        ] {
            let (keys, errors) = ssh_keys(line);
            assert_eq!((keys.len(), errors.len()), (0, 1), "{line}");
            assert!(
                errors[0].contains(hint) && !errors[0].contains("secret"),
                "{errors:?}"
            );
        }
    }

    #[test]
    fn blank_lines_and_comments_between_keys_are_ignored() {
        let text = format!("\n# home\n{TEST_KEY} a\n\n{ANOTHER_KEY} b\n");
        let (keys, errors) = ssh_keys(&text);
        assert_eq!((keys.len(), errors.len()), (2, 0));
    }
}
