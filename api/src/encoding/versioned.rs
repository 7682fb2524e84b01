//! The versioned envelope around every stored or sent value: `{"v":1,"body":…}`. In files, the envelope also has a
//! checksum.
//!
//! Brambles are upgraded node by node, and an SD card may hold data from an older version of this program. Adding an
//! enum variant, or a field with `#[serde(default)]`, does not change the format version. Any other change needs a
//! higher version. A reader that finds an unknown version reports an error instead of guessing.
//!
//! Messages between nodes are read leniently: an unknown value becomes its field's default, and unreadable items of
//! lists and maps are skipped (module `tolerant`). Replicated data must be identical on every controller, so it is read
//! strictly: an unknown value causes an error that asks the user to update the node. Both modes ignore unknown fields
//! and unreadable message ids, which affect only translation.
//! docs/internals/decisions/0023-versions-side-by-side.md explains when controllers may write new kinds of data.
//!
//! Everything is encoded as JSON, because people can read it, a parser can skip a field without a schema, and the
//! values are small (docs/internals/architecture.md#the-core-idea).

use serde::{
    Deserialize, Serialize,
    de::{DeserializeOwned, Error as _},
};
use serde_json::value::{RawValue, to_raw_value};

use crate::encoding::tolerant;

/// A value whose stored or sent form has a version.
pub trait Versioned: Serialize + DeserializeOwned {
    /// What error messages call this value, such as "sync request".
    const NAME: &'static str;
    /// The version that this program writes.
    const VERSION: u32;
    /// The newest version that this program can read.
    const NEWEST: u32 = Self::VERSION;
    /// Whether an unknown value is an error. Set this for replicated data.
    const EXACT: bool = false;

    /// Returns the format version for encoding this value. The version is higher than [`Self::VERSION`] if the value
    /// has data that older programs must not ignore.
    fn version(&self) -> u32 {
        Self::VERSION
    }

    /// Converts a value that has just been decoded to today's shape, by calling the crate's `migrate` module.
    fn migrate(&mut self) {}
}

/// Why a stored or received value cannot be read.
#[derive(Debug, thiserror::Error)]
pub enum DecodeError {
    /// The JSON is damaged, or lacks the structure that its format version requires.
    #[error("the {name} is damaged or invalid")]
    Malformed {
        /// Name of the value.
        name: &'static str,
        /// The parser's error, including its position.
        #[source]
        source: serde_json::Error,
    },
    /// The value contains data from a newer version of this program.
    #[error("the {name} contains data from a newer version of Bramble: update this node")]
    Unknown {
        /// Name of the value.
        name: &'static str,
        /// The parser's error, which identifies the unknown data.
        #[source]
        source: serde_json::Error,
    },
    /// Written in a format version that this program cannot read.
    #[error(
        "the {name} has format version {found}, but this node supports version {known}: update this node"
    )]
    Version {
        /// Name of the value.
        name: &'static str,
        /// The version found.
        found: u32,
        /// The version that this program reads.
        known: u32,
    },
}

impl DecodeError {
    /// Whether decoding failed only because a newer version of this program wrote the value.
    pub fn is_newer(&self) -> bool {
        match self {
            Self::Malformed { .. } => false,
            Self::Unknown { .. } => true,
            Self::Version { found, known, .. } => found > known,
        }
    }
}

#[derive(Serialize)]
struct EnvelopeOut<'a, T> {
    v: u32,
    #[serde(skip_serializing_if = "Option::is_none")]
    crc32: Option<u32>,
    body: &'a T,
}

#[derive(Deserialize)]
struct EnvelopeIn<'a> {
    v: u32,
    #[serde(default)]
    crc32: Option<u32>,
    #[serde(borrow)]
    body: &'a RawValue,
}

/// The `expect` message for serialisation, which cannot fail.
const NEVER_FAILS: &str = "our own types have string keys and no failing serializers";

/// Encodes `value` in its stored or sent form.
pub fn encode<T: Versioned>(value: &T) -> Vec<u8> {
    let envelope = EnvelopeOut {
        v: value.version(),
        crc32: None,
        body: value,
    };
    serde_json::to_vec(&envelope).expect(NEVER_FAILS)
}

/// Like [`encode`], but adds a checksum so that [`decode`] detects bit flips on the SD card.
pub fn encode_checked<T: Versioned>(value: &T) -> Vec<u8> {
    let body = to_raw_value(value).expect(NEVER_FAILS);
    let envelope = EnvelopeOut {
        v: value.version(),
        crc32: Some(crc32fast::hash(body.get().as_bytes())),
        body: &body,
    };
    serde_json::to_vec(&envelope).expect(NEVER_FAILS)
}

/// Decodes the output of [`encode`] or [`encode_checked`], even if another version of the program wrote it.
///
/// # Errors
/// [`DecodeError`] if the bytes are corrupt or have an unknown format version.
pub fn decode<T: Versioned>(bytes: &[u8]) -> Result<T, DecodeError> {
    let envelope: EnvelopeIn<'_> = serde_json::from_slice(bytes).map_err(malformed::<T>)?;
    let is_mismatch = |sum: u32| sum != crc32fast::hash(envelope.body.get().as_bytes());
    if envelope.crc32.is_some_and(is_mismatch) {
        return Err(malformed::<T>(serde_json::Error::custom(
            "the checksum does not match",
        )));
    }
    decode_body(envelope.v, envelope.body)
}

/// Decodes an envelope's body, given its format version `v`.
///
/// # Errors
/// Fails in the same cases as [`decode`].
pub fn decode_body<T: Versioned>(v: u32, body: &RawValue) -> Result<T, DecodeError> {
    if !(T::VERSION..=T::NEWEST).contains(&v) {
        return Err(DecodeError::Version {
            name: T::NAME,
            found: v,
            known: T::NEWEST,
        });
    }
    let mut value = parse::<T>(body)?;
    value.migrate();
    Ok(value)
}

fn parse<T: Versioned>(body: &RawValue) -> Result<T, DecodeError> {
    if !T::EXACT {
        return tolerant::from_str(body.get()).map_err(malformed::<T>);
    }
    serde_json::from_str(body.get()).map_err(|source| {
        if source.is_data() {
            // The JSON is well-formed, and checksums and TLS rule out corruption, so it must come from a newer version.
            DecodeError::Unknown {
                name: T::NAME,
                source,
            }
        } else {
            malformed::<T>(source)
        }
    })
}

/// Makes the calling crate compile the encoder and the decoder of `T`. Crates that depend on it then reuse that code,
/// instead of each compiling their own copy, and another for their unit tests. Calling this has no effect at run time.
pub fn precompile<T: Versioned>() {
    _ = std::hint::black_box((encode::<T> as fn(&T) -> _, decode::<T> as fn(&[u8]) -> _));
}

fn malformed<T: Versioned>(source: serde_json::Error) -> DecodeError {
    DecodeError::Malformed {
        name: T::NAME,
        source,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    struct Note {
        text: String,
    }

    impl Versioned for Note {
        const NAME: &'static str = "note";
        const VERSION: u32 = 3;
    }

    #[test]
    fn value_round_trips_through_its_envelope() {
        let note = Note {
            text: "snow".to_owned(),
        };
        let bytes = encode(&note);
        assert_eq!(bytes, br#"{"v":3,"body":{"text":"snow"}}"#);
        assert_eq!(decode::<Note>(&bytes).unwrap(), note);
    }

    #[test]
    fn unknown_field_is_ignored() {
        let bytes = br#"{"v":3,"body":{"text":"snow","flakes":12}}"#;
        assert_eq!(decode::<Note>(bytes).unwrap().text, "snow");
    }

    /// A value that is always in capitals once it is loaded.
    #[derive(Serialize, Deserialize)]
    struct Shout(String);

    impl Versioned for Shout {
        const NAME: &'static str = "shout";
        const VERSION: u32 = 1;

        fn migrate(&mut self) {
            self.0.make_ascii_uppercase();
        }
    }

    #[test]
    fn decoded_value_is_migrated() {
        assert_eq!(decode::<Shout>(br#"{"v":1,"body":"snow"}"#).unwrap().0, "SNOW");
    }

    /// A replicated value.
    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    enum Law {
        Snow,
    }

    impl Versioned for Law {
        const NAME: &'static str = "law";
        const VERSION: u32 = 1;
        const EXACT: bool = true;
    }

    #[test]
    fn replicated_data_rejects_unknown_values() {
        assert_eq!(decode::<Law>(br#"{"v":1,"body":"Snow"}"#).unwrap(), Law::Snow);
        let error = decode::<Law>(br#"{"v":1,"body":"Hail"}"#).unwrap_err();
        assert!(error.is_newer());
        assert_eq!(
            error.to_string(),
            "the law contains data from a newer version of Bramble: update this node"
        );
        assert!(!decode::<Law>(br#"{"v":1,"body":"Sno"#).unwrap_err().is_newer());
    }

    #[test]
    fn unknown_format_version_is_reported() {
        let error = decode::<Note>(br#"{"v":4,"body":{"text":"snow"}}"#).unwrap_err();
        assert_eq!(
            error.to_string(),
            "the note has format version 4, but this node supports version 3: update this node"
        );
    }

    /// A test type with a newly added field that older versions must not ignore.
    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    struct Promise {
        #[serde(default, skip_serializing_if = "Option::is_none")]
        until: Option<u32>,
    }

    impl Versioned for Promise {
        const NAME: &'static str = "promise";
        const VERSION: u32 = 1;
        const NEWEST: u32 = 2;

        fn version(&self) -> u32 {
            1 + u32::from(self.until.is_some())
        }
    }

    #[test]
    fn new_format_version_is_used_only_when_the_new_field_is_set() {
        for (until, bytes) in [
            (None, r#"{"v":1,"body":{}}"#),
            (Some(7), r#"{"v":2,"body":{"until":7}}"#),
        ] {
            let promise = Promise { until };
            assert_eq!(encode(&promise), bytes.as_bytes());
            assert_eq!(decode::<Promise>(bytes.as_bytes()).unwrap(), promise);
        }
        assert!(decode::<Promise>(br#"{"v":3,"body":{}}"#).unwrap_err().is_newer());
    }

    #[test]
    fn corrupt_data_is_rejected_without_panicking() {
        let note = Note {
            text: "snow".to_owned(),
        };
        for intact in [encode(&note), encode_checked(&note)] {
            for cut in 0..intact.len() {
                assert!(decode::<Note>(&intact[..cut]).is_err());
            }
        }
        let intact = encode_checked(&note);
        assert_eq!(decode::<Note>(&intact).unwrap(), note);
        for bit in 0..intact.len() * 8 {
            let mut damaged = intact.clone();
            damaged[bit / 8] ^= 1 << (bit % 8);
            let decoded = decode::<Note>(&damaged).ok();
            // Decoding can succeed only if the flipped bit is in the checksum field's name, which leaves the value
            // intact.
            assert!(decoded.is_none_or(|decoded| decoded == note), "bit {bit}");
        }
    }
}
