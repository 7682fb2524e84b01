//! Handles other brambles on the network. Decides whether this node should join one of them, either alone or with its
//! whole bramble, and which of them to show to users.
//!
//! All discovered brambles are examined together, soon after one appears and at regular intervals.
//! `cluster::nodes::bootstrap::meet` makes the decision. If this node has a join key, the other bramble must first
//! prove that it has the same key.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::SocketAddr,
    sync::Arc,
    time::Duration,
};

use api::{
    NodeId,
    nodes::join::{BrambleId, Sighting, Standing},
    v1,
};
use cluster::nodes::bootstrap::{
    BootstrapTimings, MAX_SEEN_NODES, Meeting, SeenBramble, is_destination, meet, should_switch,
};
use controller::Controller;
use futures_util::{StreamExt as _, stream::FuturesUnordered};
use parking_lot::Mutex;
use tokio::task::JoinSet;
use tracing::{info, warn};
use transport::{
    NodeKey,
    join::{JoinSecret, fetch_announcement, verify_host},
};

/// The maximum number of addresses at which one node is contacted.
const MAX_ADDRESSES: usize = 6;

/// The maximum number of other brambles that are contacted for verification in one round of checks.
const MAX_CHECKS_PER_ROUND: usize = 4;

/// The discovered nodes of other brambles.
#[derive(Debug)]
pub(crate) struct Meetings {
    key: Arc<NodeKey>,
    secret: Option<Arc<JoinSecret>>,
    http_port: u16,
    sightings: BTreeMap<NodeId, Sighting>,
    /// The bramble that was checked last. The next round of checks starts after it, so that fake brambles cannot
    /// prevent a real one from being checked.
    last_checked: Arc<Mutex<Option<BrambleId>>>,
}

/// The state of this node's own bramble, to compare with others.
pub(crate) struct OwnBramble {
    /// The bramble as others see it.
    pub(crate) bramble: SeenBramble,
    /// The time since the last contact with the leader.
    pub(crate) silence: Duration,
    /// Whether this node runs a controller.
    pub(crate) runs_controller: bool,
    /// The local controller, if it is the leader.
    pub(crate) leader: Option<Controller>,
    /// This node's delays for founding and merging brambles.
    pub(crate) timings: BootstrapTimings,
}

/// A round of checks on other brambles. Its result is whether this node should move to one of them without the other
/// members.
pub(crate) type MeetingChecks = JoinSet<bool>;

impl Meetings {
    pub(crate) fn new(key: Arc<NodeKey>, secret: Option<Arc<JoinSecret>>, http_port: u16) -> Self {
        Self {
            key,
            secret,
            http_port,
            sightings: BTreeMap::new(),
            last_checked: Arc::default(),
        }
    }

    /// Records a discovered node, and returns whether it belongs to a bramble other than `own`.
    pub(crate) fn add_sighting(&mut self, sighting: &Sighting, own: BrambleId) -> bool {
        let node = sighting.announcement.node;
        match SeenBramble::of(&sighting.announcement.standing) {
            Some(other) if other.bramble != own => {
                if self.sightings.len() < MAX_SEEN_NODES || self.sightings.contains_key(&node) {
                    self.sightings.insert(node, sighting.clone());
                }
            }
            _ => self.remove_sighting(node),
        }
        self.sightings.contains_key(&node)
    }

    /// Forgets a node that disappeared.
    pub(crate) fn remove_sighting(&mut self, node: NodeId) {
        self.sightings.remove(&node);
    }

    /// Starts checking all discovered brambles.
    pub(crate) fn start_checks(&self, own: OwnBramble) -> MeetingChecks {
        let mut brambles: BTreeMap<BrambleId, Vec<Sighting>> = BTreeMap::new();
        for sighting in self.sightings.values() {
            if let Some(other) = SeenBramble::of(&sighting.announcement.standing) {
                brambles.entry(other.bramble).or_default().push(sighting.clone());
            }
        }
        let (key, secret, http_port) = (Arc::clone(&self.key), self.secret.clone(), self.http_port);
        let last_checked = Arc::clone(&self.last_checked);
        let mut checks = JoinSet::new();
        checks.spawn(async move {
            let (mut entries, mut checked) = (Vec::new(), 0);
            let last = *last_checked.lock();
            for (bramble, sightings) in rotate_after(brambles, last) {
                let claims = sightings.iter().map(|seen| &seen.announcement.standing);
                // Use the most informative announcement from the other bramble. Some of its nodes may not know yet that
                // a user has modified the bramble, and only the leader knows the bramble's age.
                let other = claims
                    .filter_map(|claim| Some((SeenBramble::of(claim)?, is_destination(claim))))
                    .max_by_key(|(claim, is_destination)| (claim.modified_by_user, *is_destination));
                let Some((other, is_destination)) = other else {
                    continue;
                };
                let meeting = own.leader.as_ref().filter(|_| is_destination).map(|_| meet(own.bramble, other));
                let alone = own.leader.is_none()
                    && should_switch(own.bramble, own.silence, own.runs_controller, other, &own.timings);
                if !alone && !matches!(meeting, Some(Meeting::Dissolve | Meeting::Ask)) {
                    continue;
                }
                if checked == MAX_CHECKS_PER_ROUND {
                    break;
                }
                checked += 1;
                *last_checked.lock() = Some(bramble);
                let confirms = |standing: &Standing| match meeting {
                    Some(Meeting::Dissolve) => justifies_dissolving(own.bramble, other, standing),
                    _ => SeenBramble::of(standing).is_some_and(|now| now.bramble == bramble),
                };
                if !is_confirmed(&key, secret.as_ref(), &sightings, confirms).await {
                    continue;
                }
                match (&own.leader, meeting) {
                    (Some(controller), Some(Meeting::Dissolve)) => {
                        info!(%bramble, "found another bramble with the same join key; joining it because this one is unused");
                        match controller.dissolve(bramble).await {
                            Ok(()) => break,
                            Err(error) => info!(%bramble, error, "cannot dissolve this bramble yet"),
                        }
                    }
                    (Some(_), _) => entries.push(entry(bramble, &sightings, http_port)),
                    (None, _) => {
                        warn!(%bramble, "this node's bramble is unreachable; joining another one with the same join key");
                        return true;
                    }
                }
            }
            if let Some(controller) = &own.leader {
                controller.set_nearby_brambles(entries);
            }
            false
        });
        checks
    }
}

/// Returns all brambles, starting after `last`.
fn rotate_after<T>(mut brambles: BTreeMap<BrambleId, T>, last: Option<BrambleId>) -> Vec<(BrambleId, T)> {
    let later = match last {
        Some(last) => brambles.extract_if(.., |id, _| *id > last).collect(),
        None => Vec::new(),
    };
    later.into_iter().chain(brambles).collect()
}

/// Returns whether `standing`, which another node has just reported directly, confirms that our bramble must merge into
/// the `announced` one. Announcements alone can be outdated or forged.
fn justifies_dissolving(ours: SeenBramble, announced: SeenBramble, standing: &Standing) -> bool {
    is_destination(standing)
        && SeenBramble::of(standing).is_some_and(|now| {
            // One join key can have two different tags. Use the tag from the announcement, because discovery has
            // already normalised it.
            let key = now.key.and(announced.key);
            now.bramble == announced.bramble && meet(ours, SeenBramble { key, ..now }) == Meeting::Dissolve
        })
}

/// Returns whether any node in `sightings` reports a status (`Standing`) that `confirms` accepts. If this node has a
/// join key, the other node must prove that it has the same key.
async fn is_confirmed(
    key: &NodeKey,
    secret: Option<&Arc<JoinSecret>>,
    sightings: &[Sighting],
    confirms: impl Fn(&Standing) -> bool,
) -> bool {
    let mut sightings: Vec<&Sighting> = sightings.iter().collect();
    sightings.sort_by_key(|sighting| !is_destination(&sighting.announcement.standing));
    for sighting in sightings {
        let node = sighting.announcement.node;
        // All addresses are tried at once, because some are unreachable until both nodes have a DHCP lease.
        let mut responses = FuturesUnordered::new();
        for to in sighting.addresses.iter().copied().take(MAX_ADDRESSES) {
            responses.push(async move {
                match secret {
                    Some(secret) => verify_host(key, to, Some(node), Arc::clone(secret)).await,
                    None => fetch_announcement(key, to)
                        .await
                        .map(|sighting| sighting.announcement),
                }
            });
        }
        while let Some(response) = responses.next().await {
            if response
                .is_ok_and(|announcement| announcement.node == node && confirms(&announcement.standing))
            {
                return true;
            }
        }
    }
    false
}

/// Builds the entry that users see for a bramble.
fn entry(bramble: BrambleId, sightings: &[Sighting], http_port: u16) -> v1::Meeting {
    let nodes: BTreeSet<_> = sightings
        .iter()
        .filter_map(|sighting| Some((sighting.addresses.first()?.ip(), &sighting.announcement.board)))
        .collect();
    let address = nodes.first().map(|(ip, _)| SocketAddr::new(*ip, http_port));
    v1::Meeting {
        bramble,
        boards: nodes.into_iter().map(|(_, board)| board.clone()).collect(),
        address: address.map_or_else(String::new, |address| address.to_string()),
    }
}

#[cfg(test)]
mod tests {
    use api::nodes::join::Role;

    use super::*;

    #[test]
    fn merge_requires_the_other_bramble_to_confirm_its_announcement() {
        let standing = |number, role, modified_by_user| Standing::Member {
            bramble: BrambleId::from_number(number),
            key: None,
            role,
            modified_by_user,
            young: Some(true),
        };
        let leader = Role::Leader(1);
        let ours = SeenBramble::of(&standing(2, leader, false)).unwrap();
        for (number, reported, dissolves) in [
            (3, standing(3, Role::Node, true), true),
            (3, standing(3, leader, false), false),
            (1, standing(1, leader, false), true),
            (1, standing(1, Role::Controller, false), false),
            (1, standing(4, leader, true), false),
            (1, Standing::Candidate { key: None }, false),
        ] {
            let announced = SeenBramble::of(&standing(number, leader, true)).unwrap();
            assert_eq!(
                justifies_dissolving(ours, announced, &reported),
                dissolves,
                "{reported:?}"
            );
        }
    }

    #[test]
    fn checks_rotate_through_all_discovered_brambles() {
        let ids = |numbers: &[u128]| -> Vec<BrambleId> {
            numbers.iter().copied().map(BrambleId::from_number).collect()
        };
        let brambles: BTreeMap<_, _> = ids(&[1, 2, 3]).into_iter().map(|id| (id, ())).collect();
        let order = |last: Option<u128>| -> Vec<BrambleId> {
            let all = rotate_after(brambles.clone(), last.map(BrambleId::from_number));
            all.into_iter().map(|(id, ())| id).collect()
        };
        assert_eq!(order(None), ids(&[1, 2, 3]));
        assert_eq!(order(Some(1)), ids(&[2, 3, 1]));
        assert_eq!(order(Some(3)), ids(&[1, 2, 3]));
    }
}
