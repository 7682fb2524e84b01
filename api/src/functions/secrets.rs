//! Secrets: their names, the data that clients exchange (docs/reference/openfaas.md), and the delivery of values to nodes that
//! run a function.

use std::{collections::BTreeMap, fmt};

use schemars::JsonSchema;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::{Message, ToMessage, encoding::versioned::Versioned, ids::FunctionName, message};

/// Path on the node-to-node port where the leader takes a [`SecretsRequest`].
pub const SECRETS_PATH: &str = "/v1/secrets";

/// The maximum size of a value, in bytes.
pub const MAX_SECRET_BYTES: usize = 1 << 20;

/// The maximum length of a name, in characters.
const MAX_NAME: usize = 253;

/// An invalid secret.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{}", self.message())]
pub enum SecretError {
    /// The name is invalid.
    Name(String),
    /// The value is empty.
    Empty,
    /// The value is UTF-16 without a byte order mark. If it were stored, functions would see a zero byte beside each
    /// letter.
    Utf16,
    /// The value is too long.
    TooLong,
}

impl ToMessage for SecretError {
    fn message(&self) -> Message {
        match self {
            Self::Name(name) => message!(
                "secrets.name-invalid",
                "secret name `{name}` is invalid: use lowercase letters, digits, `-` and `.`, starting and \
                 ending with a letter or digit",
                name
            ),
            Self::Empty => message!("secrets.value-empty", "the secret's value is empty"),
            Self::Utf16 => message!(
                "secrets.value-utf16",
                "the secret's value is UTF-16 text without a byte order mark, which functions cannot read: \
                 save it as UTF-8"
            ),
            Self::TooLong => message!(
                "secrets.value-too-large",
                "the secret's value is larger than 1 MiB; functions read the whole secret at once, so keep it small"
            ),
        }
    }
}

/// Checks that a secret's name is safe to use as a file name.
///
/// # Errors
/// [`SecretError::Name`].
pub fn check_name(name: &str) -> Result<(), SecretError> {
    let is_allowed = |b: u8| b.is_ascii_lowercase() || b.is_ascii_digit() || b == b'-' || b == b'.';
    let is_alphanumeric = |b: Option<&u8>| b.is_some_and(|b| b.is_ascii_lowercase() || b.is_ascii_digit());
    let bytes = name.as_bytes();
    let is_valid = bytes.len() <= MAX_NAME
        && is_alphanumeric(bytes.first())
        && is_alphanumeric(bytes.last())
        && bytes.iter().copied().all(is_allowed)
        && !name.contains("..");
    is_valid
        .then_some(())
        .ok_or_else(|| SecretError::Name(name.to_owned()))
}

/// Returns the value to store. Bytes are normally stored unchanged, because they may be a key or a picture. Text with a
/// byte order mark is converted to UTF-8 without the mark. If such text is a single line, such as a password, its line
/// ending is also removed. A value that looks like UTF-16 but has no mark is rejected, because its encoding is
/// uncertain.
///
/// # Errors
/// Any [`SecretError`] except [`SecretError::Name`].
pub fn normalise_value(raw: Vec<u8>) -> Result<Vec<u8>, SecretError> {
    let value = match text::decode_with_bom(&raw) {
        Some(text) => {
            let line = text.trim_end_matches(['\r', '\n']);
            let is_single_line = !line.contains('\n');
            if is_single_line { line.to_owned() } else { text }.into_bytes()
        }
        None if text::is_utf16_without_bom(&raw) => return Err(SecretError::Utf16),
        None => raw,
    };
    match value.len() {
        _ if value.iter().all(u8::is_ascii_whitespace) => Err(SecretError::Empty),
        length if length > MAX_SECRET_BYTES => Err(SecretError::TooLong),
        _ => Ok(value),
    }
}

/// A secret, without its value.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct SecretListing {
    /// The secret's name.
    pub name: String,
    /// The namespace.
    pub namespace: String,
}

/// One secret in GET `/api/v1/secrets`, with the functions that use it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct SecretInUse {
    /// The secret's name.
    pub name: String,
    /// The namespace.
    pub namespace: String,
    /// Whether the secret was deleted although functions still use it.
    pub missing: bool,
    /// The functions that use the secret, each as `name.namespace`.
    pub used_by: Vec<String>,
    /// Whether the current user may change the secret.
    pub may_change: bool,
}

/// A node's request for a function's secrets. It is granted only if the function is assigned to that node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SecretsRequest {
    /// The function.
    pub function: FunctionName,
}

impl Versioned for SecretsRequest {
    const NAME: &'static str = "secrets request";
    const VERSION: u32 = 1;
}

/// The secrets of one function, by name.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SecretsResponse {
    /// The secrets with their values. Deleted secrets are omitted.
    pub secrets: BTreeMap<String, DecryptedSecret>,
}

impl Versioned for SecretsResponse {
    const NAME: &'static str = "secrets answer";
    const VERSION: u32 = 1;
}

/// Path on the node-to-node port where the leader takes a [`KeyRequest`].
pub const KEY_PATH: &str = "/v1/key";

/// A controller's request for the key that encrypts secrets. The key is sent only to controllers.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeyRequest {}

impl Versioned for KeyRequest {
    const NAME: &'static str = "key request";
    const VERSION: u32 = 1;
}

/// The key that encrypts secrets.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeyResponse {
    /// Id of the key.
    pub id: String,
    /// The key.
    pub key: SecretBytes,
}

impl Versioned for KeyResponse {
    const NAME: &'static str = "key answer";
    const VERSION: u32 = 1;
}

/// A secret's value, for a node that runs the function.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DecryptedSecret {
    /// The value's version, which increases with every change.
    pub version: u64,
    /// The value.
    pub value: SecretBytes,
}

/// Confidential bytes: hexadecimal in JSON, omitted in `Debug`.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct SecretBytes(pub Vec<u8>);

impl fmt::Debug for SecretBytes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "({} bytes)", self.0.len())
    }
}

impl Serialize for SecretBytes {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        const DIGITS: &[u8; 16] = b"0123456789abcdef";
        let digit = |value: u8| char::from(DIGITS[usize::from(value)]);
        let hex: String = self
            .0
            .iter()
            .flat_map(|b| [digit(b >> 4), digit(b & 15)])
            .collect();
        serializer.serialize_str(&hex)
    }
}

impl<'de> Deserialize<'de> for SecretBytes {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let text = String::deserialize(deserializer)?;
        let damaged = || serde::de::Error::custom("a secret's value is damaged");
        let digit = |b: u8| {
            char::from(b)
                .to_digit(16)
                .and_then(|digit| u8::try_from(digit).ok())
        };
        let (pairs, rest) = text.as_bytes().as_chunks::<2>();
        let byte = |[high, low]: &[u8; 2]| Some(digit(*high)? << 4 | digit(*low)?);
        let bytes: Option<Vec<u8>> = pairs.iter().map(byte).collect();
        bytes.filter(|_| rest.is_empty()).map(Self).ok_or_else(damaged)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn secret_names_must_be_safe_file_names() {
        for good in ["a", "api-key", "db.password", "0"] {
            assert_eq!(check_name(good), Ok(()), "{good}");
        }
        for bad in [
            "",
            "-a",
            "a-",
            ".a",
            "a/b",
            "..",
            "a..b",
            "A",
            "ä",
            "a b",
            &"a".repeat(254),
        ] {
            assert!(check_name(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn secret_values_are_normalised_and_validated() {
        let utf16_with_bom = |text: &str| -> Vec<u8> {
            let units = "\u{feff}".encode_utf16().chain(text.encode_utf16());
            units.flat_map(u16::to_le_bytes).collect()
        };
        for password in [
            "\u{feff}s3cret-k3y".as_bytes().to_vec(),
            utf16_with_bom("s3cret-k3y\r\n"),
        ] {
            assert_eq!(normalise_value(password).unwrap(), b"s3cret-k3y");
        }
        let key = [0x30, 0x82, 0x04, 0xa4, 0xff, 0xfe, 0x0a];
        let random = b"\xff\xfe\x8c\x11\x93\x70\x0d\x62\x27\x48\xf1\x05\x3a\x9e\x61\x33";
        for bytes in [&key[..], random, b" s3cret\n", b"\0"] {
            assert_eq!(normalise_value(bytes.to_vec()).unwrap(), bytes);
        }
        for blank in ["", "\n", "\u{feff}\n"] {
            assert_eq!(normalise_value(blank.into()), Err(SecretError::Empty));
        }
        let unmarked = utf16_with_bom("s3cret-k3y")[2..].to_vec();
        assert_eq!(normalise_value(unmarked), Err(SecretError::Utf16));
        let lines = "-----BEGIN KEY-----\nabc\n-----END KEY-----\n";
        for saved in [utf16_with_bom(lines), format!("\u{feff}{lines}").into_bytes()] {
            assert_eq!(normalise_value(saved).unwrap(), lines.as_bytes());
        }
        assert_eq!(
            normalise_value(vec![b'x'; MAX_SECRET_BYTES + 1]),
            Err(SecretError::TooLong)
        );
    }

    #[test]
    fn secret_values_round_trip_and_are_hidden_in_debug_output() {
        let secret = DecryptedSecret {
            version: 3,
            value: SecretBytes((0..=255).collect()),
        };
        let json = serde_json::to_string(&secret).unwrap();
        assert_eq!(serde_json::from_str::<DecryptedSecret>(&json).unwrap(), secret);
        assert_eq!(format!("{:?}", SecretBytes(b"hunter2".to_vec())), "(7 bytes)");
        assert!(serde_json::from_str::<SecretBytes>("\"abc\"").is_err());
    }
}
