//! Macros that serialise ids as strings, most of them in hexadecimal.

use crate::{Message, ToMessage, message};

/// Implements `JsonSchema` for a type that is serialised as a string.
macro_rules! described_as_string {
    ($type:ty) => {
        impl schemars::JsonSchema for $type {
            fn inline_schema() -> bool {
                true
            }

            fn schema_name() -> std::borrow::Cow<'static, str> {
                stringify!($type).into()
            }

            fn json_schema(generator: &mut schemars::SchemaGenerator) -> schemars::Schema {
                <String as schemars::JsonSchema>::json_schema(generator)
            }
        }
    };
}

/// Serialises a type as a string, using `Display` and `FromStr`. The type can then also be a map key.
macro_rules! travels_as_string {
    ($type:ty) => {
        described_as_string!($type);

        impl serde::Serialize for $type {
            fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
                serializer.collect_str(self)
            }
        }

        impl<'de> serde::Deserialize<'de> for $type {
            fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
                let text: std::borrow::Cow<'de, str> = serde::Deserialize::deserialize(deserializer)?;
                text.parse().map_err(serde::de::Error::custom)
            }
        }
    };
}

/// A string that is not a valid hexadecimal id.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{}", self.message())]
pub struct InvalidHexId {
    pub(crate) text: String,
    pub(crate) digits: usize,
}

impl ToMessage for InvalidHexId {
    fn message(&self) -> Message {
        message!(
            "ids.invalid-hexadecimal",
            "invalid id `{text}`: expected {digits} hexadecimal digits",
            text = self.text,
            digits = self.digits
        )
    }
}

/// Implements hexadecimal formatting and parsing for an id that wraps a byte array.
macro_rules! written_in_hexadecimal {
    ($type:ident, $bytes:literal) => {
        impl std::fmt::Display for $type {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                f.write_str(&text::hex(&self.0))
            }
        }

        impl std::fmt::Debug for $type {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                write!(f, "{}({self})", stringify!($type))
            }
        }

        impl std::str::FromStr for $type {
            type Err = $crate::encoding::string_ids::InvalidHexId;

            fn from_str(text: &str) -> Result<Self, Self::Err> {
                let refuse = || $crate::encoding::string_ids::InvalidHexId {
                    text: text.chars().take(64).collect(),
                    digits: 2 * $bytes,
                };
                let bytes = text::unhex(text).and_then(|bytes| bytes.try_into().ok());
                bytes.map(Self).ok_or_else(refuse)
            }
        }

        travels_as_string!($type);
    };
}
