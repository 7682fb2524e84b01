//! Generates secrets that are easy to read from a printed card and type in.

use anyhow::Result;

/// The characters that secrets use. Easily confused ones, such as `l` and `1`, are left out.
const LETTERS: &[u8; 32] = b"abcdefghjkmnpqrstuvwxyz23456789-";

/// Generates a secret of `groups` groups of five characters, with about 5 bits per character.
///
/// # Errors
/// If the system's random number generator fails.
pub(super) fn secret(groups: usize) -> Result<String> {
    let mut byte = [0];
    let mut text = String::new();
    for group in 0..groups {
        if group > 0 {
            text.push('-');
        }
        let mut length = 0;
        while length < 5 {
            getrandom::fill(&mut byte)
                .map_err(|error| anyhow::anyhow!("failed to generate a secret: {error}"))?;
            // Only 31 characters are used, because the hyphen separates groups.
            if let Some(letter) = LETTERS
                .get(usize::from(byte[0] & 31))
                .filter(|letter| **letter != b'-')
            {
                text.push(char::from(*letter));
                length += 1;
            }
        }
    }
    Ok(text)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn secrets_are_unique_and_avoid_ambiguous_characters() {
        let (one, other) = (secret(5).unwrap(), secret(5).unwrap());
        assert_ne!(one, other);
        assert_eq!(one.len(), 29);
        assert!(!one.contains(['l', 'o', 'i', '0', '1']), "{one}");
    }
}
