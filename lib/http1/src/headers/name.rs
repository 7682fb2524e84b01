//! Standard header names, and the names that this crate defines.

#![cfg_attr(
    not(test),
    expect(missing_docs, reason = "the header names are self-explanatory")
)]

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

/// The header that records which percent-escapes in the request [target](crate::target) were added by Bramble instead
/// of the client.
pub const ESCAPES: Name = Name::new("x-bramble-escapes");

/// The header that guarantees that no extra bytes follow the response. Bramble's watchdog and built-in servers send
/// this header, because they write the framing of every response themselves.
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
