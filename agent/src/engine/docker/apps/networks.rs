//! Creates the Docker networks of an app, and decides which of them a service joins.
//!
//! An app has one network. If it has internal services, they are on a second one, which Docker does not route anywhere, and
//! the other services are on both. A service with that right also joins the [home network](super::home_network).

use std::net::IpAddr;

use api::Generation;
use bollard::models::{EndpointSettings, Network, NetworkConnectRequest, NetworkCreateRequest};

use super::{
    super::{DockerEngine, client::ignore_statuses, labels, network},
    NewContainer,
};
use crate::engine::EngineError;

/// The networks of a new container.
pub(super) struct Links {
    /// The network that it is created on, and through which the node reaches it.
    pub(super) network: String,
    /// The address at which it reaches the node.
    pub(super) gateway: Option<IpAddr>,
    /// The networks that it joins before it starts.
    others: Vec<(String, EndpointSettings)>,
}

impl DockerEngine {
    /// Returns the name of the Docker network for this app and volume copy. The app's container names start with the
    /// same string.
    pub(super) fn app_network(&self, app: &str, copy: &str) -> String {
        format!("bramble-app-{app}-{copy}-{}", self.config.node.tail())
    }

    /// Creates the networks that `new` needs. `name` is that of its app's network.
    pub(super) async fn prepare_networks(
        &self,
        name: &str,
        new: &NewContainer<'_>,
    ) -> Result<Links, EngineError> {
        let own = self
            .ensure_app_network(self.request_for(name, new.copy, false))
            .await?;
        let mut links = Links {
            network: name.to_owned(),
            gateway: self.networks.lock().await.gateway(),
            others: Vec::new(),
        };
        if new.network_of.is_some() || new.service.no_network {
            return Ok(links);
        }
        if new
            .order
            .model
            .as_ref()
            .is_some_and(|model| model.has_internal_services())
        {
            let internal = format!("{name}-internal");
            self.ensure_app_network(self.request_for(&internal, new.copy, true))
                .await?;
            self.guard_internal_networks(&self.connection()?.docker).await;
            if new.service.is_internal {
                (links.network, links.gateway) = (internal, None);
            } else {
                let aliases = Some(new.aliases.clone());
                links.others.push((
                    internal,
                    EndpointSettings {
                        aliases,
                        ..EndpointSettings::default()
                    },
                ));
            }
        }
        if let Some(address) = new.order.grant_for(new.service).and_then(|grant| grant.address) {
            let (request, endpoint) = self.home_network(address).await?;
            links.others.push((request.name.clone(), endpoint));
            self.ensure_app_network(request).await?;
            // The default route leads to the home network, so the node's other addresses are out of reach.
            let addresses = own.and_then(|own| own.ipam);
            links.gateway = addresses
                .as_ref()
                .and_then(network::bridge_address)
                .map(IpAddr::V4);
        }
        Ok(links)
    }

    /// Connects a new container to its other networks. One that this leaves incomplete is replaced instead of started.
    pub(super) async fn join_networks(&self, id: &str, links: Links) -> Result<(), EngineError> {
        for (name, endpoint) in links.others {
            let request = NetworkConnectRequest {
                container: id.to_owned(),
                endpoint_config: Some(endpoint),
            };
            let joined = self.connection()?.docker.connect_network(&name, request).await;
            joined.map_err(|error| self.app_error(error))?;
        }
        Ok(())
    }

    fn request_for(&self, name: &str, copy: Generation, is_internal: bool) -> NetworkCreateRequest {
        NetworkCreateRequest {
            name: name.to_owned(),
            labels: Some(self.copy_labels(copy)),
            internal: is_internal.then_some(true),
            // The node's own rules cover only IPv4.
            enable_ipv6: is_internal.then_some(false),
            ..NetworkCreateRequest::default()
        }
    }

    async fn ensure_app_network(
        &self,
        request: NetworkCreateRequest,
    ) -> Result<Option<Network>, EngineError> {
        let (docker, name) = (self.connection()?.docker, request.name.clone());
        let is_own = |network: &Network| {
            let node = network.labels.as_ref().and_then(|all| all.get(labels::APP_NODE));
            node == Some(&self.config.node.to_string())
        };
        let ensured = async {
            let mut found = network::find_by_name(&docker, &name).await?;
            if found.is_empty() {
                // Status 409 means that a cancelled request has created the network.
                ignore_statuses(docker.create_network(request).await.map(drop), &[409])?;
                found = network::find_by_name(&docker, &name).await?;
            }
            Ok(network::remove_duplicates(&docker, found, is_own).await)
        };
        ensured.await.map_err(|error| self.app_error(error))
    }
}
