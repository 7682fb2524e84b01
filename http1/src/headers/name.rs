//! Names of headers that HTTP itself gives a meaning.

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

/// Those that concern one connection, not the request or response.
pub(super) const HOP_BY_HOP: [Name; 9] = [
    CONNECTION,
    Name::new("keep-alive"),
    Name::new("proxy-authenticate"),
    Name::new("proxy-authorization"),
    Name::new("proxy-connection"),
    Name::new("te"),
    Name::new("trailer"),
    TRANSFER_ENCODING,
    UPGRADE,
];
