//! Validates and hashes passwords, and derives keys from passphrases.
//!
//! Controllers use it to check passwords and encrypt backups, and `bramble-image` uses it to write a hash to cards. May
//! touch: the kernel's random numbers, for salts.
//!
//! Not here: remembering correct passwords, and limiting simultaneous checks (`controller`); the form of a hash on a
//! card (`api::settings::file`).

use api::{Message, ToMessage, message};
use argon2::{Algorithm, Argon2, Params, PasswordHasher, PasswordVerifier, Version};

/// Shortest password, in characters.
pub const SHORTEST: usize = 8;

/// Longest, in bytes.
pub const LONGEST: usize = 1024;

/// Memory, passes and lanes of argon2id: OWASP's first recommendation.
const MEMORY_KIB: u32 = 19 * 1024;
const PASSES: u32 = 2;
const LANES: u32 = 1;

/// Memory and passes of [`key`]. Changing them would make existing backups unreadable.
const KEY_MEMORY_KIB: u32 = 19 * 1024;
const KEY_PASSES: u32 = 8;

/// Why a password is refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{}", self.message())]
pub enum Refusal {
    /// It is too easy to guess.
    Short,
    /// A file that was mistaken for a password.
    Long,
}

impl ToMessage for Refusal {
    fn message(&self) -> Message {
        match self {
            Self::Short => message!(
                "password.too-short",
                "the password needs at least {limit} characters",
                limit = SHORTEST
            ),
            Self::Long => message!(
                "password.too-long",
                "the password is longer than {limit} bytes",
                limit = LONGEST
            ),
        }
    }
}

/// argon2 refused, which happens only when memory runs out.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{}", self.message())]
pub struct HashError;

impl ToMessage for HashError {
    fn message(&self) -> Message {
        message!("password.hash-failed", "the password could not be hashed")
    }
}

/// Checks the length of `password`.
///
/// # Errors
/// Returns a [`Refusal`] if it is too short or too long.
pub fn check(password: &str) -> Result<(), Refusal> {
    if password.chars().count() < SHORTEST {
        return Err(Refusal::Short);
    }
    if password.len() > LONGEST {
        return Err(Refusal::Long);
    }
    Ok(())
}

/// The hash of `password` in PHC form, with a fresh salt. Takes 19 MiB and some hundred milliseconds on a Pi: call it where
/// blocking is allowed.
///
/// # Errors
/// [`HashError`] where memory runs out.
pub fn hash(password: &str) -> Result<String, HashError> {
    let hash = argon2()
        .hash_password(password.as_bytes())
        .map_err(|_| HashError)?;
    Ok(hash.to_string())
}

/// Like [`hash()`], but with a fixed salt, so that equal passwords have equal hashes.
///
/// # Errors
/// [`HashError`] where memory runs out.
pub fn hash_with_salt(password: &str, salt: &[u8; 32]) -> Result<String, HashError> {
    let hash = argon2()
        .hash_password_with_salt(password.as_bytes(), salt)
        .map_err(|_| HashError)?;
    Ok(hash.to_string())
}

/// Whether `hash` belongs to `password`. Takes as long as [`hash()`].
pub fn is(password: &str, hash: &str) -> bool {
    argon2().verify_password(password.as_bytes(), hash).is_ok()
}

/// Derives a key from `passphrase` for a file that an attacker could test guesses against for years. Uses as much
/// memory as [`hash()`] and takes four times as long.
///
/// # Errors
/// [`HashError`] where memory runs out.
pub fn key(passphrase: &str, salt: &[u8; 16]) -> Result<[u8; 32], HashError> {
    let mut key = [0; 32];
    let made =
        argon2_with(KEY_MEMORY_KIB, KEY_PASSES).hash_password_into(passphrase.as_bytes(), salt, &mut key);
    made.map(|()| key).map_err(|_| HashError)
}

/// Derives the key of an age file from `passphrase`. Uses 2^`cost` KiB of memory.
///
/// # Errors
/// [`HashError`] if the cost is invalid.
pub fn age_key(passphrase: &str, salt: &[u8; 16], cost: u8) -> Result<[u8; 32], HashError> {
    let salt = [&b"age-encryption.org/v1/scrypt"[..], salt].concat();
    let params = scrypt::Params::new(cost, 8, 1).map_err(|_| HashError)?;
    let mut key = [0; 32];
    let made = scrypt::scrypt(passphrase.as_bytes(), &salt, &params, &mut key);
    made.map(|()| key).map_err(|_| HashError)
}

fn argon2() -> Argon2<'static> {
    argon2_with(MEMORY_KIB, PASSES)
}

fn argon2_with(memory_kib: u32, passes: u32) -> Argon2<'static> {
    let params =
        Params::new(memory_kib, passes, LANES, None).expect("these parameters are within argon2's bounds");
    Argon2::new(Algorithm::Argon2id, Version::V0x13, params)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_hash_never_contains_the_password_and_has_a_fresh_salt() {
        let (one, two) = (hash("s3cret").unwrap(), hash("s3cret").unwrap());
        assert!(one.starts_with("$argon2id$") && !one.contains("s3cret"));
        assert_ne!(one, two);
        assert!(is("s3cret", &one) && is("s3cret", &two) && !is("S3cret", &one));
    }

    #[test]
    fn with_the_same_salt_a_password_is_recognised_by_its_hash() {
        let with_salt = |salt| hash_with_salt("s3cret", &[salt; 32]).unwrap();
        assert_eq!(with_salt(1), with_salt(1));
        assert_ne!(with_salt(1), with_salt(2));
        assert!(is("s3cret", &with_salt(1)));
    }

    #[test]
    fn a_passphrase_always_derives_the_same_key() {
        let salt = std::array::from_fn(|at| u8::try_from(at).unwrap());
        let digits: String = key("otter paper violet engine", &salt)
            .unwrap()
            .iter()
            .map(|byte| format!("{byte:02x}"))
            .collect();
        // As another program computes it.
        assert_eq!(
            digits,
            "f91278e041bce5f7a5e2f0065726fe0c2633eeee216e53902e111435974d9d75"
        );
    }

    #[test]
    fn passwords_that_are_too_short_or_too_long_are_rejected() {
        assert_eq!(check("1234567"), Err(Refusal::Short));
        assert_eq!(check("schlüssel"), Ok(()));
        assert_eq!(check(&"x".repeat(1025)), Err(Refusal::Long));
    }
}
