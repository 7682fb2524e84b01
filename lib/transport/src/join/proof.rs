//! Computes proofs of the join key.

use hmac::Mac as _;
use sha2::{Digest as _, Sha256};

use super::key::JoinSecret;

/// A 32-byte proof, hash or nonce.
pub(super) type Bytes32 = [u8; 32];

/// The values that bind a proof to one TLS connection and to the public keys of both ends.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Channel {
    /// A value that only the two ends of this connection know (RFC 9266, `tls-exporter`).
    pub(super) exporter: Bytes32,
    /// SHA-256 of the host's public key (SubjectPublicKeyInfo, DER).
    pub(super) host_key: Bytes32,
    /// SHA-256 of the joiner's public key. It is needed because the exporter does not cover the client certificate.
    pub(super) joiner_key: Bytes32,
}

/// The side that creates a proof. Including it in the MAC prevents reflection attacks.
#[derive(Clone, Copy, Debug)]
pub(super) enum Prover {
    Host,
    Joiner,
}

/// Returns the SHA-256 hash of `bytes`.
pub(super) fn hash(bytes: &[u8]) -> Bytes32 {
    Sha256::digest(bytes).into()
}

/// Returns a hash that commits to `nonce` without revealing it.
pub(super) fn commitment(nonce: &Bytes32) -> Bytes32 {
    let mut hash = Sha256::new();
    hash.update(b"bramble join 1: commitment");
    hash.update(nonce);
    hash.finalize().into()
}

/// Computes a proof of the join key that is bound to `channel` and to `transcript`, the hashes of the messages so far.
pub(super) fn prove(
    secret: &JoinSecret,
    prover: Prover,
    channel: &Channel,
    transcript: &[Bytes32],
) -> Bytes32 {
    mac(secret, prover, channel, transcript)
        .finalize()
        .into_bytes()
        .into()
}

/// Verifies `proof` in constant time.
pub(super) fn verify_proof(
    secret: &JoinSecret,
    prover: Prover,
    channel: &Channel,
    transcript: &[Bytes32],
    proof: &Bytes32,
) -> bool {
    mac(secret, prover, channel, transcript)
        .verify_slice(proof)
        .is_ok()
}

fn mac(secret: &JoinSecret, prover: Prover, channel: &Channel, transcript: &[Bytes32]) -> hmac::Hmac<Sha256> {
    let mut mac = secret.mac();
    mac.update(match prover {
        Prover::Host => b"bramble join 1: the host  ",
        Prover::Joiner => b"bramble join 1: the joiner",
    });
    // No separators are needed, because every part is 32 bytes long and each message covers a fixed number of parts.
    for part in [&channel.exporter, &channel.host_key, &channel.joiner_key]
        .into_iter()
        .chain(transcript)
    {
        mac.update(part);
    }
    mac
}
