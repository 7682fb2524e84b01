//! Explains why a Wi-Fi network was not joined, from `wpa_supplicant`'s events and scan results. Does no I/O.
//!
//! A reason is kept until a more specific one is known or a network is joined. The text therefore stays the same while
//! `wpa_supplicant` retries, and the card is not rewritten.

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use api::text::unhex;

use crate::card::Wifi;

/// The reason why an attempt to join a Wi-Fi network failed.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Failure {
    /// The access point refused the Pi or did not respond, without a reason that users can act on.
    Refused,
    Full,
    NeedsProtectedFrames,
    WrongPassword,
    WrongAccount,
    /// The authentication server ended the exchange before both sides had agreed on an 802.1X method.
    NoMethod,
    Tls,
    Untrusted,
    /// The server's certificate is trusted, but is for a different server name. Holds the certificate's subject.
    WrongServer(String),
}

/// The events received from `wpa_supplicant` so far.
#[derive(Clone, Debug, Default)]
pub struct History {
    /// The name of the network that the Pi is trying to join.
    ssid: Vec<u8>,
    /// Whether the current attempt has agreed on an 802.1X method.
    has_method: bool,
    /// Whether a specific cause of failure is already known for the current attempt. Later errors in the same attempt
    /// are only consequences of that cause.
    has_cause: bool,
    has_scanned: bool,
    failures: BTreeMap<Vec<u8>, Failure>,
}

impl History {
    /// Records a `wpa_supplicant` event. `event` must not include the priority prefix, such as `<3>`.
    pub fn record(&mut self, event: &str) {
        let (name, rest) = event.split_once(' ').unwrap_or((event, ""));
        // Use the first match for `key`. The real numeric fields come before any text supplied by the network, which
        // could imitate them.
        let number = |key: &str| -> Option<u16> {
            rest.split(' ')
                .find_map(|word| word.strip_prefix(key))?
                .parse()
                .ok()
        };
        let failure = match name.strip_prefix("CTRL-EVENT-").unwrap_or(name) {
            "Trying" | "SME:" => {
                if let Some(ssid) =
                    between(rest, "SSID='", "' freq=").or_else(|| between(rest, "SSID '", "'"))
                {
                    (self.ssid, self.has_method, self.has_cause) = (unescape(ssid), false, false);
                }
                return;
            }
            "SCAN-RESULTS" => {
                self.has_scanned = true;
                return;
            }
            "CONNECTED" => {
                self.failures.clear();
                return;
            }
            "EAP-METHOD" => {
                self.has_method = true;
                return;
            }
            // The status and reason codes are those of IEEE 802.11, section 9.4.1.
            "AUTH-REJECT" | "ASSOC-REJECT" => match number("status_code=") {
                Some(17) => Failure::Full,
                Some(31) => Failure::NeedsProtectedFrames,
                // The second step of SAE (WPA3 authentication) verifies the password, so a rejection there means that
                // the password is wrong.
                _ if number("auth_type=") == Some(3) && number("auth_transaction=") == Some(2) => {
                    Failure::WrongPassword
                }
                _ => Failure::Refused,
            },
            "DISCONNECTED" if number("reason=") == Some(5) => Failure::Full,
            "SSID-TEMP-DISABLED" if rest.ends_with("reason=WRONG_KEY") => Failure::WrongPassword,
            "SSID-TEMP-DISABLED" => Failure::Refused,
            "EAP-TLS-CERT-ERROR" if number("reason=") == Some(9) => {
                let subject = between(rest, "subject='", "' err=").unwrap_or_default();
                Failure::WrongServer(subject.chars().take(120).collect())
            }
            "EAP-TLS-CERT-ERROR" => Failure::Untrusted,
            "EAP-STATUS" if rest.contains("TLS alert") && !rest.contains("close notify") => Failure::Tls,
            "EAP-FAILURE" if self.has_method => Failure::WrongAccount,
            "EAP-FAILURE" => Failure::NoMethod,
            _ => return,
        };
        if failure == Failure::Refused {
            self.failures.entry(self.ssid.clone()).or_insert(failure);
        } else if !self.has_cause {
            self.has_cause = true;
            self.failures.insert(self.ssid.clone(), failure);
        }
    }
}

/// Returns the text between the first `start` and the last `end`.
fn between<'a>(text: &'a str, start: &str, end: &str) -> Option<&'a str> {
    Some(text.split_once(start)?.1.rsplit_once(end)?.0)
}

/// Decodes a network name as `wpa_supplicant` prints it.
pub fn unescape(mut text: &str) -> Vec<u8> {
    let mut bytes = Vec::new();
    while let Some((before, escape)) = text.split_once('\\') {
        bytes.extend(before.bytes());
        let (byte, length) = match escape.as_bytes().first() {
            Some(b'x') => (
                escape
                    .get(1..3)
                    .and_then(unhex)
                    .and_then(|bytes| bytes.first().copied()),
                3,
            ),
            Some(b'n') => (Some(b'\n'), 1),
            Some(b'r') => (Some(b'\r'), 1),
            Some(b't') => (Some(b'\t'), 1),
            Some(b'e') => (Some(0x1b), 1),
            other => (other.copied(), 1),
        };
        bytes.extend(byte);
        text = escape.get(length..).unwrap_or_default();
    }
    bytes.extend(text.bytes());
    bytes
}

/// An access point from the scan results.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ScanResult {
    /// The network's name.
    pub ssid: Vec<u8>,
    /// The security flags, such as `[WPA2-PSK+SAE-CCMP][ESS]`.
    pub flags: String,
}

/// The state of the radio.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Radio {
    /// `wpa_supplicant` is not responding.
    Unavailable,
    /// No network is joined.
    Searching {
        /// The access points in range.
        seen: Vec<ScanResult>,
        /// Whether the chip and its driver support WPA3-Personal.
        supports_wpa3: bool,
    },
    /// The network with this name is joined.
    Joined(Vec<u8>),
}

/// Returns the reasons why none of the `networks` is usable. `lacks_address` means that DHCP should have provided an
/// address by now, but has not.
pub fn explain(
    networks: &[Wifi],
    has_country: bool,
    radio: &Radio,
    history: &History,
    lacks_address: bool,
) -> Vec<String> {
    let line = |name: &str, reason: &str| format!("Wi-Fi {name}: {reason}");
    let (seen, supports_wpa3) = match radio {
        _ if networks.is_empty() => return Vec::new(),
        Radio::Joined(ssid) if lacks_address => {
            let reason = "no DHCP address. The Pi has joined the network, but was not given an address. Ask the \
                          network's administrator, or set a fixed address in bramble.toml.";
            return vec![line(&String::from_utf8_lossy(ssid), reason)];
        }
        Radio::Joined(_) => return Vec::new(),
        Radio::Unavailable => {
            return vec!["Wi-Fi has not started. If this continues, restart the Pi.".to_owned()];
        }
        Radio::Searching { seen, supports_wpa3 } => (seen, *supports_wpa3),
    };
    let reasons = networks.iter().filter_map(|wifi| {
        let in_range: Vec<&ScanResult> = seen.iter().filter(|seen| seen.ssid == wifi.ssid).collect();
        let mismatches: Option<Vec<&str>> = in_range
            .iter()
            .map(|seen| mismatch(wifi, &seen.flags, supports_wpa3))
            .collect();
        let reason = match (
            mismatches.unwrap_or_default().into_iter().min(),
            history.failures.get(&wifi.ssid),
        ) {
            (Some(mismatch), _) => mismatch.to_owned(),
            (None, None | Some(Failure::Refused | Failure::Full)) if in_range.is_empty() => return None,
            (None, Some(failure)) => describe(failure),
            (None, None) => "connecting.".to_owned(),
        };
        Some(line(&wifi.name(), &reason))
    });
    let reasons: Vec<String> = reasons.collect();
    if !reasons.is_empty() {
        return reasons;
    }
    let names: Vec<String> = networks.iter().map(Wifi::name).collect();
    let reason = if history.has_scanned || !seen.is_empty() {
        not_found(networks, has_country, seen)
    } else {
        "searching.".to_owned()
    };
    vec![line(&names.join(", "), &reason)]
}

fn not_found(networks: &[Wifi], has_country: bool, seen: &[ScanResult]) -> String {
    let is_similar = |seen: &&ScanResult| {
        let name = seen.ssid.trim_ascii();
        networks
            .iter()
            .any(|wifi| wifi.ssid.trim_ascii().eq_ignore_ascii_case(name))
    };
    if let Some(similar) = seen.iter().find(is_similar) {
        return format!(
            "network not found, but \"{}\" is in range. Check the capital letters and spaces in bramble.toml.",
            String::from_utf8_lossy(&similar.ssid)
        );
    }
    let country = if has_country {
        ""
    } else {
        " No country is set, so some channels cannot be used. Add a line such as country = \"GB\"."
    };
    format!(
        "network not found.{country} Check the name in bramble.toml, and add hidden = true for a hidden network. The \
         Pi 3 B and Zero 2 W support only 2.4 GHz."
    )
}

/// Returns the reason why an access point with these `flags` cannot be joined with the settings in `wifi`.
fn mismatch(wifi: &Wifi, flags: &str, supports_wpa3: bool) -> Option<&'static str> {
    // `[SAE-H2E]` and similar flags only describe options.
    let suites = flags
        .split(['[', ']'])
        .filter(|flag| flag.starts_with("WPA") || flag.starts_with("RSN"));
    let suites: String = suites.collect();
    let (psk, sae) = (suites.contains("PSK"), suites.contains("SAE"));
    let eap = suites.replace("EAP-SUITE-B", "").contains("EAP");
    let is_open = suites.is_empty() && !flags.contains("[WEP]");
    Some(match (&wifi.password, &wifi.enterprise) {
        (None, _) if is_open => return None,
        (_, Some(_)) if eap => return None,
        (Some(_), None) if psk || sae && supports_wpa3 && !wifi.is_hashed() => return None,
        _ if is_open => "the network is open. Remove its password and any identity from bramble.toml.",
        (_, Some(_)) if psk || sae => {
            "the network uses a shared password. Remove identity, ca and server_name from bramble.toml."
        }
        (None, _) if psk || sae => "the network needs a password. Add it to bramble.toml.",
        _ if sae && !supports_wpa3 => {
            "the network needs WPA3, which this Pi's Wi-Fi chip or driver does not support. Allow WPA2 on the \
             network, or use a cable."
        }
        _ if sae => {
            "the network needs WPA3, which cannot use a hashed password such as the one that Raspberry Pi Imager \
             writes. Add the network and its password to bramble.toml."
        }
        _ if eap => {
            "the network needs an identity (802.1X). Set identity, password, ca and server_name in bramble.toml."
        }
        _ => {
            "the network uses unsupported security, such as WEP, OWE or 192-bit WPA3. Use another network or a cable."
        }
    })
}

fn describe(failure: &Failure) -> String {
    let text = match failure {
        Failure::Refused => {
            "the access point refused this Pi or did not respond. Move the Pi closer, check the password, and ask \
             whether the network admits only registered devices."
        }
        Failure::Full => "the access point is full. Disconnect another device, or use a cable.",
        Failure::NeedsProtectedFrames => {
            "the network needs protected management frames, which this Pi could not provide. Make them optional \
             on the network, or use a cable."
        }
        Failure::WrongPassword => "wrong password. Correct it in bramble.toml.",
        Failure::WrongAccount => {
            "wrong identity or password. Correct them in bramble.toml. If they are correct, check the method."
        }
        Failure::NoMethod => {
            "the server rejected the identity or method. Ask the network's administrator for an account that can \
             use PEAP or TTLS."
        }
        Failure::Tls => {
            "the secure connection to the server failed. Ask the network's administrator whether it supports TLS \
             1.2 without a client certificate."
        }
        Failure::Untrusted => {
            "certificate rejected. The server's certificate is not signed by the authority that ca names in \
             bramble.toml. Ask the network's administrator for the right one."
        }
        Failure::WrongServer(subject) => {
            return format!(
                "the server's name does not match. Its certificate was rejected because it is for {subject}. Check \
                 server_name in bramble.toml."
            );
        }
    };
    text.to_owned()
}
