//! Derives secrets from the join key, which is the same on all SD cards of a bramble.

use api::nodes::join::KeyTag;
use argon2::{Algorithm, Argon2, Params, Version};
use hmac::{Hmac, KeyInit as _, Mac as _};
use icu_normalizer::ComposingNormalizerBorrowed;
use sha2::Sha256;
use zeroize::Zeroizing;

/// The minimum length of a join key. Length alone does not make a key safe, because anyone who sees the key's announced
/// tag or connects to a controller can test guesses offline, at the cost of one Argon2 hash each. A random key
/// withstands such guessing, but a phrase chosen by a person may not.
const MIN_LENGTH: usize = api::settings::file::MIN_JOIN_KEY_CHARS;

/// The maximum length of a join key. Anything longer is probably a file that was pasted by mistake.
const MAX_LENGTH: usize = api::settings::file::MAX_JOIN_KEY_CHARS;

/// The memory and pass count are OWASP's minimum for Argon2id. Stretching runs once at startup and takes about 250 ms
/// on a Pi 3.
const MEMORY_KIB: u32 = 19 * 1024;
const PASSES: u32 = 2;

/// The salt is fixed, because nodes of any version must derive the same tag from the join key alone. A fixed salt
/// defeats lookup tables precomputed for other programs, but a table computed for this salt works against every bramble
/// (decision 10).
const SALT: &[u8] = b"bramble join key 1";

/// Why a join key cannot be used.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum JoinKeyError {
    /// The key is too short. Holds its length.
    #[error(
        "the join key has {0} characters but needs at least {MIN_LENGTH}: use five random words, for example"
    )]
    TooShort(usize),
    /// The key is too long. Holds its length.
    #[error("the join key has {0} characters, but the limit is {MAX_LENGTH}")]
    TooLong(usize),
    /// Key stretching failed.
    #[error("failed to derive a key from the join key: {0}")]
    Stretch(String),
}

/// The secret derived from a join key by key stretching. The key's original text is not stored.
#[derive(Clone)]
pub struct JoinSecret {
    mac_key: Zeroizing<[u8; 32]>,
    tag: KeyTag,
}

impl std::fmt::Debug for JoinSecret {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("JoinSecret")
            .field("tag", &self.tag)
            .finish_non_exhaustive()
    }
}

impl JoinSecret {
    /// Trims, normalises and stretches the join key `text`. This uses 19 MiB and blocks for up to a second on a small
    /// Pi, so do not call it from an async task.
    ///
    /// # Errors
    /// [`JoinKeyError`], whose message can be shown to the user.
    pub fn stretch(text: &str) -> Result<Self, JoinKeyError> {
        let text = text.trim();
        match text.chars().count() {
            short if short < MIN_LENGTH => return Err(JoinKeyError::TooShort(short)),
            long if long > MAX_LENGTH => return Err(JoinKeyError::TooLong(long)),
            _ => {}
        }
        let text = normalise_join_key(text);
        let fail = |error: argon2::Error| JoinKeyError::Stretch(error.to_string());
        let params = Params::new(MEMORY_KIB, PASSES, 1, Some(32)).map_err(fail)?;
        let mut stretched = Zeroizing::new([0; 32]);
        Argon2::new(Algorithm::Argon2id, Version::V0x13, params)
            .hash_password_into(text.as_bytes(), SALT, &mut *stretched)
            .map_err(fail)?;
        let mac_key = Zeroizing::new(derive(&stretched, b"proof"));
        let mut tag = [0; 8];
        tag.copy_from_slice(&derive(&stretched, b"tag")[..8]);
        Ok(Self {
            mac_key,
            tag: KeyTag::from_bytes(tag),
        })
    }

    /// Returns the tag that identifies this key in announcements.
    pub fn tag(&self) -> KeyTag {
        self.tag
    }

    /// Returns a keyed MAC for computing a proof.
    pub(super) fn mac(&self) -> Hmac<Sha256> {
        Hmac::new_from_slice(&*self.mac_key).expect("HMAC takes keys of any length")
    }
}

/// Normalises a join key so that keys that look alike are equal. It uses NFC and plain spaces, as RFC 8265 does for
/// passwords, and straightens the curly quotes that phones insert.
pub fn normalise_join_key(text: &str) -> String {
    let plain = |letter: char| match letter {
        '‘' | '’' | '‚' => '\'',
        '“' | '”' | '„' => '"',
        letter if letter.is_whitespace() => ' ',
        letter => letter,
    };
    let plain: String = text.chars().map(plain).collect();
    ComposingNormalizerBorrowed::new_nfc()
        .normalize(&plain)
        .into_owned()
}

fn derive(stretched: &[u8; 32], purpose: &[u8]) -> [u8; 32] {
    let mut mac = Hmac::<Sha256>::new_from_slice(stretched).expect("HMAC takes keys of any length");
    mac.update(purpose);
    mac.finalize().into_bytes().into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tag_is_stable_and_differs_between_keys() {
        let tag = |text| JoinSecret::stretch(text).unwrap().tag();
        assert_eq!(tag("correct horse battery"), tag(" correct horse battery\n"));
        assert_ne!(tag("correct horse battery"), tag("correct horse batterz"));
        // The tag must not change between versions.
        assert_eq!(
            tag("correct horse battery").to_string(),
            include_str!("../../tests/golden/join-key-tag").trim()
        );
    }

    #[test]
    fn keys_that_look_alike_are_equal() {
        let tag = |text| JoinSecret::stretch(text).unwrap().tag();
        let expected = tag("Müller's Straße fünf");
        for variant in [
            "Mu\u{308}ller's Straße fu\u{308}nf",
            "Müller's\u{a0}Straße fünf\u{a0}",
            "Müller’s Straße fünf",
        ] {
            assert_eq!(tag(variant), expected, "{variant:?}");
        }
        assert_ne!(tag("Muller's Strasse funf"), expected);
    }

    #[test]
    fn too_short_and_too_long_keys_are_rejected() {
        let error = JoinSecret::stretch("class4b").unwrap_err();
        assert_eq!(
            error.to_string(),
            "the join key has 7 characters but needs at least 16: use five random words, for example"
        );
        assert!(JoinSecret::stretch(&"a".repeat(257)).is_err());
    }

    #[test]
    fn debug_output_omits_the_secret() {
        let secret = JoinSecret::stretch("correct horse battery").unwrap();
        assert_eq!(
            format!("{secret:?}"),
            format!("JoinSecret {{ tag: {:?}, .. }}", secret.tag())
        );
    }
}
