//! The format of API tokens.

use base64::{Engine as _, engine::general_purpose::STANDARD_NO_PAD};

/// The prefix that distinguishes a token from a password.
const TOKEN_PREFIX: &str = "bramble_";

/// The length of a token after the prefix: 32 random bytes in base64.
const TOKEN_LENGTH: usize = 43;

/// Builds a token from its random part.
pub fn token(random: &str) -> String {
    format!("{TOKEN_PREFIX}{random}")
}

/// Whether `text` has the form of a token.
pub fn is_token(text: &str) -> bool {
    text.strip_prefix(TOKEN_PREFIX)
        .is_some_and(|random| random.len() == TOKEN_LENGTH)
}

/// Whether a header value contains something with the form of a token, either as a word or inside Basic credentials.
pub fn holds_token(value: &[u8]) -> bool {
    let has_word = |text: &[u8]| {
        let mut words = text.split(|byte| !byte.is_ascii_alphanumeric() && !matches!(byte, b'-' | b'_'));
        words
            .any(|word| word.starts_with(TOKEN_PREFIX.as_bytes()) && str::from_utf8(word).is_ok_and(is_token))
    };
    let basic = || {
        let (scheme, rest) = str::from_utf8(value).ok()?.split_at_checked("basic".len())?;
        let encoded = scheme.eq_ignore_ascii_case("basic").then_some(rest)?;
        STANDARD_NO_PAD.decode(encoded.trim().trim_end_matches('=')).ok()
    };
    has_word(value) || basic().is_some_and(|decoded| has_word(&decoded))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tokens_are_distinguished_from_passwords() {
        let token = token(&"x".repeat(TOKEN_LENGTH));
        assert!(is_token(&token) && !is_token(&token[1..]) && !is_token(&token[..50]));
        assert!(!is_token("bramble_is_a_fine_password"));
    }
}
