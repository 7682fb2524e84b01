//! Chooses the gateway and the credentials.

pub(super) mod connect;
pub(super) mod gateway;
pub(super) mod logins;
