//! Publishes the bramble's name, `bramble.local`, which resolves to the leader.
//!
//! Other machines cache the address records for at most 120 seconds. A new leader's records replace them, and a goodbye
//! packet expires them immediately. The name is never changed because of a conflict with another machine.
//!
//! A network that a node hosts, such as Wi-Fi for tablets, does not receive announcements from a leader elsewhere. The
//! node therefore always publishes the name on that network, and forwards portal requests to the leader.

use std::time::Instant;

use mdns_sd::{IfKind, ServiceDaemon, ServiceInfo};

use super::{
    DiscoveryError, Mdns,
    mdns::{GOODBYE, register},
    one_name::NameStep,
};

/// The portal's service type, for programs that browse for web pages.
const PORTAL: &str = "_http._tcp.local.";

/// Publishes and withdraws the bramble's name on request.
pub struct BrambleName {
    daemon: ServiceDaemon,
    name: String,
    port: u16,
    /// The interface of the network that this node hosts, if any.
    own_network: Option<String>,
    /// The full name under which the portal is published.
    published: Option<String>,
    /// When it was last withdrawn.
    withdrawn: Option<Instant>,
}

impl std::fmt::Debug for BrambleName {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("BrambleName")
            .field("published", &self.published)
            .finish_non_exhaustive()
    }
}

impl BrambleName {
    /// Creates a publisher for the bramble `name`, whose portal is on `port`. It uses the responder of `mdns`, and must
    /// not outlive it.
    pub fn new(mdns: &Mdns, name: &str, port: u16) -> Self {
        Self {
            daemon: mdns.daemon().clone(),
            name: name.to_owned(),
            port,
            own_network: None,
            published: None,
            withdrawn: None,
        }
    }

    /// Sets the interface of the network that this node hosts, if any.
    #[must_use]
    pub fn with_own_network(mut self, interface: Option<String>) -> Self {
        self.own_network = interface;
        self
    }

    /// Applies a decision of [`OneName`](super::OneName). Must also be called when there is nothing to do.
    ///
    /// # Errors
    /// Fails if the mDNS daemon has stopped or the name is not valid.
    pub fn carry_out(&mut self, step: NameStep) -> Result<(), DiscoveryError> {
        match step {
            NameStep::Keep => match self.own_network.clone() {
                // A pending goodbye packet would withdraw the name.
                Some(interface)
                    if self.published.is_none() && self.withdrawn.is_none_or(|at| at.elapsed() > GOODBYE) =>
                {
                    self.publish(&[], Some(interface))
                }
                _ => Ok(()),
            },
            NameStep::Withdraw => self.withdraw(),
            NameStep::Publish(term) => self.publish(&[("term", &term.to_string())], None),
        }
    }

    /// Publishes on all interfaces, or on `only` one.
    fn publish(&mut self, more: &[(&str, &str)], only: Option<String>) -> Result<(), DiscoveryError> {
        let host = format!("{}.local.", self.name);
        let entries = [&[("path", "/")], more].concat();
        let mut info = ServiceInfo::new(PORTAL, &self.name, &host, (), self.port, entries.as_slice());
        if let (Ok(info), Some(interface)) = (&mut info, only) {
            info.set_interfaces(vec![IfKind::Name(interface)]);
        }
        self.published = Some(register(&self.daemon, info)?);
        Ok(())
    }

    fn withdraw(&mut self) -> Result<(), DiscoveryError> {
        let Some(fullname) = self.published.take() else {
            return Ok(());
        };
        self.withdrawn = Some(Instant::now());
        self.daemon
            .unregister(&fullname)
            .map(|_| ())
            .map_err(DiscoveryError::Mdns)
    }
}

impl Drop for BrambleName {
    fn drop(&mut self) {
        _ = self.withdraw();
    }
}
