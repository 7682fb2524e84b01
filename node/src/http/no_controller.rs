//! Explains to users why changes are impossible while no controller is reachable, and which functions still run.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::SocketAddr,
    time::Duration,
};

use api::{
    Message, NodeId, ToMessage, ids::DEFAULT_NAMESPACE, leader::sync::Routes, message,
    nodes::sensors::Warning,
};
use cluster::nodes::standstill::{SILENCE_THRESHOLD, Standstill};
use web::meanwhile::{self, KnownPi};

use crate::control::warnings;

/// The information available to a node that cannot reach a controller.
#[derive(Debug)]
pub(crate) struct NoController<'a> {
    pub(crate) me: NodeId,
    /// The nodes that respond, including this one.
    pub(crate) reachable: BTreeSet<NodeId>,
    /// The HTTP ports of the other nodes. They are looked up only if this node's controller has a problem.
    pub(crate) http_ports: BTreeMap<NodeId, u16>,
    /// The problem that prevents this node's controller from running.
    pub(crate) controller_warning: Option<Warning>,
    /// The time since the node's last contact with a leader.
    pub(crate) silence: Duration,
    /// The last routing table received from the leader.
    pub(crate) routes: &'a Routes,
}

impl NoController<'_> {
    /// Returns why there is no leader, or `None` if one may be about to be elected.
    fn standstill(&self) -> Option<Standstill> {
        let is_unreachable = |id: &&NodeId| !self.reachable.contains(id);
        let missing: Vec<&NodeId> = self.routes.controllers.iter().filter(is_unreachable).collect();
        let is_lost = self.controller_warning.as_ref().is_some_and(warnings::is_lost);
        let too_few = !is_lost && (!missing.is_empty() || self.routes.controllers.is_empty());
        let names = missing.iter().filter_map(|id| self.routes.names.get(id).cloned());
        (self.silence >= SILENCE_THRESHOLD).then(|| Standstill::new(too_few, names.collect(), self.silence))
    }

    /// Explains why changes are impossible.
    pub(crate) fn reason(&self) -> Message {
        let status = match self.standstill() {
            Some(standstill) => standstill.message(),
            None => message!(
                "nodes.no-controller-responding",
                "No controller is responding at the moment. Functions keep running."
            ),
        };
        let warning = self.controller_warning.as_ref().map(Warning::message);
        Message::join("\n", [status].into_iter().chain(warning))
    }

    /// Returns the data for the outage page: all nodes, and the functions that can still be called. Anyone can open
    /// the page, so it names only the functions in the default namespace that are not private.
    pub(crate) fn page(&self) -> meanwhile::Alone {
        let is_reachable = |node: &NodeId| self.reachable.contains(node);
        let functions = self.routes.functions.iter();
        let functions: Vec<String> = functions
            .filter(|(name, route)| name.namespace() == DEFAULT_NAMESPACE && !route.private)
            .filter(|(_, route)| route.ready.values().any(is_reachable))
            .map(|(name, _)| name.name().to_owned())
            .collect();
        let pi = |(id, address): (&NodeId, &SocketAddr)| KnownPi {
            name: self.routes.names.get(id).cloned().unwrap_or_else(|| id.tail()),
            address: address.ip(),
            answers: is_reachable(id),
            is_me: *id == self.me,
            portal: self
                .http_ports
                .get(id)
                .map(|port| SocketAddr::new(address.ip(), *port)),
        };
        let mut pis: Vec<KnownPi> = self.routes.nodes.iter().map(pi).collect();
        pis.sort_by(|a, b| a.name.cmp(&b.name));
        meanwhile::Alone {
            standstill: self.standstill(),
            trouble: self.controller_warning.as_ref().map(Warning::message),
            silence: self.silence,
            pis,
            functions,
        }
    }
}

#[cfg(test)]
mod tests {
    use api::{ReplicaId, leader::sync::FunctionRoute};

    use super::*;

    fn id(number: u128) -> NodeId {
        NodeId::from_number(number)
    }

    /// Returns routes for three nodes, of which the second and third run a controller. The first two each have a
    /// replica of `cows`, and the third has a replica of `env` in another namespace.
    fn routes() -> Routes {
        let function = |nodes: &[u128]| FunctionRoute {
            ready: nodes
                .iter()
                .map(|node| (ReplicaId(u64::try_from(*node).unwrap()), id(*node)))
                .collect(),
            ..FunctionRoute::default()
        };
        Routes {
            nodes: (1..=3)
                .map(|node| {
                    let address = format!("192.168.1.{node}:7443").parse().unwrap();
                    (id(node), address)
                })
                .collect(),
            controllers: [id(2), id(3)].into(),
            names: [(id(2), "window".to_owned()), (id(3), "desk".to_owned())].into(),
            functions: [
                ("cows".parse().unwrap(), function(&[1, 2])),
                ("env.lab".parse().unwrap(), function(&[3])),
            ]
            .into(),
            ..Routes::default()
        }
    }

    fn no_controller<'a>(routes: &'a Routes, reachable: &[u128], seconds: u64) -> NoController<'a> {
        NoController {
            me: id(1),
            reachable: reachable.iter().copied().map(id).collect(),
            http_ports: BTreeMap::new(),
            controller_warning: None,
            silence: Duration::from_secs(seconds),
            routes,
        }
    }

    #[test]
    fn outage_message_lists_the_unreachable_controllers() {
        let routes = routes();
        let reason = |reachable: &[u128], seconds| no_controller(&routes, reachable, seconds).reason();
        assert!(reason(&[1], 1).starts_with("No controller is responding"));
        assert!(reason(&[1, 2], 5).ends_with("Plug one of the Pis back in. Missing: desk."));
        assert!(reason(&[1], 5).ends_with("Plug one of the Pis back in. Missing: window, desk."));
        assert!(
            reason(&[1, 2, 3], 5).starts_with("The bramble currently has no leader"),
            "the nodes are online, but their controllers are not running"
        );
        assert!(
            no_controller(&Routes::default(), &[1], 5)
                .reason()
                .starts_with("Too many Pis are offline")
        );
    }

    #[test]
    fn outage_page_lists_available_functions_and_nodes() {
        let routes = routes();
        assert_eq!(no_controller(&routes, &[1], 5).page().functions, ["cows"]);
        let page = no_controller(&routes, &[1, 3], 5).page();
        assert_eq!(page.functions, ["cows"]);
        let pis = page.pis.iter().map(|pi| (pi.name.as_str(), pi.answers, pi.is_me));
        assert_eq!(
            pis.collect::<Vec<_>>(),
            [
                ("0001", true, true),
                ("desk", true, false),
                ("window", false, false)
            ]
        );
    }
}
