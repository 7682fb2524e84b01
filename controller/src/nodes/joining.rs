//! Decides on a node's request to join the bramble.
//!
//! A node that proves it has the join key is admitted immediately. Any other node waits for a user's decision ([`super::admission`]).
//! The join protocol is implemented in `transport::join`.

use std::net::SocketAddr;

use api::{NodeFacts, NodeId};
use cluster::{Action, NodeAction, State};
use tracing::{info, warn};
use transport::join::{Decision, Grant, JoinRequest, Refusal};

use super::WaitingNodes;
use crate::leader::{Bramble, Vault};

/// Decides on a node's join request.
pub(crate) async fn decide(
    bramble: &Bramble,
    vault: &Vault,
    waiting_nodes: &WaitingNodes,
    request: &JoinRequest,
) -> Decision {
    let state = bramble.state();
    let leadership = *bramble.raft.leadership().borrow();
    if !leadership.is_me {
        let leader = leadership
            .leader
            .and_then(|id| Some((id, state.node(id)?.facts.address)));
        return leader.map_or(Decision::Refused(Refusal::Busy), |leader| {
            Decision::Elsewhere(vec![leader])
        });
    }
    // This bramble has been dissolved into another bramble, which the node can join instead.
    if state.dissolved().is_some() {
        return Decision::Refused(Refusal::Busy);
    }
    let facts = facts_of(bramble, request);
    if state.node(request.node).is_some() {
        return grant(bramble, vault, waiting_nodes, &state, request);
    }
    if state.is_removed(request.node) {
        waiting_nodes.insert(request, facts, true);
        return Decision::Refused(Refusal::Removed);
    }
    if state.is_refused(request.node) {
        return Decision::Refused(Refusal::ByPerson);
    }
    if !request.proved {
        waiting_nodes.insert(request, facts, false);
        let identify_until = waiting_nodes.identify_until(request.node);
        return Decision::Waiting { identify_until };
    }
    drop(state);
    let admitted = bramble.propose(admit_action(request.node, facts)).await;
    match admitted.map(cluster::Outcome::into_result) {
        Ok(Ok(_)) => grant(bramble, vault, waiting_nodes, &bramble.state(), request),
        Ok(Err(refusal)) => {
            warn!(%refusal, node = %request.node, "a node with the join key was not admitted");
            Decision::Refused(Refusal::Busy)
        }
        Err(_) => Decision::Refused(Refusal::Busy),
    }
}

/// Returns the node's details from a join request, with the address at which the node can be reached from here.
fn facts_of(bramble: &Bramble, request: &JoinRequest) -> NodeFacts {
    let mut facts = request.facts.clone();
    if crate::names::check_not_used_by_app(bramble, &facts.name).is_err() {
        facts.name = format!("{}-{}", facts.name, request.node.tail());
    }
    facts.name = bramble.state().name_for(request.node, &facts.name);
    if let Some(address) = request.sighting.addresses.first() {
        facts.address = without_scope_id(*address);
    }
    facts.serial.clone_from(&request.serial);
    facts
}

fn grant(
    bramble: &Bramble,
    vault: &Vault,
    waiting_nodes: &WaitingNodes,
    state: &State,
    request: &JoinRequest,
) -> Decision {
    waiting_nodes.remove(request.node);
    let certificate = match vault.authority(state) {
        Ok(authority) => request.certify(&authority),
        Err(error) => {
            info!(%error, "cannot issue a node certificate yet");
            return Decision::Refused(Refusal::Busy);
        }
    };
    let Ok(certificate) = certificate else {
        return Decision::Refused(Refusal::Damaged);
    };
    let controllers = state.nodes().iter().filter(|(_, node)| node.controller);
    let mut controllers: Vec<_> = controllers.map(|(id, node)| (*id, node.facts.address)).collect();
    controllers.sort_by_key(|(id, _)| *id != bramble.id);
    Decision::Admitted(Grant {
        certificate,
        name: state.name().to_owned(),
        controllers,
    })
}

/// Removes the IPv6 scope id, so that other nodes can use the address. The scope id is an interface number that is only
/// meaningful on this machine.
fn without_scope_id(mut address: SocketAddr) -> SocketAddr {
    if let SocketAddr::V6(v6) = &mut address {
        v6.set_scope_id(0);
    }
    address
}

/// Returns the action that admits a node.
pub(super) fn admit_action(id: NodeId, facts: NodeFacts) -> Action {
    Action::Node(NodeAction::AdmitNode {
        id,
        facts: Box::new(facts),
        controller: false,
        awaited: true,
    })
}
