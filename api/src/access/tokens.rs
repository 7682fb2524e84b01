//! The format of API tokens.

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
