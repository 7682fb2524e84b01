//! Standard header names, and the names that this crate defines.

#![cfg_attr(not(test), expect(missing_docs, reason = "each is what it says"))]

use super::Name;

pub const CONNECTION: Name = Name::new("connection");
pub const CONTENT_LENGTH: Name = Name::new("content-length");
pub const CONTENT_TYPE: Name = Name::new("content-type");
pub const DATE: Name = Name::new("date");
pub const EXPECT: Name = Name::new("expect");
pub const HOST: Name = Name::new("host");
pub const TRANSFER_ENCODING: Name = Name::new("transfer-encoding");
pub const UPGRADE: Name = Name::new("upgrade");
pub const USER_AGENT: Name = Name::new("user-agent");

/// Records which percent-escapes in the request [target](crate::target) were added after the client sent it.
pub const ESCAPES: Name = Name::new("x-bramble-escapes");

/// Guarantees that no surplus bytes follow the response. Bramble's watchdog and built-in servers send it, because they
/// frame every response themselves.
pub const FRAMED: Name = Name::new("x-bramble-framed");

/// The headers that apply to a single connection and must not be forwarded.
pub(super) const HOP_BY_HOP: [Name; 10] = [
    CONNECTION,
    FRAMED,
    Name::new("keep-alive"),
    Name::new("proxy-authenticate"),
    Name::new("proxy-authorization"),
    Name::new("proxy-connection"),
    Name::new("te"),
    Name::new("trailer"),
    TRANSFER_ENCODING,
    UPGRADE,
];
