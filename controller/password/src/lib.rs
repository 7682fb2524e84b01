//! Validates and hashes passwords, and derives keys from passphrases.
//!
//! Controllers use this crate to check passwords and encrypt backups, and `bramble-image` uses it to write a hash to
//! cards. Its only I/O is reading random numbers for salts.
//!
//! `controller` caches verified passwords and limits concurrent checks. `api::settings::file` defines how a hash is
//! stored on a card.

use api::{Message, ToMessage, message};
use argon2::{Algorithm, Argon2, Params, PasswordHasher, PasswordVerifier, Version};

/// The minimum password length, in characters.
pub const MIN_LENGTH: usize = 8;

/// The maximum password length, in bytes.
pub const MAX_LENGTH: usize = 1024;

/// The argon2id parameters, which follow OWASP's recommendation.
const MEMORY_KIB: u32 = 19 * 1024;
const PASSES: u32 = 2;
const LANES: u32 = 1;

/// The argon2id parameters for [`key`]. Changing them would make existing backups unreadable.
const KEY_MEMORY_KIB: u32 = 19 * 1024;
const KEY_PASSES: u32 = 8;

/// Why a password is refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{}", self.message())]
pub enum LengthError {
    /// The password is too short, and so too easy to guess.
    TooShort,
    /// The password is too long, probably because a file was supplied by mistake.
    TooLong,
}

impl ToMessage for LengthError {
    fn message(&self) -> Message {
        match self {
            Self::TooShort => message!(
                "password.too-short",
                "the password needs at least {limit} characters",
                limit = MIN_LENGTH
            ),
            Self::TooLong => message!(
                "password.too-long",
                "the password is longer than {limit} bytes",
                limit = MAX_LENGTH
            ),
        }
    }
}

/// Hashing failed. With argon2, this happens only when memory runs out.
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
/// Returns a [`LengthError`] if it is too short or too long.
pub fn check(password: &str) -> Result<(), LengthError> {
    if password.chars().count() < MIN_LENGTH {
        return Err(LengthError::TooShort);
    }
    if password.len() > MAX_LENGTH {
        return Err(LengthError::TooLong);
    }
    Ok(())
}

/// Hashes `password` with a fresh salt, and returns the hash in PHC format. This uses 19 MiB and blocks for a few
/// hundred milliseconds on a Pi.
///
/// # Errors
/// [`HashError`] if memory runs out.
pub fn hash(password: &str) -> Result<String, HashError> {
    let hash = argon2()
        .hash_password(password.as_bytes())
        .map_err(|_| HashError)?;
    Ok(hash.to_string())
}

/// Like [`hash()`], but with a fixed salt, so that equal passwords have equal hashes.
///
/// # Errors
/// [`HashError`] if memory runs out.
pub fn hash_with_salt(password: &str, salt: &[u8; 32]) -> Result<String, HashError> {
    let hash = argon2()
        .hash_password_with_salt(password.as_bytes(), salt)
        .map_err(|_| HashError)?;
    Ok(hash.to_string())
}

/// Returns whether `password` matches `hash`. Takes as long as [`hash()`].
pub fn verify(password: &str, hash: &str) -> bool {
    argon2().verify_password(password.as_bytes(), hash).is_ok()
}

/// Derives a file encryption key from `passphrase`. To resist offline guessing, it takes four times as long as
/// [`hash()`], with the same amount of memory.
///
/// # Errors
/// [`HashError`] if memory runs out.
pub fn key(passphrase: &str, salt: &[u8; 16]) -> Result<[u8; 32], HashError> {
    let mut key = [0; 32];
    let result =
        argon2_with(KEY_MEMORY_KIB, KEY_PASSES).hash_password_into(passphrase.as_bytes(), salt, &mut key);
    result.map(|()| key).map_err(|_| HashError)
}

/// Derives a key from `passphrase` for a file in the `age` encryption format. Uses 2^`cost` KiB of memory.
///
/// # Errors
/// [`HashError`] if the cost is invalid.
pub fn age_key(passphrase: &str, salt: &[u8; 16], cost: u8) -> Result<[u8; 32], HashError> {
    let salt = [&b"age-encryption.org/v1/scrypt"[..], salt].concat();
    let params = scrypt::Params::new(cost, 8, 1).map_err(|_| HashError)?;
    let mut key = [0; 32];
    let result = scrypt::scrypt(passphrase.as_bytes(), &salt, &params, &mut key);
    result.map(|()| key).map_err(|_| HashError)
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
    fn hashing_a_password_twice_gives_different_valid_hashes() {
        let (one, two) = (hash("s3cret").unwrap(), hash("s3cret").unwrap());
        assert!(one.starts_with("$argon2id$") && !one.contains("s3cret"));
        assert_ne!(one, two);
        assert!(verify("s3cret", &one) && verify("s3cret", &two) && !verify("S3cret", &one));
    }

    #[test]
    fn same_password_and_salt_give_the_same_hash() {
        let with_salt = |salt| hash_with_salt("s3cret", &[salt; 32]).unwrap();
        assert_eq!(with_salt(1), with_salt(1));
        assert_ne!(with_salt(1), with_salt(2));
        assert!(verify("s3cret", &with_salt(1)));
    }

    #[test]
    fn a_passphrase_always_derives_the_same_key() {
        let salt = std::array::from_fn(|index| u8::try_from(index).unwrap());
        let digits: String = key("otter paper violet engine", &salt)
            .unwrap()
            .iter()
            .map(|byte| format!("{byte:02x}"))
            .collect();
        // The expected value comes from an independent implementation.
        assert_eq!(
            digits,
            "f91278e041bce5f7a5e2f0065726fe0c2633eeee216e53902e111435974d9d75"
        );
    }

    #[test]
    fn passwords_that_are_too_short_or_too_long_are_rejected() {
        assert_eq!(check("1234567"), Err(LengthError::TooShort));
        assert_eq!(check("schlüssel"), Ok(()));
        assert_eq!(check(&"x".repeat(1025)), Err(LengthError::TooLong));
    }
}
