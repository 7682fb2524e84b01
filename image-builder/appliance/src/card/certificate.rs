//! Reads CA certificates, from `bramble.toml` or from a file beside it.

use std::collections::BTreeMap;

use base64::{Engine as _, prelude::BASE64_STANDARD};

const BEGIN: &str = "-----BEGIN CERTIFICATE-----";
const END: &str = "-----END CERTIFICATE-----";

/// The file name extensions of certificates.
const EXTENSIONS: [&str; 4] = [".crt", ".pem", ".cer", ".der"];

/// The source of one or more trusted certificates.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Certificate {
    /// The name of a file on the card's first partition.
    File(String),
    /// Certificates in PEM format, and nothing else.
    Pem(String),
    /// The public certificate authorities that the system trusts.
    System,
}

impl Certificate {
    /// Whether a file with this lower-case name may hold certificates.
    pub fn is_file_name(name: &str) -> bool {
        // macOS stores a file's attributes in `._NAME`.
        !name.starts_with("._") && EXTENSIONS.iter().any(|extension| name.ends_with(extension))
    }

    /// Parses a certificate setting: `system`, PEM text or a file name.
    pub(super) fn parse(text: &str) -> Result<Self, String> {
        match text.trim() {
            "system" => Ok(Self::System),
            text if text.contains("-----BEGIN") => Self::from_bytes(text.as_bytes()),
            name if Self::is_file_name(&name.to_ascii_lowercase()) && !name.contains(['/', '\\', '\n']) => {
                Ok(Self::File(name.to_owned()))
            }
            _ => Err("use the name of a .crt, .pem, .cer or .der file next to bramble.toml, or the certificate's text".to_owned()),
        }
    }

    /// Parses a file in PEM or DER format.
    ///
    /// # Errors
    /// If the file is invalid or contains a private key. The message includes the fix, and never quotes the file.
    pub fn from_bytes(bytes: &[u8]) -> Result<Self, String> {
        if is_certificate(bytes) {
            return Ok(Self::Pem(pem(bytes)));
        }
        let text = api::text::decode(bytes).0;
        if text.contains("PRIVATE KEY") {
            return Err(
                "it contains a private key, which must not be on the card: use only the certificate"
                    .to_owned(),
            );
        }
        let certificates = text.split(BEGIN).skip(1).map(|block| {
            let encoded: String = block.split_once(END)?.0.split_whitespace().collect();
            let der = BASE64_STANDARD.decode(encoded).ok()?;
            is_certificate(&der).then(|| pem(&der))
        });
        match certificates.collect::<Option<String>>() {
            Some(text) if !text.is_empty() => Ok(Self::Pem(text)),
            _ => Err(
                "it is not a complete certificate: export it again in PEM (Base64) or DER format".to_owned(),
            ),
        }
    }

    /// Replaces a file name with the file's certificates. `files` is keyed by lower-case name.
    ///
    /// # Errors
    /// If the file is missing, too large or invalid. The message includes the fix.
    pub fn load(&mut self, files: &BTreeMap<String, Vec<u8>>) -> Result<(), String> {
        let Self::File(name) = self else { return Ok(()) };
        *self = match files.get(&name.to_ascii_lowercase()) {
            None => Err(format!(
                "{name} is missing or unreadable: copy it to the card, next to bramble.toml"
            )),
            Some(bytes) if bytes.len() > super::MAX_FILE_BYTES => Err(format!(
                "{name} is larger than 64 KiB: keep only the certificates that you need"
            )),
            Some(bytes) => Self::from_bytes(bytes).map_err(|problem| format!("{name}: {problem}")),
        }?;
        Ok(())
    }

    /// Returns the value as it is written in `bramble.toml`.
    pub fn as_str(&self) -> &str {
        match self {
            Self::File(text) | Self::Pem(text) => text,
            Self::System => "system",
        }
    }
}

fn pem(der: &[u8]) -> String {
    let lines: Vec<String> = der.chunks(48).map(|line| BASE64_STANDARD.encode(line)).collect();
    format!("{BEGIN}\n{}\n{END}\n", lines.join("\n"))
}

/// Whether `der` has the outer structure of a certificate: a sequence of the signed data, an algorithm and a signature.
fn is_certificate(der: &[u8]) -> bool {
    const SEQUENCE: u8 = 0x30;
    const BIT_STRING: u8 = 0x03;
    let Some((content, [])) = element(der, SEQUENCE) else {
        return false;
    };
    let rest = [SEQUENCE, SEQUENCE, BIT_STRING]
        .into_iter()
        .try_fold(content, |rest, tag| Some(element(rest, tag)?.1));
    rest.is_some_and(<[u8]>::is_empty)
}

/// Returns the content of the first DER element in `der`, and the bytes after that element. The element must have the
/// given `tag`.
fn element(der: &[u8], tag: u8) -> Option<(&[u8], &[u8])> {
    let (length, rest) = match der.strip_prefix(&[tag])? {
        [length @ 0..=0x7f, rest @ ..] | [0x81, length, rest @ ..] => (u16::from(*length), rest),
        [0x82, high, low, rest @ ..] => (u16::from_be_bytes([*high, *low]), rest),
        _ => return None,
    };
    rest.split_at_checked(length.into())
}

/// A self-signed certificate for tests. Its private key was not kept.
#[cfg(test)]
pub(crate) const TEST_CERTIFICATE: &str = "\
-----BEGIN CERTIFICATE-----
MIIBcjCCARmgAwIBAgIUNlP/GYTVVS8VAgG5zsq26eAI5nkwCgYIKoZIzj0EAwIw
DzENMAsGA1UEAwwEVGVzdDAeFw0yNjEyMjYxNjM0MjhaFw0zNjEyMjMxNjM0Mjha
MA8xDTALBgNVBAMMBFRlc3QwWTATBgcqhkjOPQIBBggqhkjOPQMBBwNCAARDfkCA
l2b8Fq2YJcBf3zsbUsxOvzXBMSTXVp14Rl/DO15JB7JdlZ3ijC34J6lJVNCRL3hd
zOjTyXsX8n7D+bylo1MwUTAdBgNVHQ4EFgQU3XA2VyItGWXqxzHfdzSrIQTnkGQw
HwYDVR0jBBgwFoAU3XA2VyItGWXqxzHfdzSrIQTnkGQwDwYDVR0TAQH/BAUwAwEB
/zAKBggqhkjOPQQDAgNHADBEAiBKJBA6T0/qjNtak2zB7io9mmlrmguxuzafSs+e
7SBrogIgbDqC45uYu1In1Z/s9NzY//hHmXVHlkWDOAetPWUPLrw=
-----END CERTIFICATE-----
";

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pem_der_and_windows_certificates_are_accepted() {
        let encoded: String = TEST_CERTIFICATE
            .lines()
            .filter(|line| !line.starts_with('-'))
            .collect();
        let der = BASE64_STANDARD.decode(encoded).unwrap();
        let windows = format!(
            "\u{feff}Subject: School\r\n{}",
            TEST_CERTIFICATE.replace('\n', "\r\n")
        );
        for bytes in [TEST_CERTIFICATE.as_bytes(), &der, windows.as_bytes()] {
            assert_eq!(Certificate::from_bytes(bytes).unwrap().as_str(), TEST_CERTIFICATE);
        }
        let chain = TEST_CERTIFICATE.repeat(2);
        assert_eq!(Certificate::parse(&chain), Ok(Certificate::Pem(chain)));
        for end in 0..der.len() {
            assert!(Certificate::from_bytes(&der[..end]).is_err(), "{end}");
        }
    }

    #[test]
    fn anything_but_a_complete_certificate_is_rejected() {
        for (text, fix) in [
            (&TEST_CERTIFICATE[..200], "not a complete certificate"),
            ("-----BEGIN PRIVATE KEY-----\nabcd", "private key"),
            ("../../etc/other.pem", "next to bramble.toml"),
            ("school.p7b", "next to bramble.toml"),
        ] {
            assert!(Certificate::parse(text).unwrap_err().contains(fix), "{text}");
        }
    }
}
