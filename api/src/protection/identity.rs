//! Callers and their credentials.

use std::{
    collections::BTreeSet,
    fmt::{self, Write as _},
};

use base64::{Engine as _, engine::general_purpose::STANDARD};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::Denial;
use crate::{FunctionName, SessionId, Timestamp, access::tokens::is_token, encoding::versioned::Versioned};

/// An authenticated caller.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Identity {
    /// The caller's name, as used in access rules and in the `X-Bramble-Caller` header: `user:anna`,
    /// `token:anna/doorbell` or `function:button.garden`.
    pub name: String,
    /// If the caller is a token, the user who owns it, such as `user:anna`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub user: Option<String>,
    /// Whether the caller can deploy to every namespace.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub owns_all: bool,
    /// The namespaces that the caller can deploy to, if `owns_all` is false.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub owns: BTreeSet<String>,
    /// The only functions that a token may call. Empty if the token is unrestricted.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub limited_to: BTreeSet<FunctionName>,
    /// Whether the call comes from the portal.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_portal: bool,
}

impl Versioned for Identity {
    const NAME: &'static str = "caller";
    const VERSION: u32 = 1;
}

impl Identity {
    /// Returns the identity of a user who cannot deploy anywhere.
    pub fn user(name: &str) -> Self {
        Self {
            name: format!("user:{}", escape(name)),
            ..Self::default()
        }
    }

    /// Returns the identity of a function.
    pub fn function(name: &FunctionName) -> Self {
        Self {
            name: format!("function:{name}"),
            ..Self::default()
        }
    }

    /// Returns the identity of one of this user's tokens.
    #[must_use]
    pub fn with_token(self, name: &str, limited_to: BTreeSet<FunctionName>) -> Self {
        let user = self.name.strip_prefix("user:").unwrap_or(&self.name);
        Self {
            name: format!("token:{user}/{}", escape(name)),
            user: Some(self.name),
            limited_to,
            ..self
        }
    }
}

/// Percent-encodes the bytes that are not allowed in a header or a comma-separated list. Existing escapes are kept.
fn escape(name: &str) -> String {
    let mut escaped = String::new();
    for byte in name.bytes() {
        if byte.is_ascii_graphic() && byte != b',' {
            escaped.push(byte.into());
        } else {
            _ = write!(escaped, "%{byte:02X}");
        }
    }
    escaped
}

/// Everything that a gateway needs to check a token without a leader.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct KnownToken {
    /// The caller that the token identifies.
    pub identity: Identity,
    /// The start and end of an expiring token's validity. A clock that shows a time before the start is assumed not to
    /// be set.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub validity: Option<(Timestamp, Timestamp)>,
}

impl KnownToken {
    /// Returns the token's identity. Calls `now` only if the token has an expiry time.
    ///
    /// # Errors
    /// [`Denial`] if the token has expired, or the clock is not set.
    pub fn identify(&self, now: impl FnOnce() -> Timestamp) -> Result<&Identity, Denial> {
        match self.validity.map(|validity| (validity, now())) {
            Some(((_, end), now)) if now >= end => Err(Denial::InvalidCredentials),
            Some(((start, _), now)) if now < start => Err(Denial::NoClock),
            _ => Ok(&self.identity),
        }
    }
}

/// Whether an `Authorization` header appears to contain a Bramble password or token.
pub fn is_credential(authorization: &[u8]) -> bool {
    authorization
        .get(..6)
        .is_some_and(|scheme| scheme.eq_ignore_ascii_case(b"basic "))
        || token_in(authorization).is_some()
}

/// Returns the hash of the token in an `Authorization` header. The token may be sent as a bearer token or as the Basic
/// authentication password.
pub fn token_in(authorization: &[u8]) -> Option<SessionId> {
    let hash = |text: &str| is_token(text).then(|| SessionId::from_token(text));
    let (scheme, rest) = str::from_utf8(authorization).ok()?.split_once(' ')?;
    if scheme.eq_ignore_ascii_case("bearer") {
        hash(rest.trim_ascii())
    } else if scheme.eq_ignore_ascii_case("basic") {
        let decoded = STANDARD.decode(rest.trim_ascii()).ok()?;
        hash(str::from_utf8(&decoded).ok()?.split_once(':')?.1)
    } else {
        None
    }
}

/// Body of POST `/api/v1/call-keys`.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct NewCallKey {
    /// The function to call, as `name` or `name.namespace`.
    pub function: FunctionName,
}

/// A key that identifies you when you call one protected function. It is valid for five minutes.
#[derive(Clone, Serialize, Deserialize, JsonSchema)]
pub struct CallKey {
    /// The value for the `X-Bramble-Call-Key` header. It is null if the function is not protected.
    pub key: Option<String>,
}

impl fmt::Debug for CallKey {
    /// Omits the key.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("CallKey(…)")
    }
}
