//! Manages this node's Docker networks. The node reaches replicas by their addresses on these networks, and replicas
//! reach the gateway at its address on the open network.
//!
//! Unrestricted replicas share the open network. Restricted replicas are on *closed* networks, one per [`Egress`].
//! Firewall rules depend only on the network, so they apply from the moment a container starts, regardless of which
//! container had its address before (docs/internals/architecture.md#containers-and-images).

use std::{
    collections::{BTreeMap, HashMap},
    net::{IpAddr, Ipv4Addr},
    sync::Arc,
    time::Duration,
};

use api::{Message, NodeId, ReplicaId, access::namespaces::Egress, apps::LINK_PORT, message};
use bollard::{
    Docker,
    errors::Error,
    models::{Ipam, Network, NetworkCreateRequest},
    query_parameters::ListNetworksOptionsBuilder,
};
use parking_lot::Mutex;
use tokio::time::Instant;
use tracing::warn;

use super::{
    DockerEngine,
    client::ignore_statuses,
    firewall::{Firewall, FirewallGap, HostCache},
    labels,
    rules::{GATEWAY_PORT, HostNetwork, admit, anti_spoofing_rules, app_links, internal_rules, rules},
};
use crate::engine::{EngineError, ObservedReplica};

/// How often the firewall rules are checked between container starts, in case another program has reloaded the
/// firewall.
const CHECK_INTERVAL: Duration = Duration::from_secs(60);

/// Returns the name of the node's network for replicas with this egress.
pub(super) fn name(node: NodeId, egress: &Egress) -> String {
    let name = format!("bramble-{}", node.tail());
    if egress.is_all() {
        return name;
    }
    // Docker allows only a few special characters in network names.
    let suffix = egress
        .to_string()
        .replace(|c: char| !c.is_ascii_alphanumeric() && c != '.', "_");
    format!("{name}-{suffix}")
}

fn not_enforced(egress: &Egress, reason: Message) -> EngineError {
    if *egress == Egress::isolated() {
        return EngineError::Refused(message!(
            "engine.not-isolated",
            "this node cannot keep other containers away from a protected function: {reason}",
            reason
        ));
    }
    EngineError::Refused(message!(
        "engine.egress-not-enforced",
        "this node cannot restrict the function's network access ({egress}): {reason}. Alternatively, \
         an admin can give its namespace access to the LAN",
        egress,
        reason
    ))
}

impl DockerEngine {
    /// Ensures that the network for this egress exists and that its rules are installed. Returns the address at which
    /// replicas reach the gateway.
    pub(super) async fn ensure_network(
        &self,
        docker: &Docker,
        egress: &Egress,
    ) -> Result<Option<IpAddr>, EngineError> {
        let failed = |error| {
            self.convert_error(
                message!("engine.create-network", "failed to create this node's network"),
                error,
            )
        };
        let mut networks = self.networks.lock().await;
        let gateway = networks.ensure_open(docker).await.map_err(failed)?;
        if !egress.is_all() {
            networks.ensure_closed(docker, egress).await.map_err(failed)?;
            networks
                .enforce()
                .await
                .map_err(|reason| not_enforced(egress, reason))?;
        }
        Ok(gateway)
    }

    /// Ensures that the rules of an existing network are still installed. Concurrent callers share one check.
    pub(super) async fn confirm_rules(&self, egress: &Egress) -> Result<(), EngineError> {
        if egress.is_all() {
            return Ok(());
        }
        let requested_at = Instant::now();
        let mut networks = self.networks.lock().await;
        if networks.confirmed_at > Some(requested_at) {
            return Ok(());
        }
        networks
            .enforce()
            .await
            .map_err(|reason| not_enforced(egress, reason))
    }

    /// Ensures that the containers on apps' networks can send packets only from their network's addresses.
    pub(super) async fn confine_app_networks(&self, docker: &Docker) -> Result<(), EngineError> {
        let refuse = |reason: Message| {
            EngineError::Refused(message!(
                "apps.raw-not-confined",
                "this Pi cannot grant NET_RAW safely: {reason}. Alternatively, remove it from `cap_add`",
                reason
            ))
        };
        let failed = |error| {
            self.convert_error(
                message!("engine.list-networks", "failed to list this node's networks"),
                error,
            )
        };
        let mut networks = self.networks.lock().await;
        networks.find_apps(docker).await.map_err(failed)?;
        HostNetwork::detect(None)
            .check_local(&networks.apps)
            .map_err(refuse)?;
        networks.require_firewall().map_err(refuse)?;
        networks.enforce().await.map_err(refuse)
    }

    /// Keeps the containers on apps' internal networks from reaching the node, which could forward their requests. Docker
    /// itself keeps them from everything else, so a failure is only logged.
    pub(super) async fn guard_internal_networks(&self, docker: &Docker) {
        let mut networks = self.networks.lock().await;
        if let Err(error) = networks.find_apps(docker).await {
            warn!(%error, "failed to list the networks of apps");
        }
        networks.check().await;
    }

    /// Removes unused networks, and maintains the rules of the others.
    pub(super) async fn maintain_networks(
        &self,
        docker: &Docker,
        list: &BTreeMap<ReplicaId, ObservedReplica>,
    ) {
        // Do not wait for the lock, because that could delay listing the containers for too long.
        let Ok(mut networks) = self.networks.try_lock() else {
            return;
        };
        // Remove networks only while no container is starting, because a starting container may not have joined its
        // network yet.
        if self.start_queue.is_idle() {
            let is_used = |egress: &Egress| {
                // Always keep the Internet-only network. Most functions use it, and recreating it would slow down their
                // starts by a third.
                *egress == Egress::INTERNET
                    || list.values().any(|seen| seen.egress == *egress)
                    || self.sandboxes.needs_network(egress)
            };
            networks.maintain(docker, is_used).await;
        }
    }
}

/// The interfaces of the closed networks, readable while [`Networks`] is locked. `None` until they have been read from
/// Docker.
#[derive(Clone, Debug, Default)]
pub(super) struct ClosedInterfaces(Arc<Mutex<Option<Vec<String>>>>);

impl ClosedInterfaces {
    /// Returns whether `address` is on a closed (egress-restricted) network. Until those networks have been read from
    /// Docker, all Docker networks are treated as closed.
    pub(super) fn contains(&self, address: IpAddr) -> bool {
        let networks = HostNetwork::detect(None).networks;
        let closed = self.0.lock();
        networks.iter().any(|(interface, network)| {
            let is_closed = closed
                .as_ref()
                .map_or(interface.starts_with("br-"), |all| all.contains(interface));
            is_closed && network.contains(address.into())
        })
    }
}

/// The node's networks. Access is serialised, because Docker before version 25 allows duplicate network names, and then
/// cannot start containers on any of the duplicates.
#[derive(Debug)]
pub(super) struct Networks {
    node: NodeId,
    bramble: String,
    /// The open network's last known address range. If the network is deleted, it is recreated with the same range,
    /// because the node listens on one of those addresses.
    addresses: Option<Ipam>,
    /// The allowed destinations of each closed network, keyed by interface name.
    closed: BTreeMap<String, Egress>,
    published: ClosedInterfaces,
    host: HostCache,
    firewall: Firewall,
    /// The open network's interface.
    open_interface: Option<String>,
    /// The firewall chain that redirects connections to apps. `None` until the bramble has an app.
    nat: Option<Firewall>,
    /// The interfaces of apps' networks. The list is refreshed when the node starts and whenever a service is granted
    /// `NET_RAW`.
    apps: Vec<String>,
    /// The interfaces of those networks that are internal.
    internal: Vec<String>,
    checked_at: Instant,
    /// When the last successful check of the rules ended.
    confirmed_at: Option<Instant>,
    /// The last problem with the firewall rules. The same problem is not logged twice in a row, because logs are
    /// written to the card.
    last_problem: Option<Message>,
    /// The rules that this virtual Pi does without. Always `None` on a real node.
    tolerated: Option<FirewallGap>,
}

impl Networks {
    pub(super) fn new(node: NodeId, bramble: &str, published: ClosedInterfaces) -> Self {
        Self {
            node,
            bramble: bramble.to_owned(),
            addresses: None,
            closed: BTreeMap::new(),
            published,
            host: HostCache::default(),
            firewall: Firewall::of(node),
            open_interface: None,
            nat: None,
            apps: Vec::new(),
            internal: Vec::new(),
            checked_at: Instant::now(),
            confirmed_at: None,
            last_problem: None,
            tolerated: None,
        }
    }

    /// Lets restricted functions run despite `gap`. Only virtual Pis may do this.
    pub(super) fn tolerate(&mut self, gap: Option<FirewallGap>) {
        self.tolerated = gap;
    }

    /// Fails if [`Self::enforce`] would succeed without installing any rules.
    fn require_firewall(&self) -> Result<(), Message> {
        match &self.tolerated {
            Some(FirewallGap::All(reason)) => Err(reason.clone()),
            _ => Ok(()),
        }
    }

    /// Creates the open network if necessary, and returns its bridge address.
    pub(super) async fn ensure_open(&mut self, docker: &Docker) -> Result<Option<IpAddr>, Error> {
        let network = self.ensure(docker, &Egress::ALL, self.addresses.clone()).await?;
        let previous = std::mem::replace(&mut self.open_interface, network.as_ref().and_then(interface));
        self.addresses = network.and_then(|network| network.ipam);
        if previous.is_some() && previous != self.open_interface {
            Box::pin(self.check()).await;
        }
        Ok(self.gateway())
    }

    /// Adopts the closed networks that an earlier agent created, and reinstalls their rules.
    pub(super) async fn adopt(&mut self, docker: &Docker) -> Result<(), Error> {
        let own = [
            format!("{}={}", labels::NODE, self.node),
            labels::EGRESS.to_owned(),
        ];
        let filters = HashMap::from([("label", own.to_vec())]);
        let options = ListNetworksOptionsBuilder::default().filters(&filters).build();
        let found = docker.list_networks(Some(options)).await?;
        let closed = found.iter().filter_map(|network| {
            let egress = network.labels.as_ref()?.get(labels::EGRESS)?;
            // If the egress label comes from a newer version and cannot be parsed, allow no destinations.
            Some((interface(network)?, egress.parse().unwrap_or_default()))
        });
        self.closed = closed.collect();
        self.find_apps(docker).await?;
        self.check().await;
        Ok(())
    }

    async fn find_apps(&mut self, docker: &Docker) -> Result<(), Error> {
        let filters = HashMap::from([("label", vec![format!("{}={}", labels::APP_NODE, self.node)])]);
        let options = ListNetworksOptionsBuilder::default().filters(&filters).build();
        let found = docker.list_networks(Some(options)).await?;
        self.apps = found.iter().filter_map(interface).collect();
        let internal = found.iter().filter(|network| network.internal == Some(true));
        self.internal = internal.filter_map(interface).collect();
        Ok(())
    }

    /// Creates the closed network for this egress if necessary.
    pub(super) async fn ensure_closed(&mut self, docker: &Docker, egress: &Egress) -> Result<(), Error> {
        let network = self.ensure(docker, egress, None).await?;
        self.closed.retain(|_, other| other != egress);
        let interface = network.as_ref().and_then(interface);
        self.closed
            .extend(interface.map(|interface| (interface, egress.clone())));
        Ok(())
    }

    /// Ensures that the rules of all networks are installed.
    ///
    /// # Errors
    /// Returns the cause of the failure and its fix.
    pub(super) async fn enforce(&mut self) -> Result<(), Message> {
        self.checked_at = Instant::now();
        *self.published.0.lock() = Some(self.closed.keys().cloned().collect());
        if self.require_firewall().is_err() {
            return Ok(());
        }
        let gateway = self.gateway();
        let host = self.host.detect(gateway);
        if !self.closed.is_empty() && self.tolerated.is_none() {
            host.check(self.closed.keys())
                .inspect_err(|_| self.host = HostCache::default())?;
        }
        let mut all = anti_spoofing_rules(&self.apps, &host);
        all.extend(internal_rules(&self.internal));
        if let Some(gateway) = host.gateway {
            let interfaces: Vec<_> = self.open_interface.iter().chain(self.closed.keys()).collect();
            all.extend(admit(&interfaces, gateway, GATEWAY_PORT));
            if let Some(nat) = &mut self.nat {
                all.extend(admit(&interfaces, gateway, LINK_PORT));
                nat.set(app_links(&interfaces, gateway)).await?;
            }
        }
        all.extend(rules(&self.closed, &host));
        self.firewall.set(all).await?;
        self.confirmed_at = Some(Instant::now());
        Ok(())
    }

    /// Enables the redirect rules for apps, and installs all rules.
    pub(super) async fn link_apps(&mut self) -> Result<(), Message> {
        self.require_firewall()?;
        self.nat.get_or_insert_with(|| Firewall::nat_of(self.node));
        self.enforce().await
    }

    /// Removes unused closed networks with their rules, and periodically checks the rules of the others.
    pub(super) async fn maintain(&mut self, docker: &Docker, is_used: impl Fn(&Egress) -> bool) {
        let count_before = self.closed.len();
        let unused = self
            .closed
            .clone()
            .into_iter()
            .filter(|(_, egress)| !is_used(egress));
        for (interface, egress) in unused {
            // Docker refuses to remove a network that is in use.
            let removed = docker.remove_network(&name(self.node, &egress)).await;
            if ignore_statuses(removed, &[404]).is_ok() {
                self.closed.remove(&interface);
            }
        }
        let is_due = self.checked_at.elapsed() >= CHECK_INTERVAL;
        if is_due || self.closed.len() < count_before {
            self.check().await;
        }
    }

    fn has_restrictions(&self) -> bool {
        !self.closed.is_empty() || !self.apps.is_empty()
    }

    /// Installs the rules, and logs a failure instead of returning it.
    pub(super) async fn check(&mut self) {
        // A listing can miss an address while interfaces come and go, so it is not kept indefinitely.
        self.host = HostCache::default();
        let problem = self.enforce().await.err().filter(|_| self.has_restrictions());
        if let Some(problem) = &problem
            && self.last_problem.as_ref() != Some(problem)
        {
            warn!(%problem, "network restrictions may not be enforced");
        }
        self.last_problem = problem;
    }

    /// Returns the bridge address of the open network.
    pub(super) fn gateway(&self) -> Option<IpAddr> {
        self.addresses.as_ref().and_then(bridge_address).map(IpAddr::V4)
    }

    /// Returns the network for this egress. Creates it if necessary, with these addresses if possible.
    async fn ensure(
        &self,
        docker: &Docker,
        egress: &Egress,
        addresses: Option<Ipam>,
    ) -> Result<Option<Network>, Error> {
        let name = name(self.node, egress);
        let mut found = find_by_name(docker, &name).await?;
        if found.is_empty() {
            let had_addresses = addresses.is_some();
            let mut created = self.create(docker, egress, addresses).await;
            if created.is_err() && had_addresses {
                // Another network has taken the previous addresses, so let Docker choose new ones.
                created = self.create(docker, egress, None).await;
            }
            // Status 409 means that the network was created concurrently.
            ignore_statuses(created, &[409])?;
            found = find_by_name(docker, &name).await?;
        }
        Ok(remove_duplicates(docker, found, |network| self.is_own(network)).await)
    }

    async fn create(&self, docker: &Docker, egress: &Egress, addresses: Option<Ipam>) -> Result<(), Error> {
        let mut labels = HashMap::from([
            (labels::NODE.to_owned(), self.node.to_string()),
            (labels::BRAMBLE.to_owned(), self.bramble.clone()),
        ]);
        let mut options = HashMap::new();
        let is_closed = !egress.is_all();
        if is_closed {
            labels.insert(labels::EGRESS.to_owned(), egress.to_string());
            options.extend([no_container_traffic()]);
        }
        let request = NetworkCreateRequest {
            name: name(self.node, egress),
            driver: Some("bridge".to_owned()),
            ipam: addresses,
            // Disable IPv6 on closed networks, because the firewall rules cover only IPv4. Docker then also disables
            // IPv6 inside their containers.
            enable_ipv6: is_closed.then_some(false),
            labels: Some(labels),
            options: Some(options),
            ..NetworkCreateRequest::default()
        };
        docker.create_network(request).await.map(drop)
    }

    fn is_own(&self, network: &Network) -> bool {
        let labels = network.labels.as_ref();
        labels.and_then(|labels| labels.get(labels::NODE)) == Some(&self.node.to_string())
    }
}

/// Returns the host's address on a network.
pub(super) fn bridge_address(addresses: &Ipam) -> Option<Ipv4Addr> {
    let mut configs = addresses.config.iter().flatten();
    configs.find_map(|config| config.gateway.as_ref()?.split('/').next()?.parse().ok())
}

/// Returns the networks with this name.
pub(super) async fn find_by_name(docker: &Docker, name: &str) -> Result<Vec<Network>, Error> {
    // Docker's name filter also matches substrings, so the results are filtered again below.
    let filters = HashMap::from([("name", vec![name])]);
    let options = ListNetworksOptionsBuilder::default().filters(&filters).build();
    let mut found = docker.list_networks(Some(options)).await?;
    found.retain(|network| network.name.as_deref() == Some(name));
    Ok(found)
}

/// Removes all but one of these networks with the same name, and returns that one. Before version 25, Docker creates a
/// duplicate if a cancelled request is repeated, and then cannot resolve the name.
pub(super) async fn remove_duplicates(
    docker: &Docker,
    networks: Vec<Network>,
    is_own: impl Fn(&Network) -> bool,
) -> Option<Network> {
    let mut surplus = networks.len().saturating_sub(1);
    let mut kept = None;
    for network in networks {
        let id = network.id.as_deref().unwrap_or_default();
        // Docker refuses to remove a network that is in use.
        if surplus > 0 && is_own(&network) && docker.remove_network(id).await.is_ok() {
            surplus -= 1;
        } else {
            kept = Some(network);
        }
    }
    kept
}

/// Returns the option that stops the containers on a network from reaching each other.
pub(super) fn no_container_traffic() -> (String, String) {
    (
        "com.docker.network.bridge.enable_icc".to_owned(),
        "false".to_owned(),
    )
}

fn interface(network: &Network) -> Option<String> {
    bridge(network.id.as_ref()?)
}

/// Returns the name that Docker gives the interface of the network with this id.
pub(super) fn bridge(id: &str) -> Option<String> {
    Some(format!("br-{}", id.get(..12)?))
}
