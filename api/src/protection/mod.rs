//! Protected functions: the rules for calling them, and the callers that the rules apply to.
//!
//! Gateways check direct calls, and controllers check queued calls and jobs. Both use [`Policy::check`]
//! (docs/internals/architecture.md#access).

mod denial;
mod identity;
mod policy;
mod stray;
#[cfg(test)]
mod tests;

pub use denial::Denial;
pub use identity::{CallKey, Identity, KnownToken, NewCallKey, is_credential, token_in};
pub use policy::Policy;
pub(crate) use policy::{grant, items};
pub use stray::StrayRule;

/// The annotation that makes a function require credentials. Its only stored value is [`REQUIRED`].
pub const AUTH: &str = "bramble.auth";

/// The value of [`AUTH`].
pub const REQUIRED: &str = "required";

/// The annotation that grants access to users, tokens and functions. It implies [`AUTH`].
pub const ALLOW: &str = "bramble.allow";

/// The annotation that limits callers to some addresses and networks.
pub const ALLOW_FROM: &str = "bramble.allow-from";

/// The annotations that restrict who may call a function.
pub const ANNOTATIONS: [&str; 3] = [AUTH, ALLOW, ALLOW_FROM];

/// The annotation that limits what a function can connect to.
pub const EGRESS: &str = crate::access::namespaces::ANNOTATION;

/// The annotations that can outlast a deployment that omits them.
pub const RULES: [&str; 4] = [AUTH, ALLOW, ALLOW_FROM, EGRESS];

/// The header that tells a protected function who called it.
pub const CALLER_HEADER: &str = "x-bramble-caller";

/// The name given to a caller who is allowed only because of their IP address.
pub const ANONYMOUS: &str = "anonymous";

/// The request header with a [`CallKey`].
pub const CALL_KEY_HEADER: &str = "x-bramble-call-key";

/// A header that identifies the callback of a queued call. Callbacks come from the leader's address, but anyone can
/// request a callback, so [`ALLOW_FROM`] must not trust that address.
pub const CALLBACK_HEADER: &str = "x-function-status";

/// The API path that issues a [`CallKey`].
pub const CALL_KEYS_PATH: &str = "/api/v1/call-keys";

/// The path prefix on the node-to-node port at which a controller returns the [`Identity`] for a password or a
/// [`CallKey`]. Append the function's name.
pub const IDENTIFY_PREFIX: &str = "/v1/identify-caller/";
