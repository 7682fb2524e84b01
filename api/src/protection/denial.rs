//! The reasons for refusing a call to a protected function.

use std::net::IpAddr;

use crate::{FunctionName, Message, message};

/// The reason for refusing a call.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Denial {
    /// The call has no credentials.
    NoCredentials,
    /// The credentials are wrong, expired or revoked.
    InvalidCredentials,
    /// A password or call key was sent to the public port.
    TokenRequired,
    /// The caller with this name has no access.
    NotGranted(String),
    /// The token is limited to other functions.
    OtherFunctions,
    /// The caller's address is not allowed.
    Address(IpAddr),
    /// The call is a callback, so there is no caller address to check against the allowed networks.
    Callback,
    /// A queued call or job was accepted before the function was protected.
    AcceptedEarlier,
    /// The rules changed while the call was waiting for a replica.
    RulesChanged,
    /// No controller could check the password or call key.
    NoController,
    /// The token's expiry cannot be checked, because the node's clock is not set.
    NoClock,
    /// The call came through a node whose Bramble version is too old to identify callers.
    OutdatedNode,
}

impl Denial {
    /// Returns the HTTP status.
    pub const fn status(&self) -> u16 {
        match self {
            Self::NoCredentials | Self::InvalidCredentials | Self::TokenRequired | Self::NoClock => 401,
            Self::NotGranted(_)
            | Self::OtherFunctions
            | Self::Address(_)
            | Self::Callback
            | Self::AcceptedEarlier
            | Self::OutdatedNode => 403,
            Self::RulesChanged | Self::NoController => 503,
        }
    }

    /// Returns the message for a caller of `function`. The portal and the `bramble` command recognise these messages by
    /// the `protection.` prefix of their ids.
    pub fn explain(&self, function: &FunctionName) -> Message {
        let function = function.name();
        match self {
            Self::NoCredentials => message!(
                "protection.no-credentials",
                "{function} is protected; send a token in the header `Authorization: Bearer TOKEN`",
                function
            ),
            Self::InvalidCredentials => message!(
                "protection.invalid-credentials",
                "the credentials are wrong, expired or revoked; check them, or create a new token"
            ),
            Self::TokenRequired => message!(
                "protection.token-required",
                "the public port accepts only tokens; create one with `bramble token create`"
            ),
            Self::NotGranted(caller) => message!(
                "protection.not-granted",
                "{caller} may not call {function}; ask the function's owner for access",
                caller,
                function
            ),
            Self::OtherFunctions => message!(
                "protection.other-functions",
                "this token is limited to other functions; create one for {function}",
                function
            ),
            Self::Address(address) => message!(
                "protection.address",
                "{function} does not accept calls from {address}; ask the function's owner to allow this address",
                function,
                address = address.to_string()
            ),
            Self::Callback => message!(
                "protection.callback",
                "{function} limits its callers by network, so it accepts callbacks only at http://gateway:8080",
                function
            ),
            Self::AcceptedEarlier => message!(
                "protection.accepted-earlier",
                "{function} was protected after this call was accepted; send the call again with a token",
                function
            ),
            Self::RulesChanged => message!(
                "protection.rules-changed",
                "access to {function} changed while this call was waiting; try again",
                function
            ),
            Self::NoController => message!(
                "protection.no-controller",
                "no controller can check the credentials right now; try again in a moment, or use a token"
            ),
            Self::NoClock => message!(
                "protection.no-clock",
                "this token's expiry date cannot be checked because the Pi's clock is not set; run `bramble clock --set`, or use a token that never expires"
            ),
            Self::OutdatedNode => message!(
                "protection.outdated-node",
                "{function} is protected, and the Pi that received this call is too old to check callers; update it, or call another Pi",
                function
            ),
        }
    }
}
