//! Chooses the controller to ask next while this node searches for the leader.

use std::{collections::BTreeSet, net::SocketAddr};

use api::NodeId;
use transport::Peer;

/// Gives every controller a turn. It tracks ids instead of a position, because the list changes between attempts.
#[derive(Debug, Default)]
pub(super) struct Rotation {
    asked: BTreeSet<NodeId>,
}

impl Rotation {
    /// Returns the first controller that has not had its turn, and starts a new round if there is none.
    pub(super) fn choose(&mut self, controllers: &[(NodeId, SocketAddr)]) -> Option<Peer> {
        if controllers.iter().all(|(id, _)| self.asked.contains(id)) {
            self.restart();
        }
        let (id, address) = *controllers.iter().find(|(id, _)| !self.asked.contains(id))?;
        Some(Peer { id, address })
    }

    pub(super) fn end_turn(&mut self, controller: NodeId) {
        self.asked.insert(controller);
    }

    pub(super) fn restart(&mut self) {
        self.asked.clear();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_controller_gets_a_turn_while_the_last_one_asked_is_skipped() {
        let ids = [1, 2, 3, 4].map(NodeId::from_number);
        let address = SocketAddr::from(([127, 0, 0, 1], 7443));
        let (mut rotation, mut skipped) = (Rotation::default(), None);
        for expected in ids.into_iter().chain(ids) {
            let mut controllers = ids.map(|id| (id, address)).to_vec();
            controllers.retain(|(id, _)| Some(*id) != skipped);
            assert_eq!(rotation.choose(&controllers).unwrap().id, expected);
            rotation.end_turn(expected);
            skipped = Some(expected);
        }
    }
}
