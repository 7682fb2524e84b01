//! The network, clock and event loop of the founding simulation.

mod cards;

use std::{
    collections::{BTreeMap, BTreeSet},
    net::SocketAddr,
    time::Duration,
};

use api::{
    Memory, NodeId,
    nodes::join::{Announcement, BrambleId, KeyTag, Role, Sighting, Standing},
};
use cluster::{
    Moment,
    nodes::bootstrap::{Bootstrap, BootstrapTimings, JoinResult},
};

use super::{super::Violation, Founded, Founding, FoundingBug};

const KEY: KeyTag = KeyTag::from_bytes([7; 8]);

/// The times of mDNS queries after the link comes up. Later queries follow once a minute.
const QUERIES_MS: [u64; 7] = [0, 1_000, 3_000, 7_000, 15_000, 31_000, 63_000];

/// How long a join request to an unreachable node takes, in milliseconds.
const JOIN_TIMEOUT_MS: u64 = 5_000;

/// The time limit for converging after the last fault.
const SETTLE_TIMEOUT_MS: u64 = 400_000;

/// The time at which the last Pi is switched on in a `newcomer` scenario, in milliseconds.
const NEWCOMER_MS: u64 = 600_000;

#[derive(Debug)]
enum CardState {
    Off,
    Candidate(Box<Bootstrap>),
    Member(BrambleId),
}

#[derive(Debug)]
struct Card {
    id: NodeId,
    state: CardState,
    link: bool,
    /// The time at which the switch starts to forward this node's traffic.
    port_opens: u64,
    /// The time at which this node last founded or joined a bramble.
    joined: u64,
    /// The time at which this node, as a leader, last repeated its mDNS query and announcement.
    searched: u64,
    /// Whether this node has ever received another node's vote.
    had_vote: bool,
    /// Incremented on every state change, so that events for an earlier state are ignored.
    number: u64,
    next_decision: u64,
    /// The membership status that each other node last announced.
    peers: BTreeMap<usize, Standing>,
}

#[derive(Clone, Debug)]
enum Event {
    Boot(usize),
    LinkUp(usize),
    PortOpens(usize),
    /// A node sends its `nth` mDNS query.
    Query {
        card: usize,
        nth: usize,
    },
    Announcement {
        card: usize,
        about: Sighting,
    },
    Decide {
        card: usize,
        number: u64,
    },
    JoinRequest {
        from: usize,
        number: u64,
        at: usize,
        vote: bool,
    },
    JoinResponse {
        card: usize,
        number: u64,
        from: NodeId,
        response: JoinResult,
    },
    Admitted {
        card: usize,
        number: u64,
        bramble: BrambleId,
    },
    /// A member syncs with the founder of its bramble, or a founder checks for other brambles.
    Sync(usize),
    Partition {
        until: u64,
    },
    ForgeCandidate,
}

pub(super) struct World {
    scenario: Founding,
    rng: fastrand::Rng,
    now: u64,
    events: BTreeMap<(u64, u64), Event>,
    sequence: u64,
    cards: Vec<Card>,
    /// The nodes on one side of the network partition, and the time at which the partition heals.
    partition: (BTreeSet<usize>, u64),
    founders: BTreeMap<BrambleId, usize>,
    used: BTreeSet<BrambleId>,
    dissolved: BTreeSet<BrambleId>,
    first_link: Option<u64>,
    first_founded: Option<u64>,
    /// The first invariant that a node violated.
    violation: Option<String>,
}

impl World {
    pub(super) fn new(scenario: Founding) -> Self {
        let mut rng = fastrand::Rng::with_seed(scenario.seed);
        let mut ids: Vec<u128> = (0..scenario.cards).map(|_| rng.u128(1 << 32..)).collect();
        rng.shuffle(&mut ids);
        let cards = ids.into_iter().map(|id| Card {
            id: NodeId::from_number(id),
            state: CardState::Off,
            link: false,
            port_opens: 0,
            joined: 0,
            searched: 0,
            had_vote: false,
            number: 0,
            next_decision: u64::MAX,
            peers: BTreeMap::new(),
        });
        Self {
            cards: cards.collect(),
            scenario,
            rng,
            now: 0,
            events: BTreeMap::new(),
            sequence: 0,
            partition: (BTreeSet::new(), 0),
            founders: BTreeMap::new(),
            used: BTreeSet::new(),
            dissolved: BTreeSet::new(),
            first_link: None,
            first_founded: None,
            violation: None,
        }
    }

    pub(super) fn run(mut self) -> Result<Founded, Violation> {
        self.simulate().map_err(|message| Violation {
            seed: self.scenario.seed,
            at_ms: self.now,
            message,
        })
    }

    fn simulate(&mut self) -> Result<Founded, String> {
        let mut faults_end = 0;
        for card in 0..self.cards.len() {
            let is_newcomer = self.scenario.newcomer && card + 1 == self.cards.len();
            let boot =
                self.rng.u64(0..=self.scenario.booted_within_ms) + if is_newcomer { NEWCOMER_MS } else { 0 };
            let link = boot + self.rng.u64(0..=self.scenario.link_within_ms);
            let (shortest, longest) = self.scenario.blocked_ms;
            let port_opens = link + self.rng.u64(shortest..=longest);
            self.cards[card].port_opens = port_opens;
            self.at(port_opens, Event::PortOpens(card));
            faults_end = faults_end.max(port_opens);
            self.at(boot, Event::Boot(card));
            self.at(link, Event::LinkUp(card));
            self.at(link + 1_000, Event::Sync(card));
        }
        for _ in 0..self.scenario.splits {
            let from = self.rng.u64(0..=faults_end);
            let until = from + self.rng.u64(1_000..180_000);
            faults_end = faults_end.max(until);
            self.at(from, Event::Partition { until });
        }
        if self.scenario.rogue {
            self.at(0, Event::ForgeCandidate);
        }
        while self.now < faults_end + SETTLE_TIMEOUT_MS {
            let Some(((at, _), event)) = self.events.pop_first() else {
                break;
            };
            self.now = at;
            self.handle(event);
            if let Some(violation) = self.violation.take() {
                return Err(violation);
            }
            if self.now > faults_end && self.is_complete() {
                return self.conclude(faults_end);
            }
        }
        let brambles: BTreeSet<_> = self.members().map(|(_, bramble)| bramble).collect();
        Err(format!(
            "{} of {} cards are members, of {} brambles; {} were founded",
            self.members().count(),
            self.cards.len(),
            brambles.len(),
            self.founders.len()
        ))
    }

    fn conclude(&self, faults_end: u64) -> Result<Founded, String> {
        let founded = self.founders.len();
        if self.scenario.newcomer
            && self
                .members()
                .any(|(_, bramble)| self.founders[&bramble] + 1 == self.cards.len())
        {
            return Err("an established bramble dissolved into that of a newcomer".to_owned());
        }
        if let Some(lost) = self.used.intersection(&self.dissolved).next() {
            return Err(format!("bramble {lost} dissolved though a person had used it"));
        }
        let first = self.first_founded.unwrap_or_default();
        Ok(Founded {
            brambles: founded,
            first_founded_ms: first.saturating_sub(self.first_link.unwrap_or_default()),
            complete_after_ms: self.now - faults_end,
        })
    }

    fn members(&self) -> impl Iterator<Item = (usize, BrambleId)> {
        self.cards
            .iter()
            .enumerate()
            .filter_map(|(index, card)| match card.state {
                CardState::Member(bramble) => Some((index, bramble)),
                _ => None,
            })
    }

    fn is_complete(&self) -> bool {
        let brambles: BTreeSet<_> = self.members().map(|(_, bramble)| bramble).collect();
        self.members().count() == self.cards.len() && brambles.len() == 1
    }

    fn at(&mut self, at: u64, event: Event) {
        self.sequence += 1;
        self.events.insert((at.max(self.now), self.sequence), event);
    }

    fn schedule_soon(&mut self, event: Event) {
        let at = self.now + self.rng.u64(2..300);
        self.at(at, event);
    }

    fn moment(&self) -> Moment {
        Moment::new(Duration::from_millis(self.now))
    }

    fn drops_packet(&mut self) -> bool {
        self.rng.f64() < self.scenario.loss
    }

    fn connected(&self, one: usize, other: usize) -> bool {
        let (isolated, until) = &self.partition;
        let split = self.now < *until && isolated.contains(&one) != isolated.contains(&other);
        let is_open = |card: usize| self.cards[card].link && self.cards[card].port_opens <= self.now;
        is_open(one) && is_open(other) && !split
    }

    /// Returns how long ago a node founded or joined its bramble.
    fn age(&self, card: usize) -> Duration {
        Duration::from_millis(self.now - self.cards[card].joined)
    }

    fn young(&self, card: usize) -> bool {
        let is_young = self.age(card) < BootstrapTimings::usual().youth;
        is_young && self.scenario.bug != Some(FoundingBug::AgeIsIgnored)
    }

    fn sighting(&self, card: usize) -> Option<Sighting> {
        let standing = match &self.cards[card].state {
            CardState::Off => return None,
            CardState::Candidate(candidate) => candidate.standing(),
            CardState::Member(bramble) => Standing::Member {
                bramble: *bramble,
                key: self.scenario.keyed.then_some(KEY),
                role: if self.founders[bramble] == card {
                    Role::Leader(1)
                } else {
                    Role::Node
                },
                modified_by_user: self.used.contains(bramble),
                young: Some(self.young(card)),
            },
        };
        Some(sighting(self.cards[card].id, standing))
    }

    fn handle(&mut self, event: Event) {
        let now = self.moment();
        match event {
            Event::Boot(card) => self.become_candidate(card),
            Event::LinkUp(card) => {
                self.first_link.get_or_insert(self.now);
                self.cards[card].link = true;
                if let CardState::Candidate(candidate) = &mut self.cards[card].state {
                    candidate.link(true, now);
                }
                self.wake(card);
                self.announce(card);
                self.at(self.now, Event::Query { card, nth: 0 });
            }
            Event::PortOpens(card) => {
                if let CardState::Member(bramble) = self.cards[card].state
                    && self.scenario.first_visit
                    && self.used.is_empty()
                {
                    self.used.insert(bramble);
                }
            }
            Event::Query { card, nth } => self.query_and_reschedule(card, nth),
            Event::Announcement { card, about } => self.receive_announcement(card, &about),
            Event::Decide { card, number } => {
                if self.cards[card].number == number && self.cards[card].next_decision <= self.now {
                    self.cards[card].next_decision = u64::MAX;
                    self.decide(card);
                }
            }
            Event::JoinRequest {
                from,
                number,
                at,
                vote,
            } => self.join_requested(from, number, at, vote),
            Event::JoinResponse {
                card,
                number,
                from,
                response,
            } => {
                if self.cards[card].number == number
                    && let CardState::Candidate(candidate) = &mut self.cards[card].state
                {
                    candidate.record_result(from, &response, now);
                    self.wake(card);
                }
            }
            Event::Admitted {
                card,
                number,
                bramble,
            } => {
                if self.dissolved.contains(&bramble) {
                    self.schedule_soon(Event::JoinResponse {
                        card,
                        number,
                        from: self.cards[self.founders[&bramble]].id,
                        response: JoinResult::Busy,
                    });
                } else if self.cards[card].number == number {
                    self.become_member(card, bramble);
                }
            }
            Event::Sync(card) => self.sync(card),
            Event::Partition { until } => {
                let isolated = (0..self.cards.len()).filter(|_| self.rng.bool()).collect();
                self.partition = (isolated, until);
                if self.scenario.used
                    && let Some((bramble, _)) = self.founders.last_key_value()
                    && self.used.is_empty()
                    && !self.dissolved.contains(bramble)
                {
                    self.used.insert(*bramble);
                }
            }
            Event::ForgeCandidate => {
                let forged = NodeId::from_number(self.rng.u128(0..1 << 32));
                let standing = Standing::Candidate {
                    key: self.scenario.keyed.then_some(KEY),
                };
                for card in 0..self.cards.len() {
                    if self.cards[card].link {
                        self.schedule_soon(Event::Announcement {
                            card,
                            about: sighting(forged, standing),
                        });
                    }
                }
                self.at(self.now + 1_000, Event::ForgeCandidate);
            }
        }
    }

    fn index_of(&self, id: NodeId) -> Option<usize> {
        self.cards.iter().position(|card| card.id == id)
    }
}

fn address() -> SocketAddr {
    SocketAddr::from(([10, 0, 0, 1], 7443))
}

fn sighting(node: NodeId, standing: Standing) -> Sighting {
    Sighting {
        announcement: Announcement {
            node,
            standing,
            board: String::new(),
            memory: Memory::from_mib(1024),
            version: String::new(),
        },
        addresses: vec![address()],
    }
}
