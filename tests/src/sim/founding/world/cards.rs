//! The behaviour of the simulated nodes (called cards here): discovery, and joining, founding and merging brambles.

use api::{
    NodeId,
    nodes::join::{BrambleId, Sighting},
};
use cluster::nodes::bootstrap::{
    Bootstrap, BootstrapStep, BootstrapTimings, JoinResult, Meeting, SeenBramble, meet, search_interval,
};

use super::{super::FoundingBug, CardState, Event, JOIN_TIMEOUT_MS, KEY, QUERIES_MS, World, address};

impl World {
    /// Multicasts a node's announcement twice, as mDNS does. Either packet may be lost.
    pub(super) fn announce(&mut self, card: usize) {
        let Some(about) = self.sighting(card) else { return };
        for repeat in [0, 1_000] {
            for other in 0..self.cards.len() {
                if other != card && self.connected(card, other) && !self.drops_packet() {
                    let at = self.now + repeat + self.rng.u64(1..100);
                    let about = about.clone();
                    self.at(at, Event::Announcement { card: other, about });
                }
            }
        }
    }

    pub(super) fn become_candidate(&mut self, card: usize) {
        let key = self.scenario.keyed.then_some(KEY);
        let mut timings = BootstrapTimings::usual();
        if self.scenario.bug == Some(FoundingBug::NoWaitForVotes) {
            timings.solo_founding_delay = timings.discovery;
            timings.voted_candidate_timeout = timings.discovery;
        }
        let now = self.moment();
        let this = &mut self.cards[card];
        let mut candidate = Bootstrap::new(this.id, key, timings);
        candidate.link(
            this.link || self.scenario.bug == Some(FoundingBug::LinkIsIgnored),
            now,
        );
        if matches!(this.state, CardState::Member(_)) {
            candidate.left_bramble(now);
        }
        this.state = CardState::Candidate(Box::new(candidate));
        this.number += 1;
        this.peers.clear();
        self.wake(card);
        if self.cards[card].link {
            self.announce(card);
            self.at(self.now, Event::Query { card, nth: 0 });
        }
    }

    pub(super) fn become_member(&mut self, card: usize, bramble: BrambleId) {
        self.cards[card].state = CardState::Member(bramble);
        self.cards[card].joined = self.now;
        self.cards[card].number += 1;
        self.announce(card);
    }

    /// Makes a node that is searching for a bramble decide its next step now, unless a decision is already due.
    pub(super) fn wake(&mut self, card: usize) {
        self.wake_at(card, self.now);
    }

    pub(super) fn wake_at(&mut self, card: usize, at: u64) {
        if at < self.cards[card].next_decision || self.cards[card].next_decision < self.now {
            self.cards[card].next_decision = at;
            let number = self.cards[card].number;
            self.at(at, Event::Decide { card, number });
        }
    }

    /// Sends one mDNS query.
    fn query(&mut self, card: usize) {
        for other in 0..self.cards.len() {
            let is_reachable = other != card && self.connected(card, other) && !self.drops_packet();
            if let (true, Some(about)) = (is_reachable, self.sighting(other)) {
                self.schedule_soon(Event::Announcement { card, about });
            }
        }
    }

    pub(super) fn query_and_reschedule(&mut self, card: usize, nth: usize) {
        self.query(card);
        let next = match (QUERIES_MS.get(nth), QUERIES_MS.get(nth + 1)) {
            (Some(this), Some(next)) => next - this,
            _ => 60_000,
        };
        self.at(self.now + next, Event::Query { card, nth: nth + 1 });
    }

    pub(super) fn receive_announcement(&mut self, card: usize, about: &Sighting) {
        let now = self.moment();
        if let Some(other) = self.index_of(about.announcement.node) {
            self.cards[card].peers.insert(other, about.announcement.standing);
        }
        if let CardState::Candidate(candidate) = &mut self.cards[card].state {
            candidate.record_sighting(about, now);
            self.wake(card);
        }
    }

    pub(super) fn decide(&mut self, card: usize) {
        let now = self.moment();
        // A node without a join key sends several join requests at once. Like the real code, call `decide` repeatedly
        // until there is nothing left to do.
        for _ in 0..1_000 {
            let CardState::Candidate(candidate) = &mut self.cards[card].state else {
                return;
            };
            let decision = candidate.decide(now);
            match decision.step {
                BootstrapStep::Join { node, vote, .. } => self.request_join(card, node, vote),
                BootstrapStep::Found => {
                    self.check_founding(card);
                    let bramble = BrambleId::from_number(u128::from(u64::MAX) - self.founders.len() as u128);
                    self.founders.insert(bramble, card);
                    self.first_founded.get_or_insert(self.now);
                    self.become_member(card, bramble);
                    return;
                }
                BootstrapStep::Wait { at } => {
                    // The admin clicks Admit three seconds later.
                    if let Some(bramble) = at.first().copied() {
                        let number = self.cards[card].number;
                        self.at(
                            self.now + 3_000,
                            Event::Admitted {
                                card,
                                number,
                                bramble,
                            },
                        );
                    }
                    return;
                }
                BootstrapStep::Sleep => {
                    if let Some(until) = decision.until {
                        let wait = until.since(now).as_millis();
                        self.wake_at(card, self.now + u64::try_from(wait).unwrap_or(u64::MAX).max(1));
                    }
                    return;
                }
            }
        }
    }

    /// Records a violation if this node is not allowed to create a bramble at this point.
    fn check_founding(&mut self, card: usize) {
        let is_undisturbed = self.scenario.splits == 0 && self.scenario.blocked_ms.1 == 0;
        let this = &self.cards[card];
        if !this.link {
            self.violation = Some(format!("card {card} founded a bramble without a link"));
        } else if is_undisturbed
            && !this.peers.is_empty()
            && !this.had_vote
            && self.now < this.port_opens + 30_000
        {
            self.violation = Some(format!(
                "card {card} did not wait for the votes of the cards that it knew of"
            ));
        } else if is_undisturbed && !self.founders.is_empty() && !this.peers.is_empty() {
            self.violation = Some(format!(
                "card {card} founded a second bramble although it knew of other cards"
            ));
        }
    }

    pub(super) fn request_join(&mut self, card: usize, node: NodeId, vote: bool) {
        let number = self.cards[card].number;
        match self.index_of(node) {
            Some(at) if self.connected(card, at) && !self.drops_packet() => {
                self.schedule_soon(Event::JoinRequest {
                    from: card,
                    number,
                    at,
                    vote,
                })
            }
            Some(_) => self.at(
                self.now + JOIN_TIMEOUT_MS,
                Event::JoinResponse {
                    card,
                    number,
                    from: node,
                    response: JoinResult::Unreachable,
                },
            ),
            // A forged candidate responds, but cannot prove that it has the key.
            None => self.schedule_soon(Event::JoinResponse {
                card,
                number,
                from: node,
                response: JoinResult::Distrusted,
            }),
        }
    }

    pub(super) fn join_requested(&mut self, from: usize, number: u64, at: usize, vote: bool) {
        let now = self.moment();
        let host = self.cards[at].id;
        let Some(joiner) = self.sighting(from).filter(|_| self.cards[from].number == number) else {
            return;
        };
        let founder = match self.cards[at].state {
            CardState::Member(bramble) => Some((bramble, self.founders[&bramble])),
            _ => None,
        };
        let response = match (&mut self.cards[at].state, founder) {
            (CardState::Off, _) => JoinResult::Unreachable,
            (CardState::Candidate(candidate), _) => {
                candidate.join_requested(&joiner, vote, now);
                self.cards[at].had_vote |= vote;
                self.wake(at);
                JoinResult::NotYet
            }
            (CardState::Member(_), Some((bramble, founder))) if founder == at => {
                if self.scenario.keyed {
                    self.schedule_soon(Event::Admitted {
                        card: from,
                        number,
                        bramble,
                    });
                    return;
                }
                JoinResult::Waiting { bramble }
            }
            (CardState::Member(_), founder) => JoinResult::Elsewhere(
                founder
                    .map(|(_, founder)| (self.cards[founder].id, address()))
                    .into_iter()
                    .collect(),
            ),
        };
        if self.drops_packet() {
            let at = self.now + JOIN_TIMEOUT_MS;
            let response = JoinResult::Unreachable;
            self.at(
                at,
                Event::JoinResponse {
                    card: from,
                    number,
                    from: host,
                    response,
                },
            );
        } else {
            self.schedule_soon(Event::JoinResponse {
                card: from,
                number,
                from: host,
                response,
            });
        }
    }

    pub(super) fn sync(&mut self, card: usize) {
        self.at(self.now + 1_000, Event::Sync(card));
        let CardState::Member(bramble) = self.cards[card].state else {
            return;
        };
        let founder = self.founders[&bramble];
        if founder == card && !self.dissolved.contains(&bramble) {
            let own_bramble = self.seen_bramble(bramble);
            if let Some(pause) = search_interval(own_bramble, self.age(card), &BootstrapTimings::usual())
                && u128::from(self.now - self.cards[card].searched) >= pause.as_millis()
                && self.scenario.bug != Some(FoundingBug::NoSearch)
            {
                self.cards[card].searched = self.now;
                self.query(card);
                self.announce(card);
            }
            let met: Vec<(usize, BrambleId)> = self.cards[card]
                .peers
                .iter()
                .filter_map(|(other, standing)| Some((*other, SeenBramble::of(standing)?.bramble)))
                .collect();
            let dissolves = met.into_iter().any(|(other, bramble)| {
                // The other bramble must prove its identity before this one dissolves.
                let is_verified = self.connected(card, other)
                    && matches!(self.cards[other].state, CardState::Member(now) if now == bramble);
                is_verified
                    && !self.dissolved.contains(&bramble)
                    && meet(own_bramble, self.seen_bramble(bramble)) == Meeting::Dissolve
            });
            if dissolves {
                self.dissolved.insert(bramble);
            }
        }
        if self.dissolved.contains(&bramble) && (founder == card || self.connected(card, founder)) {
            self.become_candidate(card);
        }
    }

    pub(super) fn seen_bramble(&self, bramble: BrambleId) -> SeenBramble {
        SeenBramble {
            bramble,
            key: self.scenario.keyed.then_some(KEY),
            modified_by_user: self.used.contains(&bramble)
                && self.scenario.bug != Some(FoundingBug::UserChangesAreIgnored),
            young: self.young(self.founders[&bramble]),
        }
    }
}
