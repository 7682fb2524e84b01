//! Describes the client that makes a call.

use http::Extensions;
use std::net::{IpAddr, SocketAddr};

/// A request extension that marks a request received over HTTPS.
#[derive(Clone, Copy, Debug)]
pub struct OverHttps;

/// A request extension that marks a request received on the port for public functions.
#[derive(Clone, Copy, Debug)]
pub struct FromOutside;

/// A request extension that marks a request to a controller of the demo.
#[derive(Clone, Copy, Debug)]
pub struct InDemo;

/// A request extension that identifies the function that made the request with `bramble.call`.
#[derive(Clone, Debug)]
pub struct FromFunction(pub api::FunctionName);

/// The client at the other end of a connection.
#[derive(Clone, Debug)]
pub struct Caller {
    pub(crate) ip: IpAddr,
    /// The value for `X-Forwarded-For`. It includes the port, as in OpenFaaS, because functions may parse it as
    /// `ip:port`.
    pub(crate) address: String,
    pub(crate) is_https: bool,
    /// Whether the client used the port for public functions. Such clients get no timelines, because a timeline would
    /// reveal private functions.
    pub(crate) is_outside: bool,
    /// The calling function, if it has used `bramble.call`.
    pub(crate) function: Option<api::FunctionName>,
}

impl Caller {
    /// Creates a caller for the client at `address`.
    pub fn new(address: SocketAddr, is_https: bool) -> Self {
        Self {
            ip: address.ip(),
            address: address.to_string(),
            is_https,
            is_outside: false,
            function: None,
        }
    }

    /// Describes the client at `address`, from the extensions that the node has added to its request.
    pub(crate) fn of_request(address: SocketAddr, extensions: &Extensions) -> Self {
        Self {
            is_outside: extensions.get::<FromOutside>().is_some(),
            function: extensions.get::<FromFunction>().map(|from| from.0.clone()),
            ..Self::new(address, extensions.get::<OverHttps>().is_some())
        }
    }

    /// Sets whether the client has connected to the port for public functions.
    #[must_use]
    pub fn outside(self, is_outside: bool) -> Self {
        Self { is_outside, ..self }
    }
}
