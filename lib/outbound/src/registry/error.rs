//! The ways in which a look-up fails, and how they are explained to users.

use std::time::Duration;

use api::{Message, ToMessage, message};

/// Why a registry look-up failed. The message is a sentence fragment, which callers combine with the image's name.
#[derive(Debug, thiserror::Error)]
#[error("{}", self.message())]
pub enum RegistryError {
    /// The registry did not respond.
    Unreachable {
        registry: String,
        /// A short reason.
        reason: Message,
    },
    /// A request failed at another host to which the registry refers for files or tokens. A network's filter often
    /// allows only the registry itself.
    OtherHost {
        registry: String,
        /// The host, with its port if that is not the default.
        host: String,
        /// A short reason.
        reason: Message,
    },
    /// The registry has no such image.
    NotFound { registry: String },
    /// The registry denied access.
    Denied {
        registry: String,
        /// Whether credentials were sent.
        with_credentials: bool,
    },
    /// Too many requests.
    RateLimited {
        registry: String,
        /// How long the registry asked clients to wait before retrying, if it said.
        pause: Option<Duration>,
    },
    /// The response is not a valid registry response.
    InvalidResponse {
        registry: String,
        /// What is wrong with the response.
        what: Message,
    },
}

/// Whether a connection failed because of an unknown certificate authority.
fn is_untrusted(reason: &Message) -> bool {
    reason
        .id()
        .is_some_and(|id| id.id == "outbound.certificate-untrusted")
}

/// Whether a connection failed because the host's name was not found.
fn is_unknown_host(reason: &Message) -> bool {
    reason.id().is_some_and(|id| id.id == "outbound.host-not-found")
}

impl ToMessage for RegistryError {
    fn message(&self) -> Message {
        match self {
            Self::Unreachable { registry, reason }
            | Self::OtherHost {
                host: registry,
                reason,
                ..
            } if is_untrusted(reason) => message!(
                "images.registry-untrusted",
                "{registry} cannot be reached ({reason}); if this network has a filtering proxy, set the \
                 proxy's CA in bramble.toml (see docs/operating/networks.md)",
                registry,
                reason
            ),
            Self::Unreachable { registry, reason } => message!(
                "images.registry-unreachable",
                "{registry} cannot be reached ({reason})",
                registry,
                reason
            ),
            // The usual reason asks about Internet access, but the registry has just responded.
            Self::OtherHost {
                registry,
                host,
                reason,
            } if is_unknown_host(reason) => message!(
                "images.registry-host-unknown",
                "{registry} relies on the host {host}, whose name was not found",
                registry,
                host
            ),
            Self::OtherHost {
                registry,
                host,
                reason,
            } => message!(
                "images.registry-host-failed",
                "{registry} relies on the host {host}, but the request to it failed ({reason})",
                registry,
                host,
                reason
            ),
            Self::NotFound { registry } => message!(
                "images.registry-not-found",
                "{registry} has no image with this name and tag",
                registry
            ),
            Self::Denied {
                registry,
                with_credentials: true,
            } => message!(
                "images.registry-denied",
                "{registry} denied access with these credentials: the image is private or does not exist",
                registry
            ),
            Self::Denied { registry, .. } => message!(
                "images.registry-denied-anonymous",
                "{registry} denied access without credentials: the image is private or does not exist",
                registry
            ),
            Self::RateLimited { registry, .. } => message!(
                "images.registry-rate-limited",
                "{registry} is rate-limiting requests",
                registry
            ),
            Self::InvalidResponse { registry, what } => message!(
                "images.registry-unexpected",
                "{registry} sent an unexpected response: {what}",
                registry,
                what
            ),
        }
    }
}
