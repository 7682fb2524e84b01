//! The join key shared by the cards of one bramble, stretched.

use std::{iter, sync::Arc};

use api::nodes::join::{KeyTag, Standing};
use argon2::{Algorithm, Argon2, Params, Version};
use hmac::{Hmac, KeyInit as _, Mac as _};
use icu_normalizer::ComposingNormalizerBorrowed;
use sha2::Sha256;
use zeroize::Zeroizing;

/// Shorter keys are refused. Length alone does not make a key safe: anyone who hears the tag or connects to a controller can
/// test guesses offline, at the cost of one stretching each. A random key withstands that; a phrase that a person chose may not.
const SHORTEST: usize = api::settings::file::SHORTEST_JOIN_KEY;

/// A longer key is probably a file that was pasted by mistake.
const LONGEST: usize = api::settings::file::LONGEST_JOIN_KEY;

/// Memory, in KiB, and passes for stretching: OWASP's minimum for argon2id. About a quarter of a second on a Pi 3,
/// once at start.
const MEMORY_KIB: u32 = 19 * 1024;
const PASSES: u32 = 2;

/// The same for all brambles: nodes that share only the key must derive the same tag, whatever their version. Tables computed
/// for other programs are useless, but one computed for this salt works against every bramble (decision 10).
const SALT: &[u8] = b"bramble join key 1";

/// Why a join key cannot be used.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum JoinKeyError {
    /// Too short.
    #[error(
        "the join key has {0} characters but needs at least {SHORTEST}: use five random words, for example"
    )]
    Short(usize),
    /// Too long.
    #[error("the join key has {0} characters, but the limit is {LONGEST}")]
    Long(usize),
    /// The stretching failed.
    #[error("failed to derive a key from the join key: {0}")]
    Stretch(String),
}

/// A join key in the form that both sides use. The text itself is not stored.
#[derive(Clone)]
pub struct JoinSecret {
    mac_key: Zeroizing<[u8; 32]>,
    tag: KeyTag,
    /// The same key exactly as it was typed, if that differs: nodes of version 0.1.0 know no other form.
    typed: Option<Arc<Self>>,
}

impl std::fmt::Debug for JoinSecret {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("JoinSecret")
            .field("tag", &self.tag)
            .finish_non_exhaustive()
    }
}

impl JoinSecret {
    /// Stretches the join key `text`; keys that look alike are equal, and surrounding white space is ignored. Takes
    /// 19 MiB and, on a small Pi, a good part of a second: do not call it where other tasks wait.
    ///
    /// # Errors
    /// [`JoinKeyError`], with a message for the user who wrote the key.
    pub fn stretch(text: &str) -> Result<Self, JoinKeyError> {
        let text = text.trim();
        match text.chars().count() {
            short if short < SHORTEST => return Err(JoinKeyError::Short(short)),
            long if long > LONGEST => return Err(JoinKeyError::Long(long)),
            _ => {}
        }
        let looks = as_it_looks(text);
        let typed = (looks != text).then(|| Self::exactly(text)).transpose()?;
        Ok(Self {
            typed: typed.map(Arc::new),
            ..Self::exactly(&looks)?
        })
    }

    /// Stretches `text` exactly as it was typed.
    pub(super) fn exactly(text: &str) -> Result<Self, JoinKeyError> {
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
            typed: None,
        })
    }

    /// The key in each form in which another node may hold it.
    pub(super) fn forms(self: &Arc<Self>) -> impl Iterator<Item = &Arc<Self>> {
        iter::once(self).chain(&self.typed)
    }

    /// Replaces the key's tag in `standing` by this node's own, if the other node uses the one of the key as typed.
    pub fn recognise(&self, standing: &mut Standing) {
        let (Standing::Candidate { key } | Standing::Member { key, .. }) = standing;
        if let Some(typed) = &self.typed
            && *key == Some(typed.tag)
        {
            *key = Some(self.tag);
        }
    }

    /// The tag by which holders of the same key recognise each other's announcements.
    pub fn tag(&self) -> KeyTag {
        self.tag
    }

    /// A MAC for the data to be proved.
    pub(super) fn mac(&self) -> Hmac<Sha256> {
        Hmac::new_from_slice(&*self.mac_key).expect("HMAC takes keys of any length")
    }
}

/// The canonical form of all keys that look like `text`: composed letters and plain spaces, as in RFC 8265 for
/// passwords, and straight quotes, since phones insert curly ones.
pub fn as_it_looks(text: &str) -> String {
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
    fn the_same_key_gives_the_same_tag_and_another_key_another() {
        let tag = |text| JoinSecret::stretch(text).unwrap().tag();
        assert_eq!(tag("correct horse battery"), tag(" correct horse battery\n"));
        assert_ne!(tag("correct horse battery"), tag("correct horse batterz"));
        // Nodes of different versions have to agree on it.
        assert_eq!(
            tag("correct horse battery").to_string(),
            include_str!("../../tests/golden/join-key-tag").trim()
        );
    }

    #[test]
    fn keys_that_look_alike_are_equal() {
        let tag = |text| JoinSecret::stretch(text).unwrap().tag();
        let typed = tag("Müller's Straße fünf");
        for looks_alike in [
            "Mu\u{308}ller's Straße fu\u{308}nf",
            "Müller's\u{a0}Straße fünf\u{a0}",
            "Müller’s Straße fünf",
        ] {
            assert_eq!(tag(looks_alike), typed, "{looks_alike:?}");
        }
        assert_ne!(tag("Muller's Strasse funf"), typed);
    }

    #[test]
    fn a_key_that_could_be_guessed_is_refused_in_words() {
        let error = JoinSecret::stretch("class4b").unwrap_err();
        assert_eq!(
            error.to_string(),
            "the join key has 7 characters but needs at least 16: use five random words, for example"
        );
        assert!(JoinSecret::stretch(&"a".repeat(257)).is_err());
    }

    #[test]
    fn a_secret_is_not_printed() {
        let secret = JoinSecret::stretch("correct horse battery").unwrap();
        assert_eq!(
            format!("{secret:?}"),
            format!("JoinSecret {{ tag: {:?}, .. }}", secret.tag())
        );
    }
}
