//! Hashes, key derivation, encryption and random bytes. Each function returns `None` for an algorithm that it does not know.

use hmac::{Hmac, KeyInit, Mac};
use md5::Md5;
use pbkdf2::pbkdf2_hmac;
use ring::aead::{AES_128_GCM, AES_256_GCM, Aad, LessSafeKey, Nonce, UnboundKey};
use ring::rand::{SecureRandom, SystemRandom};
use rquickjs::function::Func;
use rquickjs::{Ctx, Error, Exception, Object};
use sha1::Sha1;
use sha2::{Digest, Sha224, Sha256, Sha384, Sha512};
use subtle::ConstantTimeEq;

use super::Content;

/// Evaluates `$work` with `$hash` as the type of the named algorithm.
macro_rules! with_hash {
    ($name:expr, $hash:ident => $work:expr) => {
        with_hash!($name, $hash, $work, "md5" Md5, "sha1" Sha1, "sha224" Sha224, "sha256" Sha256, "sha384" Sha384, "sha512" Sha512)
    };
    ($name:expr, $hash:ident, $work:expr, $($known:literal $kind:ty),*) => {
        match $name.as_str() {
            $($known => {
                type $hash = $kind;
                Some(Content($work))
            })*
            _ => None,
        }
    };
}

pub(super) fn add_to(host: &Object<'_>) -> Result<(), Error> {
    host.set("digest", Func::from(digest))?;
    host.set("hmac", Func::from(sign))?;
    host.set("pbkdf2", Func::from(derive))?;
    host.set("aesGcm", Func::from(aes_gcm))?;
    host.set("random", Func::from(random))?;
    let equal = |one: Content, other: Content| bool::from(one.0.ct_eq(&other.0));
    host.set("equal", Func::from(equal))
}

fn digest(name: String, data: Content) -> Option<Content> {
    with_hash!(name, Hash => Hash::digest(&data.0).to_vec())
}

fn sign(name: String, key: Content, data: Content) -> Option<Content> {
    with_hash!(name, Hash => {
        let signer = Hmac::<Hash>::new_from_slice(&key.0).ok()?;
        signer.chain_update(&data.0).finalize().into_bytes().to_vec()
    })
}

fn derive(name: String, password: Content, salt: Content, rounds: u32, length: usize) -> Option<Content> {
    let mut key = vec![0; length];
    with_hash!(name, Hash => {
        pbkdf2_hmac::<Hash>(&password.0, &salt.0, rounds, &mut key);
        key
    })
}

/// Encrypts or decrypts with AES-GCM. The authentication tag follows the ciphertext. Returns `None` if the key or nonce
/// is invalid, or the tag does not match.
fn aes_gcm(
    encrypts: bool,
    key: Content,
    nonce: Content,
    extra: Content,
    Content(mut data): Content,
) -> Option<Content> {
    let algorithm = if key.0.len() == 16 {
        &AES_128_GCM
    } else {
        &AES_256_GCM
    };
    let key = LessSafeKey::new(UnboundKey::new(algorithm, &key.0).ok()?);
    let nonce = Nonce::try_assume_unique_for_key(&nonce.0).ok()?;
    if encrypts {
        key.seal_in_place_append_tag(nonce, Aad::from(extra.0), &mut data)
            .ok()?;
    } else {
        let length = key
            .open_in_place(nonce, Aad::from(extra.0), &mut data)
            .ok()?
            .len();
        data.truncate(length);
    }
    Some(Content(data))
}

fn random(ctx: Ctx<'_>, length: usize) -> Result<Content, Error> {
    let mut bytes = vec![0; length];
    match SystemRandom::new().fill(&mut bytes) {
        Ok(()) => Ok(Content(bytes)),
        Err(_) => Err(Exception::throw_message(
            &ctx,
            "the system provides no random numbers",
        )),
    }
}
