//! Generates and compares random codes: the first-visit code, and the code in the projector's read-only link.

use subtle::ConstantTimeEq as _;

use crate::leader::VaultError;

/// The alphabet for codes, which omits easily confused characters.
const ALPHABET: &[u8; 32] = b"0123456789abcdefghjkmnpqrstvwxyz";

/// Generates a code of eight characters in two groups, such as `k7q2-m9fd`.
pub(crate) fn random_code() -> Result<String, VaultError> {
    let mut bytes = [0; 8];
    getrandom::fill(&mut bytes).map_err(|_| VaultError::Random)?;
    Ok(code_from(&bytes))
}

/// Turns the first eight of `bytes` into a code.
pub(crate) fn code_from(bytes: &[u8]) -> String {
    let mut code: String = bytes
        .iter()
        .take(8)
        .map(|byte| char::from(ALPHABET[usize::from(byte & 31)]))
        .collect();
    code.insert(4, '-');
    code
}

/// Normalises a code by removing the characters that people add or omit when they copy it.
fn normalise(code: &str) -> String {
    let significant = code.chars().filter(|c| !c.is_whitespace() && *c != '-');
    significant.flat_map(char::to_lowercase).collect()
}

/// Compares a typed code with the correct one in constant time.
pub(crate) fn is_same_code(typed: &str, correct: &str) -> bool {
    normalise(typed)
        .as_bytes()
        .ct_eq(normalise(correct).as_bytes())
        .into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn codes_are_random_and_compared_without_case_or_separators() {
        let code = random_code().unwrap();
        assert_eq!(code.len(), 9);
        assert_ne!(code, random_code().unwrap());
        assert_eq!(normalise(" K7Q2 m9fd "), normalise("k7q2-m9fd"));
    }
}
