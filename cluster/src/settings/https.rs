//! The stored HTTPS settings and certificates. Private keys are encrypted.

use serde::{Deserialize, Serialize};

use crate::sealed::Sealed;

/// The settings of HTTPS.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Https {
    /// Revision at which any of this changed last; 0 if it never did.
    pub revision: u64,
    /// The certificate authority for browsers, created on first use. It is separate from the one that admits nodes, so
    /// trusting one does not imply trusting the other.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub authority: Option<SealedChain>,
    /// The certificate that a user gave.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub given: Option<SealedChain>,
    /// Whether plain HTTP is refused.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub only: bool,
}

impl Https {
    pub(crate) fn is_unused(&self) -> bool {
        self.revision == 0
    }
}

/// A certificate with its key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SealedChain {
    /// The certificate, and behind it those of its issuers, PEM.
    pub chain: String,
    /// The key, sealed with the bramble's key.
    pub key: Sealed,
}

/// A change of [`Https`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum HttpsChange {
    /// Store the authority, unless there is one: devices may trust that already.
    Authority(SealedChain),
    /// Use this certificate for its names; `None` removes it.
    Given(Option<SealedChain>),
    /// Refuse plain HTTP, or serve it again.
    Only(bool),
}
