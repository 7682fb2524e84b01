//! Bramble-wide settings: the portal's name, the time zone, the gateways and HTTPS.

mod gateway;
mod general;
pub(crate) mod https;

use api::settings::https::CERTIFICATES_PATH;

use crate::{
    http::{NodeRoute, Route, bind, provides},
    leader::{Bramble, Vault},
};

/// The shared state of the settings routes.
#[derive(Clone, Debug)]
pub(crate) struct Settings {
    bramble: Bramble,
    vault: Vault,
}

provides!(Settings {
    bramble: Bramble,
    vault: Vault,
});

impl Settings {
    pub(crate) fn new(bramble: &Bramble, vault: &Vault) -> Self {
        Self {
            bramble: bramble.clone(),
            vault: vault.clone(),
        }
    }

    /// Returns the feature's management API routes.
    pub(crate) fn routes(&self) -> Vec<Route> {
        bind(self, [gateway::routes(), general::routes(), https::routes()])
    }

    /// Returns the feature's routes on the node-to-node port.
    pub(crate) fn node_routes(&self) -> Vec<NodeRoute> {
        vec![NodeRoute::exact(
            CERTIFICATES_PATH,
            self,
            https::node_certificates,
        )]
    }
}
