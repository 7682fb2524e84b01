//! Tracks the bramble's members, their addresses and the leader, as seen from this node.
//!
//! | Source | Provides |
//! | --- | --- |
//! | the leader's [`Routes`] | members with addresses, removed nodes, controllers and the leader |
//! | the local controller, if any ([`OwnController`]) | the same information, usually sooner |
//! | discovery | the current addresses and roles of members |
//! | the saved list ([`SavedCluster`]) | the members and controllers before the last start |
//!
//! Addresses are only hints, because every node proves its identity with its key. They can change while a bramble is
//! switched off, when no controller can report them, so a discovered address takes precedence. Clients get the
//! discovered addresses separately and try them first, so this module returns the reported address if there is one.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt::Debug,
    net::SocketAddr,
    sync::Arc,
};

use api::{
    Generation, NodeId,
    encoding::versioned::Versioned,
    leader::sync::Routes,
    nodes::join::{BrambleId, Role, Sighting, Standing},
};
use gateway::Gateway;
use parking_lot::RwLock;
use serde::{Deserialize, Serialize};
use tokio::sync::watch;
use transport::PeerStatus;

use crate::discovery::interfaces::OwnAddress;

/// The local controller's view of the members. All methods return `None` or `false` if no controller is running.
pub trait OwnController: Debug + Send + Sync {
    /// Returns whether `node` is in the controller's applied state, and the revision of that state.
    fn admits(&self, node: NodeId) -> Option<(Generation, bool)>;
    /// Returns the address of `node` in the controller's applied state.
    fn address(&self, node: NodeId) -> Option<SocketAddr>;
    /// Whether `node` is a member of Raft.
    fn is_voter_or_learner(&self, node: NodeId) -> bool;
    /// Returns whether this controller is the leader and knows that `node` was removed.
    fn has_removed(&self, node: NodeId) -> bool;
}

/// The members, as they are saved for the next start.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SavedMembers {
    /// The nodes of the bramble.
    pub nodes: BTreeSet<NodeId>,
    /// The nodes that were removed from the bramble.
    pub removed: BTreeSet<NodeId>,
    /// The latest epoch that this node has accepted. A leader with an earlier epoch has missed a recovery of the
    /// bramble.
    #[serde(default)]
    pub epoch: u64,
}

impl Versioned for SavedMembers {
    const NAME: &'static str = "list of nodes";
    const VERSION: u32 = 1;
}

impl From<&Routes> for SavedMembers {
    fn from(routes: &Routes) -> Self {
        Self {
            nodes: routes.nodes.keys().copied().collect(),
            removed: routes.removed.clone(),
            epoch: routes.revision.epoch,
        }
    }
}

/// The information about the bramble that this node saved before it started.
#[derive(Clone, Debug, Default)]
pub struct SavedCluster {
    /// The controllers, as they were when this node joined.
    pub controllers: Vec<(NodeId, SocketAddr)>,
    /// The members, or `None` if this node has just been admitted.
    pub members: Option<SavedMembers>,
}

/// The members of the bramble. Clones share the same state.
#[derive(Clone, Debug)]
pub struct Members(Arc<Inner>);

#[derive(Debug)]
struct Inner {
    /// This node's id and address, which discovery does not report.
    me: (NodeId, OwnAddress),
    saved: SavedCluster,
    gateway: Gateway,
    controller: Option<Box<dyn OwnController>>,
    /// The members that discovery currently sees.
    sighted: RwLock<BTreeMap<NodeId, (Vec<SocketAddr>, Role)>>,
    /// The leader according to the local controller. This is updated long before the routes are.
    leader: watch::Sender<Option<NodeId>>,
}

impl Members {
    /// Creates the member list for the node `me`. The leader's reports arrive through `gateway`.
    pub fn new(
        me: NodeId,
        own_address: OwnAddress,
        saved: SavedCluster,
        gateway: Gateway,
        controller: Option<Box<dyn OwnController>>,
    ) -> Self {
        if let Some(members) = &saved.members {
            // Give the gateway the saved epoch, so that it rejects routes from a controller that missed a recovery.
            gateway.set_routes(Routes {
                revision: Generation {
                    epoch: members.epoch,
                    number: 0,
                },
                ..Routes::default()
            });
        }
        Self(Arc::new(Inner {
            me: (me, own_address),
            saved,
            gateway,
            controller,
            sighted: RwLock::default(),
            leader: watch::Sender::default(),
        }))
    }

    /// Returns the gateway that receives the leader's reports.
    pub fn gateway(&self) -> &Gateway {
        &self.0.gateway
    }

    /// Returns the members that were saved before this start.
    pub fn saved_members(&self) -> Option<&SavedMembers> {
        self.0.saved.members.as_ref()
    }

    /// Records a discovered node if it is a member of `bramble`.
    pub fn add_sighting(&self, sighting: &Sighting, bramble: BrambleId) {
        let node = sighting.announcement.node;
        match sighting.announcement.standing {
            Standing::Member {
                bramble: announced,
                role,
                ..
            } if announced == bramble && !sighting.addresses.is_empty() => {
                self.0
                    .sighted
                    .write()
                    .insert(node, (sighting.addresses.clone(), role));
            }
            _ => self.remove_sighting(node),
        }
    }

    /// Forgets the address of a node that discovery no longer sees.
    pub fn remove_sighting(&self, node: NodeId) {
        self.0.sighted.write().remove(&node);
    }

    /// Records the leader that the local controller reports, or `None` if it knows no leader or has stopped.
    pub fn set_leader(&self, leader: Option<NodeId>) {
        self.0
            .leader
            .send_if_modified(|last| std::mem::replace(last, leader) != leader);
    }

    /// Subscribes to the leader changes that the local controller reports. Changes known only from the routes are not
    /// included.
    pub(crate) fn leadership(&self) -> watch::Receiver<Option<NodeId>> {
        self.0.leader.subscribe()
    }

    /// Returns the last known leader.
    pub fn leader(&self) -> Option<NodeId> {
        let own = *self.0.leader.borrow();
        own.or_else(|| self.0.gateway.routes().leader)
    }

    /// Whether a node with a certificate of the bramble may communicate with this one. The certificate alone is not
    /// enough: removed nodes have one, too.
    pub fn status(&self, node: NodeId) -> PeerStatus {
        let controller = self.0.controller.as_ref();
        let by_routes = {
            let routes = self.0.gateway.routes();
            (!routes.nodes.is_empty()).then(|| (routes.revision, routes.nodes.contains_key(&node)))
        };
        let by_state = controller.and_then(|controller| controller.admits(node));
        let by_saved = self.saved_members().map(|saved| saved.nodes.contains(&node));
        if is_admitted(by_state, by_routes, by_saved)
            || controller.is_some_and(|controller| controller.is_voter_or_learner(node))
        {
            PeerStatus::Member
        } else if controller.is_some_and(|controller| controller.has_removed(node)) {
            PeerStatus::Removed {
                epoch: self.0.gateway.routes().revision.epoch,
            }
        } else {
            PeerStatus::Unknown
        }
    }

    /// Whether the leader reports `node` as a member; `None` before its first report.
    pub fn is_reported(&self, node: NodeId) -> Option<bool> {
        let routes = self.0.gateway.routes();
        (!routes.nodes.is_empty()).then(|| routes.nodes.contains_key(&node))
    }

    /// Whether the leader reports that `node` runs a controller; `None` before its first report.
    pub fn is_controller(&self, node: NodeId) -> Option<bool> {
        let routes = self.0.gateway.routes();
        (!routes.nodes.is_empty()).then(|| routes.controllers.contains(&node))
    }

    /// Returns whether a node is known to have been removed.
    pub fn is_removed(&self, node: NodeId) -> bool {
        let routes = self.0.gateway.routes();
        match self.saved_members() {
            Some(before) if routes.nodes.is_empty() => before.removed.contains(&node),
            _ => routes.removed.contains(&node),
        }
    }

    /// Returns this node's address if `node` is this node.
    fn own_address(&self, node: NodeId) -> Option<SocketAddr> {
        let (me, own) = &self.0.me;
        (*me == node).then(|| own.current())
    }

    /// Returns the addresses that discovery currently sees for `node`, best first, or this node's own address if `node`
    /// is this node. These addresses take precedence over a reported address.
    pub fn discovered_addresses(&self, node: NodeId) -> Vec<SocketAddr> {
        let own = self.own_address(node).map(|address| vec![address]);
        own.or_else(|| Some(self.0.sighted.read().get(&node)?.0.clone()))
            .unwrap_or_default()
    }

    /// Returns the address for requests to `node`: the reported one, or else the discovered one.
    pub fn address(&self, node: NodeId) -> Option<SocketAddr> {
        let reported = || self.0.gateway.routes().nodes.get(&node).copied();
        let replicated = || self.0.controller.as_ref()?.address(node);
        let saved = || {
            let mut controllers = self.0.saved.controllers.iter();
            Some(controllers.find(|(id, _)| *id == node)?.1)
        };
        self.own_address(node)
            .or_else(reported)
            .or_else(replicated)
            .or_else(saved)
            .or_else(|| self.0.sighted.read().get(&node)?.0.first().copied())
    }

    /// Returns the address to use for `node` when another node reports it at `address`. This node's own address
    /// overrides the report, which may be out of date.
    pub(crate) fn resolve_hint(&self, node: NodeId, address: SocketAddr) -> SocketAddr {
        self.own_address(node).unwrap_or(address)
    }

    /// Returns the controllers and their addresses, starting with the leader.
    pub fn controllers(&self) -> Vec<(NodeId, SocketAddr)> {
        let of_role = |leads: bool| -> Vec<NodeId> {
            let has_role = |role: &Role| match role {
                Role::Leader(_) => leads,
                Role::Controller => !leads,
                Role::Node => false,
            };
            let sighted = self.0.sighted.read();
            let found = sighted.iter().filter(|(_, (_, role))| has_role(role));
            found.map(|(id, _)| *id).collect()
        };
        let routes = self.0.gateway.routes();
        let own = *self.0.leader.borrow();
        let named = own
            .into_iter()
            .chain(routes.leader)
            .chain(routes.controllers.iter().copied());
        let saved = self.0.saved.controllers.iter().map(|(id, _)| *id);
        let mut ids: Vec<NodeId> = Vec::new();
        for id in named.chain(of_role(true)).chain(of_role(false)).chain(saved) {
            if !ids.contains(&id) {
                ids.push(id);
            }
        }
        ids.into_iter()
            .filter_map(|id| Some((id, self.address(id)?)))
            .collect()
    }
}

/// Returns whether a node is a member, according to the local controller's applied state or the leader's report to the
/// gateway, whichever is newer. A controller can lag behind its gateway, and must not reject the nodes that would bring
/// it up to date. If neither is available yet, the saved member list decides. A newly admitted node has no such list,
/// and relies on the certificate.
fn is_admitted(
    by_state: Option<(Generation, bool)>,
    by_routes: Option<(Generation, bool)>,
    by_saved: Option<bool>,
) -> bool {
    let newer = match (by_state, by_routes) {
        (Some(state), Some(routes)) => Some(if routes.0 > state.0 { routes } else { state }),
        (state, routes) => state.or(routes),
    };
    newer.map(|(_, admitted)| admitted).or(by_saved).unwrap_or(true)
}

#[cfg(test)]
mod tests {
    use api::{Memory, nodes::join::Announcement};
    use gateway::GatewayConfig;
    use transport::{Authority, Client, Identity};

    use super::*;

    const BRAMBLE: BrambleId = BrambleId::from_number(1);

    fn id(number: u128) -> NodeId {
        NodeId::from_number(number)
    }

    fn at(last: u8) -> SocketAddr {
        SocketAddr::from(([192, 168, 1, last], 7443))
    }

    fn sighting(node: u128, bramble: BrambleId, role: Role, address: SocketAddr) -> Sighting {
        Sighting {
            announcement: Announcement {
                node: id(node),
                standing: Standing::Member {
                    bramble,
                    key: None,
                    role,
                    modified_by_user: false,
                    young: None,
                },
                board: String::new(),
                memory: Memory::from_mib(1),
                version: String::new(),
            },
            addresses: vec![address],
        }
    }

    /// The state that a controller has applied.
    #[derive(Debug, Default)]
    struct State(BTreeMap<NodeId, SocketAddr>);

    impl OwnController for State {
        fn admits(&self, node: NodeId) -> Option<(Generation, bool)> {
            revision(1, self.0.contains_key(&node))
        }

        fn address(&self, node: NodeId) -> Option<SocketAddr> {
            self.0.get(&node).copied()
        }

        fn is_voter_or_learner(&self, _: NodeId) -> bool {
            false
        }

        fn has_removed(&self, _: NodeId) -> bool {
            false
        }
    }

    /// Creates the member list of node 9, which joined while node 1 ran a controller.
    fn members(state: impl Into<BTreeMap<NodeId, SocketAddr>>) -> Members {
        let identity = Identity::issued_by(&Authority::create().unwrap()).unwrap();
        let gateway = Gateway::new(GatewayConfig::default(), Client::new(Arc::new(identity)));
        let saved = SavedCluster {
            controllers: vec![(id(1), at(1))],
            members: None,
        };
        let controller = Box::new(State(state.into()));
        Members::new(id(9), OwnAddress::Fixed(at(9)), saved, gateway, Some(controller))
    }

    fn report(members: &Members, nodes: &[(NodeId, SocketAddr)]) {
        members.gateway().set_routes(Routes {
            nodes: nodes.iter().copied().collect(),
            ..Routes::default()
        });
    }

    #[test]
    fn a_discovered_address_does_not_hide_the_reported_one() {
        assert_eq!(members([]).address(id(1)), Some(at(1)));
        let members = members([(id(1), at(2))]);
        assert_eq!(members.address(id(1)), Some(at(2)));
        report(&members, &[(id(1), at(3))]);
        members.add_sighting(&sighting(1, BRAMBLE, Role::Controller, at(4)), BRAMBLE);
        assert_eq!(members.address(id(1)), Some(at(3)));
        assert_eq!(members.controllers(), [(id(1), at(3))]);
        assert_eq!(
            members.discovered_addresses(id(1)),
            [at(4)],
            "clients learn the discovered address separately"
        );

        members.add_sighting(&sighting(5, BRAMBLE, Role::Node, at(5)), BRAMBLE);
        assert_eq!(
            members.address(id(5)),
            Some(at(5)),
            "falls back to the discovered address"
        );
        members.remove_sighting(id(1));
        members.remove_sighting(id(5));
        assert_eq!(
            (members.discovered_addresses(id(1)), members.address(id(5))),
            (vec![], None)
        );
    }

    #[test]
    fn own_address_overrides_the_reported_address() {
        let members = members([(id(9), at(1)), (id(2), at(2))]);
        report(&members, &[(id(9), at(1))]);
        assert_eq!(members.address(id(9)), Some(at(9)));
        assert_eq!(members.address(id(2)), Some(at(2)));
        assert_eq!(
            members.resolve_hint(id(9), at(1)),
            at(9),
            "a leader uses its own address"
        );
        assert_eq!(members.resolve_hint(id(2), at(3)), at(3));
    }

    #[test]
    fn controller_list_starts_with_leader_and_omits_other_brambles() {
        let members = members([]);
        members.add_sighting(&sighting(2, BRAMBLE, Role::Controller, at(2)), BRAMBLE);
        members.add_sighting(&sighting(3, BRAMBLE, Role::Leader(4), at(3)), BRAMBLE);
        members.add_sighting(
            &sighting(4, BrambleId::from_number(2), Role::Leader(9), at(4)),
            BRAMBLE,
        );
        assert_eq!(
            members.controllers(),
            [(id(3), at(3)), (id(2), at(2)), (id(1), at(1))]
        );
    }

    fn revision(number: u64, admitted: bool) -> Option<(Generation, bool)> {
        Some((Generation { epoch: 1, number }, admitted))
    }

    #[test]
    fn a_lagging_controller_admits_nodes_that_the_leader_reports() {
        assert!(is_admitted(revision(7, false), revision(9, true), None));
        assert!(
            !is_admitted(revision(7, true), revision(9, false), None),
            "removed nodes should be rejected"
        );
    }

    #[test]
    fn up_to_date_local_controller_decides_membership() {
        assert!(!is_admitted(revision(9, false), revision(7, true), None));
        assert!(!is_admitted(revision(9, false), revision(9, true), None));
        assert!(is_admitted(revision(9, true), revision(7, false), None));
    }

    #[test]
    fn saved_member_list_is_used_until_a_current_one_arrives() {
        assert!(is_admitted(None, None, Some(true)) && !is_admitted(None, None, Some(false)));
        assert!(
            is_admitted(None, revision(1, true), Some(false))
                && !is_admitted(None, revision(1, false), Some(true))
        );
        assert!(
            is_admitted(revision(1, true), None, Some(false))
                && !is_admitted(revision(1, false), None, Some(true))
        );
    }

    #[test]
    fn peer_with_a_certificate_is_admitted_if_no_members_are_known() {
        assert!(is_admitted(None, None, None));
    }
}
