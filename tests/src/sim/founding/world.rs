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
    nodes::bootstrap::{Answer, Bootstrap, BootstrapTimings},
};

use super::{super::Violation, Founded, Founding, FoundingBug};

const KEY: KeyTag = KeyTag::from_bytes([7; 8]);

/// The times of mDNS queries after the link comes up. Later queries follow once a minute.
const QUERIES_MS: [u64; 7] = [0, 1_000, 3_000, 7_000, 15_000, 31_000, 63_000];

/// How long a join request to an unreachable node takes, in milliseconds.
const KNOCK_LIMIT_MS: u64 = 5_000;

/// The time limit for converging after the last fault.
const PATIENCE_MS: u64 = 400_000;

/// When a newcomer is switched on, in milliseconds.
const NEWCOMER_MS: u64 = 600_000;

#[derive(Debug)]
enum Life {
    Off,
    Candidate(Box<Bootstrap>),
    Member(BrambleId),
}

#[derive(Debug)]
struct Card {
    id: NodeId,
    life: Life,
    link: bool,
    /// When the switch starts to forward this card's traffic.
    port_opens: u64,
    /// When the card last founded or joined a bramble.
    joined: u64,
    /// When the card last repeated its query and announcement as a leader.
    searched: u64,
    /// Whether this card has ever received another card's vote.
    had_vote: bool,
    /// Incremented on every state change, so that events for an earlier state are ignored.
    number: u64,
    next_decision: u64,
    /// The last standing that each other card announced.
    heard: BTreeMap<usize, Standing>,
}

#[derive(Clone, Debug)]
enum Event {
    Boot(usize),
    LinkUp(usize),
    PortOpens(usize),
    /// A card sends its `nth` mDNS query.
    Query {
        card: usize,
        nth: usize,
    },
    Hears {
        card: usize,
        about: Sighting,
    },
    Decides {
        card: usize,
        number: u64,
    },
    KnockArrives {
        from: usize,
        number: u64,
        at: usize,
        vote: bool,
    },
    Answered {
        card: usize,
        number: u64,
        from: NodeId,
        answer: Answer,
    },
    LetIn {
        card: usize,
        number: u64,
        bramble: BrambleId,
    },
    /// A member syncs with its founder, or a founder checks for other brambles.
    Syncs(usize),
    Splits {
        until: u64,
    },
    MakesUp,
}

pub(super) struct World {
    scene: Founding,
    luck: fastrand::Rng,
    now: u64,
    events: BTreeMap<(u64, u64), Event>,
    counted: u64,
    cards: Vec<Card>,
    /// The cards on one side of the partition, and the time at which it heals.
    apart: (BTreeSet<usize>, u64),
    founders: BTreeMap<BrambleId, usize>,
    used: BTreeSet<BrambleId>,
    dissolved: BTreeSet<BrambleId>,
    first_link: Option<u64>,
    first_founded: Option<u64>,
    /// The first rule that a card broke.
    violation: Option<String>,
}

impl World {
    pub(super) fn new(scene: Founding) -> Self {
        let mut luck = fastrand::Rng::with_seed(scene.seed);
        let mut ids: Vec<u128> = (0..scene.cards).map(|_| luck.u128(1 << 32..)).collect();
        luck.shuffle(&mut ids);
        let cards = ids.into_iter().map(|id| Card {
            id: NodeId::from_number(id),
            life: Life::Off,
            link: false,
            port_opens: 0,
            joined: 0,
            searched: 0,
            had_vote: false,
            number: 0,
            next_decision: u64::MAX,
            heard: BTreeMap::new(),
        });
        Self {
            cards: cards.collect(),
            scene,
            luck,
            now: 0,
            events: BTreeMap::new(),
            counted: 0,
            apart: (BTreeSet::new(), 0),
            founders: BTreeMap::new(),
            used: BTreeSet::new(),
            dissolved: BTreeSet::new(),
            first_link: None,
            first_founded: None,
            violation: None,
        }
    }

    pub(super) fn run(mut self) -> Result<Founded, Violation> {
        self.live().map_err(|what| Violation {
            seed: self.scene.seed,
            at_ms: self.now,
            what,
        })
    }

    fn live(&mut self) -> Result<Founded, String> {
        let mut calm = 0;
        for card in 0..self.cards.len() {
            let is_newcomer = self.scene.newcomer && card + 1 == self.cards.len();
            let boot =
                self.luck.u64(0..=self.scene.booted_within_ms) + if is_newcomer { NEWCOMER_MS } else { 0 };
            let link = boot + self.luck.u64(0..=self.scene.link_within_ms);
            let (shortest, longest) = self.scene.blocked_ms;
            let port_opens = link + self.luck.u64(shortest..=longest);
            self.cards[card].port_opens = port_opens;
            self.at(port_opens, Event::PortOpens(card));
            calm = calm.max(port_opens);
            self.at(boot, Event::Boot(card));
            self.at(link, Event::LinkUp(card));
            self.at(link + 1_000, Event::Syncs(card));
        }
        for _ in 0..self.scene.splits {
            let from = self.luck.u64(0..=calm);
            let until = from + self.luck.u64(1_000..180_000);
            calm = calm.max(until);
            self.at(from, Event::Splits { until });
        }
        if self.scene.rogue {
            self.at(0, Event::MakesUp);
        }
        while self.now < calm + PATIENCE_MS {
            let Some(((at, _), event)) = self.events.pop_first() else {
                break;
            };
            self.now = at;
            self.happens(event);
            if let Some(violation) = self.violation.take() {
                return Err(violation);
            }
            if self.now > calm && self.is_complete() {
                return self.conclude(calm);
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

    fn conclude(&self, calm: u64) -> Result<Founded, String> {
        let founded = self.founders.len();
        if self.scene.newcomer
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
            complete_after_ms: self.now - calm,
        })
    }

    fn members(&self) -> impl Iterator<Item = (usize, BrambleId)> {
        self.cards
            .iter()
            .enumerate()
            .filter_map(|(place, card)| match card.life {
                Life::Member(bramble) => Some((place, bramble)),
                _ => None,
            })
    }

    fn is_complete(&self) -> bool {
        let one: BTreeSet<_> = self.members().map(|(_, bramble)| bramble).collect();
        self.members().count() == self.cards.len() && one.len() == 1
    }

    fn at(&mut self, at: u64, event: Event) {
        self.counted += 1;
        self.events.insert((at.max(self.now), self.counted), event);
    }

    fn soon(&mut self, event: Event) {
        let at = self.now + self.luck.u64(2..300);
        self.at(at, event);
    }

    fn moment(&self) -> Moment {
        Moment::new(Duration::from_millis(self.now))
    }

    fn lost(&mut self) -> bool {
        self.luck.f64() < self.scene.loss
    }

    fn connected(&self, one: usize, other: usize) -> bool {
        let (apart, until) = &self.apart;
        let split = self.now < *until && apart.contains(&one) != apart.contains(&other);
        let is_open = |card: usize| self.cards[card].link && self.cards[card].port_opens <= self.now;
        is_open(one) && is_open(other) && !split
    }

    /// Returns how long ago a card founded or joined its bramble.
    fn age(&self, card: usize) -> Duration {
        Duration::from_millis(self.now - self.cards[card].joined)
    }

    fn young(&self, card: usize) -> Option<bool> {
        let is_young = self.age(card) < BootstrapTimings::usual().youth;
        Some(is_young).filter(|_| self.scene.bug != Some(FoundingBug::AgeIsIgnored))
    }

    fn sighting(&self, card: usize) -> Option<Sighting> {
        let standing = match &self.cards[card].life {
            Life::Off => return None,
            Life::Candidate(candidate) => candidate.standing(),
            Life::Member(bramble) => Standing::Member {
                bramble: *bramble,
                key: self.scene.keyed.then_some(KEY),
                role: if self.founders[bramble] == card {
                    Role::Leader(1)
                } else {
                    Role::Node
                },
                modified_by_user: self.used.contains(bramble),
                young: self.young(card),
            },
        };
        Some(sighting(self.cards[card].id, standing))
    }

    fn happens(&mut self, event: Event) {
        let now = self.moment();
        match event {
            Event::Boot(card) => self.begins(card),
            Event::LinkUp(card) => {
                self.first_link.get_or_insert(self.now);
                self.cards[card].link = true;
                if let Life::Candidate(candidate) = &mut self.cards[card].life {
                    candidate.link(true, now);
                }
                self.wake(card);
                self.announces(card);
                self.at(self.now, Event::Query { card, nth: 0 });
            }
            Event::PortOpens(card) => {
                if let Life::Member(bramble) = self.cards[card].life
                    && self.scene.first_visit
                    && self.used.is_empty()
                {
                    self.used.insert(bramble);
                }
            }
            Event::Query { card, nth } => self.asks(card, nth),
            Event::Hears { card, about } => self.hears(card, &about),
            Event::Decides { card, number } => {
                if self.cards[card].number == number && self.cards[card].next_decision <= self.now {
                    self.cards[card].next_decision = u64::MAX;
                    self.decides(card);
                }
            }
            Event::KnockArrives {
                from,
                number,
                at,
                vote,
            } => self.join_requested(from, number, at, vote),
            Event::Answered {
                card,
                number,
                from,
                answer,
            } => {
                if self.cards[card].number == number
                    && let Life::Candidate(candidate) = &mut self.cards[card].life
                {
                    candidate.answered(from, &answer, now);
                    self.wake(card);
                }
            }
            Event::LetIn {
                card,
                number,
                bramble,
            } => {
                if self.dissolved.contains(&bramble) {
                    self.soon(Event::Answered {
                        card,
                        number,
                        from: self.cards[self.founders[&bramble]].id,
                        answer: Answer::Busy,
                    });
                } else if self.cards[card].number == number {
                    self.becomes(card, bramble);
                }
            }
            Event::Syncs(card) => self.syncs(card),
            Event::Splits { until } => {
                let apart = (0..self.cards.len()).filter(|_| self.luck.bool()).collect();
                self.apart = (apart, until);
                if self.scene.used
                    && let Some((bramble, _)) = self.founders.last_key_value()
                    && self.used.is_empty()
                    && !self.dissolved.contains(bramble)
                {
                    self.used.insert(*bramble);
                }
            }
            Event::MakesUp => {
                let made_up = NodeId::from_number(self.luck.u128(0..1 << 32));
                let standing = Standing::Candidate {
                    key: self.scene.keyed.then_some(KEY),
                };
                for card in 0..self.cards.len() {
                    if self.cards[card].link {
                        self.soon(Event::Hears {
                            card,
                            about: sighting(made_up, standing),
                        });
                    }
                }
                self.at(self.now + 1_000, Event::MakesUp);
            }
        }
    }

    fn place(&self, id: NodeId) -> Option<usize> {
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
