//! The reasons why an update fails.

use std::io;

use api::{Message, ToMessage, message};

/// The reason why an update was rejected, including the fix.
#[derive(Debug, thiserror::Error)]
#[error("{}", self.message())]
pub enum UpdateError {
    /// There is no key to verify the update with.
    NoKey(Message),
    /// The file is not an update.
    NotAnUpdate,
    /// The update has no signature.
    Unsigned,
    /// The signature does not match.
    Signature,
    /// A file in the update is missing, or differs from the signed one.
    Damaged,
    /// The update contains no programs for this node's architecture.
    WrongArchitecture(&'static str),
    /// The new program fails to report its version.
    Unusable(String),
    /// The file exceeds the maximum size of an update.
    TooLarge {
        /// The limit in megabytes.
        limit_mb: u64,
    },
    /// The card is too full.
    NoSpace {
        /// The megabytes needed for the update file, plus room to unpack it or a similar margin.
        needed_mb: u64,
        /// Free megabytes.
        free_mb: u64,
    },
    /// The USB stick was removed.
    Unplugged,
    /// The transfer failed.
    TransferFailed(Message),
    /// A system update cannot be installed on this card.
    System(Message),
    /// Reading or writing the card failed.
    Card(#[from] io::Error),
}

impl ToMessage for UpdateError {
    fn message(&self) -> Message {
        match self {
            Self::NoKey(reason) => message!(
                "updates.no-key",
                "this Pi has no key to verify updates ({reason}); install the new version as a package, or \
                 reflash its card",
                reason
            ),
            Self::NotAnUpdate => message!(
                "updates.not-an-update",
                "this is not a Bramble update; choose a file such as bramble-1.2.0.update"
            ),
            Self::Unsigned => message!(
                "updates.unsigned",
                "the update is not signed; `make dist` signs it with the key in BRAMBLE_SIGNING_KEY"
            ),
            Self::Signature => message!(
                "updates.bad-signature",
                "the update was altered, or signed with a key that this Pi does not trust; get it from the \
                 same source as the card image or package"
            ),
            Self::Damaged => message!(
                "updates.damaged",
                "the update is incomplete or was altered; copy or download it again"
            ),
            Self::WrongArchitecture(machine) => message!(
                "updates.wrong-architecture",
                "the update has no programs for this architecture ({machine}); build it with `make dist` \
                 without setting ARCH",
                machine
            ),
            Self::Unusable(error) => message!(
                "updates.program-unusable",
                "the new program does not run on this Pi: {error}",
                error
            ),
            Self::TooLarge { limit_mb } => message!(
                "updates.file-too-large",
                "the file is larger than {size} MB, the limit for an update",
                size = limit_mb
            ),
            Self::NoSpace { needed_mb, free_mb } => message!(
                "updates.no-space",
                "not enough space on the card: {needed_mb} MB are needed, but only {free_mb} MB are free; \
                 remove some images",
                needed_mb,
                free_mb
            ),
            Self::Unplugged => message!(
                "updates.stick-unplugged",
                "the USB stick with the update was removed; plug it in again and wait a few seconds"
            ),
            Self::TransferFailed(reason) => message!(
                "updates.transfer-failed",
                "the file could not be transferred: {reason}",
                reason
            ),
            Self::System(reason) => reason.clone(),
            Self::Card(error) => message!("updates.card-error", "failed to access the card: {error}", error),
        }
    }
}
