//! Names of headers that HTTP or this crate gives a meaning.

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

/// Records which escapes of the request's [target](crate::target) the client did not send.
pub const ESCAPES: Name = Name::new("x-bramble-escapes");

/// Sent by Bramble's watchdog and built-in servers, which frame every response themselves: no surplus bytes follow it, whatever the function does.
pub const FRAMED: Name = Name::new("x-bramble-framed");

/// Those that concern one connection, not the request or response.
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
