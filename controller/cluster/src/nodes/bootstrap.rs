//! Decides whether a new node joins a bramble, founds one, or waits to be admitted.
//!
//! A node with a join key joins a visible bramble that has the same key. A node without a key asks every visible
//! bramble, and waits for a user to admit it. If there is no bramble, the candidate with the lowest id founds one.
//! These rules produce a single bramble even if nodes boot minutes apart, links come up late or announcements are lost:
//!
//! - The discovery window starts when the link is up.
//! - A join request is a vote. A founder needs the votes of all visible candidates, or of a majority after some time.
//!   A vote must be withdrawn before it goes to another candidate. If the candidate that has the vote is unreachable,
//!   the voter waits, because that candidate may already have founded a bramble.
//! - A candidate that knows of other nodes but lacks their votes waits for a minute.
//! - A candidate that knows of no other node founds a bramble within seconds. It cannot tell whether it is alone or a
//!   switch still blocks its port, so there may be several brambles. When they meet, unmodified ones dissolve
//!   ([`meet`]).
//!
//! Announcements are unauthenticated hints. Unreachable or unverified candidates cause only short delays, and forged
//! ones delay a founder by at most [`BootstrapTimings::unverified_delay_limit`].
//!
//! The caller discovers nodes, sends join requests (`transport::join`) and supplies the current time. The controller
//! handles admission.

mod meeting;
mod seen;
#[cfg(test)]
mod tests;
mod timings;

use std::{
    collections::{BTreeMap, BTreeSet},
    net::SocketAddr,
    time::Duration,
};

use api::{
    NodeId,
    nodes::join::{BrambleId, KeyTag, Role, Sighting, Standing},
};

pub use meeting::{Meeting, SeenBramble, better, is_destination, meet, search_interval, should_switch};
pub use timings::BootstrapTimings;

use crate::Moment;
use seen::Seen;

/// The maximum number of discovered nodes to remember, which is twice the size of the largest tested bramble. This
/// limits the effect of forged announcements.
pub const MAX_SEEN_NODES: usize = 256;

/// The next step.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum BootstrapStep {
    /// Send this node a join request, and pass the result to [`Bootstrap::record_result`].
    Join {
        /// The node to contact.
        node: NodeId,
        /// The node's addresses, best first. Never empty.
        addresses: Vec<SocketAddr>,
        /// Whether the request votes for the recipient as founder, should the recipient still be a candidate. `false`
        /// withdraws an earlier vote.
        vote: bool,
    },
    /// Create a new bramble, with this node as its first controller.
    Found,
    /// Keep the connections to these brambles open until a user admits this node to one of them.
    Wait {
        /// The brambles in which this node waits for admission.
        at: BTreeSet<BrambleId>,
    },
    /// Do nothing.
    Sleep,
}

/// The next step, and the time at which to call `decide` again even without new input.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Decision {
    /// The step.
    pub step: BootstrapStep,
    /// When to call `decide` again. `None` means only after new input.
    pub until: Option<Moment>,
}

/// The result of a join request. There is no variant for admission, because admission ends the bootstrap phase.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum JoinResult {
    /// The peer is still a candidate and has not founded a bramble yet. It has the same join key as this node, or
    /// neither has a key.
    NotYet,
    /// This node is waiting for a user to admit it, and the connection stays open. If the connection closes first, a
    /// second result is reported.
    Waiting {
        /// The bramble in which we are waiting.
        bramble: BrambleId,
    },
    /// The peer is a member but runs no controller. It redirects to the listed controllers.
    Elsewhere(Vec<(NodeId, SocketAddr)>),
    /// The peer cannot decide yet, which is normal in a bramble's first seconds.
    Busy,
    /// The peer rejected the request, for example because a user refused this node.
    Refused,
    /// The peer was unreachable or did not respond.
    Unreachable,
    /// The peer failed verification, because it has a different key or certificate authority, or the exchange was
    /// corrupt.
    Distrusted,
}

/// The state of a node that has not joined or founded a bramble yet.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Bootstrap {
    me: NodeId,
    key: Option<KeyTag>,
    timings: BootstrapTimings,
    link_since: Option<Moment>,
    seen: BTreeMap<NodeId, Seen>,
    waiting_at: BTreeMap<BrambleId, NodeId>,
    /// The candidate that has this node's vote, and when the vote was last sent.
    voted: Option<(NodeId, Moment)>,
    /// When a candidate with a lower id was last eligible to found a bramble.
    outranked: Option<Moment>,
    /// When a candidate last sent a join request here.
    last_join_request: Option<Moment>,
    /// Whether there is any sign of another node that should be in the same bramble.
    expects_others: bool,
    /// The time until which this node only collects announcements.
    listens_until: Option<Moment>,
}

impl Bootstrap {
    /// Creates the candidate `me`, with the tag of its join key if it has one. The link is assumed to be down until
    /// [`link`](Self::link) reports otherwise.
    pub fn new(me: NodeId, key: Option<KeyTag>, timings: BootstrapTimings) -> Self {
        Self {
            me,
            key,
            timings,
            link_since: None,
            seen: BTreeMap::new(),
            waiting_at: BTreeMap::new(),
            voted: None,
            outranked: None,
            last_join_request: None,
            expects_others: false,
            listens_until: None,
        }
    }

    /// Records that other nodes exist, even if none is visible, so that this one does not found a bramble in a hurry.
    pub fn expect_others(&mut self) {
        self.expects_others = true;
    }

    /// Records that this node has just left a bramble. Other brambles may be dissolving too, so the node collects
    /// announcements for a moment instead of joining the first bramble that it discovers.
    pub fn left_bramble(&mut self, now: Moment) {
        self.expect_others();
        self.listens_until = Some(now.after(self.timings.settle));
    }

    /// Returns how long this node waits without votes before it founds a bramble.
    fn founding_delay(&self) -> Duration {
        if self.expects_others {
            self.timings.solo_founding_delay
        } else {
            self.timings.lone_founding_delay
        }
    }

    /// Returns this node's announcement while it is a candidate.
    pub fn standing(&self) -> Standing {
        Standing::Candidate { key: self.key }
    }

    /// Records whether any network interface used for discovery is up and has an address.
    pub fn link(&mut self, up: bool, now: Moment) {
        self.link_since = if up { self.link_since.or(Some(now)) } else { None };
    }

    /// Records a newly discovered node, or a changed announcement.
    pub fn record_sighting(&mut self, sighting: &Sighting, now: Moment) {
        let node = sighting.announcement.node;
        if node == self.me {
            return;
        }
        let standing = sighting.announcement.standing;
        let (Standing::Candidate { key } | Standing::Member { key, .. }) = standing;
        self.expects_others |= self.key.is_none() || key == self.key;
        if let Some(seen) = self.seen.get_mut(&node) {
            seen.record_announcement(standing, &sighting.addresses, now);
        } else if self.seen.len() < MAX_SEEN_NODES || self.evict_unverified() {
            let seen = Seen::new(standing, sighting.addresses.clone(), now);
            self.seen.insert(node, seen);
        }
    }

    /// Forgets a node whose announcement was withdrawn or has expired.
    pub fn lost(&mut self, node: NodeId) {
        self.seen.remove(&node);
    }

    /// Records a join request from a candidate that proved it has our key, or that is keyless like us. `sighting`
    /// holds its announcement and address, and `vote` is whether it votes for this node as founder.
    pub fn join_requested(&mut self, sighting: &Sighting, vote: bool, now: Moment) {
        self.record_sighting(sighting, now);
        if let Some(seen) = self.seen.get_mut(&sighting.announcement.node) {
            seen.mark_verified();
            seen.voted = vote.then_some(now);
            self.last_join_request = Some(now);
        }
    }

    /// Records the result of the join request to `node`.
    pub fn record_result(&mut self, node: NodeId, result: &JoinResult, now: Moment) {
        self.waiting_at.retain(|_, at| *at != node);
        let others = self.seen.len();
        let Some(seen) = self.seen.get_mut(&node) else {
            return;
        };
        seen.request_in_flight = false;
        match result {
            JoinResult::NotYet => {
                seen.mark_verified();
                if !seen.vote_sent {
                    self.voted = self.voted.filter(|(founder, _)| *founder != node);
                }
                seen.next_try = now.after(self.timings.join_interval_among(others));
            }
            JoinResult::Waiting { bramble } => {
                seen.mark_verified();
                self.waiting_at.insert(*bramble, node);
            }
            JoinResult::Elsewhere(controllers) => {
                seen.mark_verified();
                seen.next_try = now.after(self.timings.rejection_backoff);
                let standing = seen.standing;
                self.record_controllers(standing, controllers, now);
            }
            JoinResult::Busy => {
                seen.mark_verified();
                seen.next_try = now.after(self.timings.join_interval_among(others));
            }
            JoinResult::Refused => {
                seen.mark_verified();
                seen.next_try = now.after(self.timings.rejection_backoff);
            }
            JoinResult::Unreachable => {
                let since = *seen.failing_since.get_or_insert(now);
                seen.next_try = now.after(self.timings.join_interval_among(others));
                let timeout = match seen.standing {
                    Standing::Candidate { .. } if seen.verified => self.timings.voted_candidate_timeout,
                    Standing::Candidate { .. } => self.timings.candidate_timeout,
                    Standing::Member { .. } => self.timings.bramble_timeout,
                };
                if now.since(since) >= timeout {
                    seen.ignore_until(now.after(self.timings.ignore_unreachable));
                }
            }
            JoinResult::Distrusted => seen.ignore_until(now.after(self.timings.ignore_unverified)),
        }
    }

    /// Returns the step to take now. Each [`BootstrapStep::Join`] is returned once, and the same node is not contacted
    /// again until the result has been recorded.
    pub fn decide(&mut self, now: Moment) -> Decision {
        self.seen.values_mut().for_each(|seen| seen.expire_ignore(now));
        let Some(link_since) = self.link_since else {
            return Decision {
                step: BootstrapStep::Sleep,
                until: None,
            };
        };
        if let Some(until) = self.listens_until.filter(|until| *until > now) {
            return sleep(until);
        }
        if self.sees_joinable_bramble() {
            return self.next_join_request(now);
        }
        if let Some(until) = self.deferred_until(now) {
            return sleep(until);
        }
        self.elect(link_since, now)
    }

    /// Returns the visible members of brambles that this node could join.
    fn hosts(&self) -> impl Iterator<Item = (NodeId, BrambleId, Role, &Seen)> {
        self.seen.iter().filter_map(|(id, seen)| match seen.standing {
            Standing::Member {
                bramble, key, role, ..
            } if (self.key.is_none() || key == self.key) && !seen.is_ignored() => {
                Some((*id, bramble, role, seen))
            }
            _ => None,
        })
    }

    fn sees_joinable_bramble(&self) -> bool {
        self.hosts().next().is_some() || !self.waiting_at.is_empty()
    }

    /// Sends join requests. A node with a key contacts the best bramble with the same key, and a node without one
    /// contacts every bramble.
    fn next_join_request(&mut self, now: Moment) -> Decision {
        let best_of = |include: fn(&Standing) -> bool| {
            let standings = self.hosts().map(|(.., seen)| &seen.standing);
            standings
                .filter(|standing| include(standing))
                .filter_map(SeenBramble::of)
                .reduce(better)
        };
        let best = best_of(is_destination).or_else(|| best_of(|_| true));
        let target = self
            .hosts()
            .filter(|(_, bramble, ..)| match self.key {
                Some(_) => best.is_some_and(|best| best.bramble == *bramble),
                None => !self.waiting_at.contains_key(bramble) && !self.has_request_in_flight(*bramble),
            })
            .filter(|(_, _, _, seen)| !seen.request_in_flight && !seen.addresses.is_empty())
            // Choose the node that can be contacted soonest. Ties go to the node whose role makes it most likely to be
            // able to admit us.
            .min_by_key(|(id, _, role, seen)| (seen.next_try.max(now), *role, *id))
            .map(|(id, _, _, seen)| (id, seen.next_try));
        match target {
            Some((node, due)) if due <= now && !self.has_keyed_request_in_flight() => {
                self.join(node, false, now)
            }
            Some((_, due)) if due > now => Decision {
                step: self.waiting(),
                until: Some(due),
            },
            _ => Decision {
                step: self.waiting(),
                until: None,
            },
        }
    }

    /// Whether this node has a join key and a join request in flight. One request is enough, because any bramble that
    /// proves it has the same key will admit this node.
    fn has_keyed_request_in_flight(&self) -> bool {
        self.key.is_some() && self.hosts().any(|(_, _, _, seen)| seen.request_in_flight)
    }

    fn has_request_in_flight(&self, bramble: BrambleId) -> bool {
        self.hosts()
            .any(|(_, id, _, seen)| id == bramble && seen.request_in_flight)
    }

    fn waiting(&self) -> BootstrapStep {
        if self.waiting_at.is_empty() {
            BootstrapStep::Sleep
        } else {
            BootstrapStep::Wait {
                at: self.waiting_at.keys().copied().collect(),
            }
        }
    }

    fn join(&mut self, node: NodeId, vote: bool, now: Moment) -> Decision {
        let seen = self.seen.get_mut(&node).expect("the node was chosen from `seen`");
        seen.request_in_flight = true;
        seen.vote_sent = vote;
        if vote {
            self.voted = Some((node, now));
        }
        Decision {
            step: BootstrapStep::Join {
                node,
                addresses: seen.addresses.clone(),
                vote,
            },
            until: Some(now.after(self.timings.join_interval)),
        }
    }

    /// Returns the time until which a node without a join key waits for candidates with a key to found a bramble. The
    /// wait is as long as founding can take.
    fn deferred_until(&self, now: Moment) -> Option<Moment> {
        if self.key.is_some() {
            return None;
        }
        let keyed = |seen: &&Seen| matches!(seen.standing, Standing::Candidate { key: Some(_) });
        let until = self
            .seen
            .values()
            .filter(keyed)
            .map(|seen| seen.first.after(self.timings.unverified_delay_limit));
        until.max().filter(|until| *until > now)
    }

    /// Runs while no bramble exists. The candidate with the lowest id founds one, and the others send it join requests.
    fn elect(&mut self, link_since: Moment, now: Moment) -> Decision {
        let trusts_unverified = now < link_since.after(self.timings.unverified_delay_limit);
        let ours = self.standing();
        let rivals = self.seen.iter().filter(|(_, seen)| {
            seen.standing == ours
                && !seen.is_ignored()
                && !seen.addresses.is_empty()
                && (seen.verified || trusts_unverified)
        });
        let (mut others, mut votes) = (0, 0);
        let mut lowest = None;
        let mut newest = link_since;
        let fresh = self.timings.vote_lifetime_among(self.seen.len());
        let mut votes_until = None;
        for (id, seen) in rivals {
            others += 1;
            lowest = lowest.or(Some(*id).filter(|id| *id < self.me));
            newest = newest.max(seen.first);
            if let Some(voted) = seen.voted.filter(|voted| now.since(*voted) < fresh) {
                votes += 1;
                let until = voted.after(fresh);
                votes_until = Some(votes_until.unwrap_or(until).min(until));
            }
        }
        if let Some(lower) = lowest {
            self.outranked = Some(now);
            let bound = self.bound_to(lower, now);
            let recipient = bound.unwrap_or(lower);
            let seen = &self.seen[&recipient];
            return if seen.request_in_flight {
                sleep(now.after(self.timings.join_interval))
            } else if seen.next_try <= now {
                self.join(recipient, bound.is_none(), now)
            } else {
                sleep(seen.next_try)
            };
        }
        let window = link_since.after(self.timings.discovery);
        let settled = newest.after(self.timings.settle);
        // Cap the discovery time, so that nodes booting one after another over several minutes cannot keep delaying the
        // founder.
        let discovery_end = settled.max(window).min(window.after(self.timings.discovery));
        let outranked = self.outranked.unwrap_or(link_since).max(link_since);
        let ready = if others > 0 && votes == others {
            discovery_end
        } else if (1 + votes) * 2 > 1 + others && others > 0 {
            // A candidate that has not voted for this node may already have voted for a node that is not visible from
            // here.
            discovery_end.max(outranked.after(self.timings.voted_candidate_timeout))
        } else {
            let voted = self.last_join_request.filter(|_| votes == 0);
            outranked
                .max(voted.unwrap_or(outranked))
                .after(self.founding_delay())
        };
        if ready <= now {
            return Decision {
                step: BootstrapStep::Found,
                until: None,
            };
        }
        // Decide again when a vote expires, because the vote count changes then.
        sleep(votes_until.map_or(ready, |until| until.min(ready)))
    }

    /// Returns the candidate other than `lowest` that could still use this node's vote to found a bramble.
    fn bound_to(&self, lowest: NodeId, now: Moment) -> Option<NodeId> {
        let (founder, voted) = self.voted?;
        let seen = self.seen.get(&founder)?;
        let may_found = founder != lowest
            && now.since(voted) < self.timings.voted_candidate_timeout
            && matches!(seen.standing, Standing::Candidate { .. })
            && !seen.is_ignored();
        may_found.then_some(founder)
    }

    /// Records the controller addresses that a member reported.
    fn record_controllers(&mut self, sender: Standing, controllers: &[(NodeId, SocketAddr)], now: Moment) {
        let Standing::Member {
            bramble,
            key,
            modified_by_user,
            young,
            ..
        } = sender
        else {
            return;
        };
        // Read at most as many entries as a bramble can have controllers.
        for (node, address) in controllers.iter().take(9) {
            let known = self
                .seen
                .get(node)
                .is_some_and(|seen| matches!(seen.standing, Standing::Member { .. }));
            if *node != self.me && !known && self.seen.len() < MAX_SEEN_NODES {
                let standing = Standing::Member {
                    bramble,
                    key,
                    role: Role::Controller,
                    modified_by_user,
                    young,
                };
                self.seen.insert(*node, Seen::new(standing, vec![*address], now));
            }
        }
    }

    /// Makes room for one more visible node. Returns `false` if all remembered nodes are verified.
    fn evict_unverified(&mut self) -> bool {
        let oldest = self
            .seen
            .iter()
            .filter(|(_, seen)| !seen.verified && !seen.request_in_flight)
            .min_by_key(|(_, seen)| seen.first)
            .map(|(id, _)| *id);
        oldest.is_some_and(|id| self.seen.remove(&id).is_some())
    }
}

fn sleep(until: Moment) -> Decision {
    Decision {
        step: BootstrapStep::Sleep,
        until: Some(until),
    }
}
