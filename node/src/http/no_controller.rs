//! Explains to users why changes are impossible while no controller is reachable, and which functions still run.

use std::{collections::BTreeSet, net::SocketAddr, time::Duration};

use api::{
    Message, NodeId, ToMessage, ids::DEFAULT_NAMESPACE, leader::sync::Routes, message,
    nodes::sensors::Warning,
};
use cluster::nodes::standstill::{Standstill, UNHEARD};
use web::meanwhile::{self, KnownPi};

use crate::control::warnings;

/// The information available to a node that cannot reach a controller.
#[derive(Debug)]
pub(crate) struct NoController<'a> {
    pub(crate) me: NodeId,
    /// The nodes that respond, including this one.
    pub(crate) there: BTreeSet<NodeId>,
    /// The problem that prevents this node's controller from running.
    pub(crate) trouble: Option<Warning>,
    /// The time since the node's last contact with a leader.
    pub(crate) silence: Duration,
    /// The last routes from the leader.
    pub(crate) routes: &'a Routes,
}

impl NoController<'_> {
    /// Returns why there is no leader, or `None` if one may be about to be elected.
    fn standstill(&self) -> Option<Standstill> {
        let silent = |id: &&NodeId| !self.there.contains(id);
        let missed: Vec<&NodeId> = self.routes.controllers.iter().filter(silent).collect();
        let is_lost = self.trouble.as_ref().is_some_and(warnings::is_lost);
        let too_few = !is_lost && (!missed.is_empty() || self.routes.controllers.is_empty());
        let names = missed.iter().filter_map(|id| self.routes.names.get(id).cloned());
        (self.silence >= UNHEARD).then(|| Standstill::new(too_few, names.collect(), self.silence))
    }

    /// Explains why changes are impossible.
    pub(crate) fn why(&self) -> Message {
        let status = match self.standstill() {
            Some(standstill) => standstill.message(),
            None => message!(
                "nodes.no-controller-responding",
                "No controller is responding at the moment. Functions keep running."
            ),
        };
        let trouble = self.trouble.as_ref().map(Warning::message);
        Message::join("\n", [status].into_iter().chain(trouble))
    }

    /// Returns the data for the page, with all nodes and the functions that can still be called. Anyone can
    /// open it, so private functions are left out.
    pub(crate) fn page(&self) -> meanwhile::Alone {
        let is_there = |node: &NodeId| self.there.contains(node);
        let functions = self.routes.functions.iter();
        let functions: Vec<String> = functions
            .filter(|(_, route)| !route.private && route.ready.values().any(is_there))
            .map(|(name, _)| match name.namespace() {
                DEFAULT_NAMESPACE => name.name().to_owned(),
                _ => name.to_string(),
            })
            .collect();
        let pi = |(id, address): (&NodeId, &SocketAddr)| KnownPi {
            // A leader that runs an earlier version sends only the names of controllers.
            name: self.routes.names.get(id).cloned().unwrap_or_else(|| id.tail()),
            address: address.ip(),
            answers: is_there(id),
            is_me: *id == self.me,
        };
        let mut pis: Vec<KnownPi> = self.routes.nodes.iter().map(pi).collect();
        pis.sort_by(|one, other| one.name.cmp(&other.name));
        meanwhile::Alone {
            standstill: self.standstill(),
            trouble: self.trouble.as_ref().map(Warning::message),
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

    fn alone<'a>(routes: &'a Routes, there: &[u128], seconds: u64) -> NoController<'a> {
        NoController {
            me: id(1),
            there: there.iter().copied().map(id).collect(),
            trouble: None,
            silence: Duration::from_secs(seconds),
            routes,
        }
    }

    #[test]
    fn a_node_without_controllers_names_the_missing_ones() {
        let routes = routes();
        let why = |there: &[u128], seconds| alone(&routes, there, seconds).why();
        assert!(why(&[1], 1).starts_with("No controller is responding"));
        assert!(why(&[1, 2], 5).ends_with("Plug one of the Pis back in. Missing: desk."));
        assert!(why(&[1], 5).ends_with("Plug one of the Pis back in. Missing: window, desk."));
        assert!(
            why(&[1, 2, 3], 5).starts_with("The bramble currently has no leader"),
            "the nodes are online, but their controllers are not running"
        );
        assert!(
            alone(&Routes::default(), &[1], 5)
                .why()
                .starts_with("Too many Pis are offline")
        );
    }

    #[test]
    fn the_page_lists_available_functions_and_nodes() {
        let routes = routes();
        assert_eq!(alone(&routes, &[1], 5).page().functions, ["cows"]);
        let page = alone(&routes, &[1, 3], 5).page();
        assert_eq!(page.functions, ["env.lab", "cows"]);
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
