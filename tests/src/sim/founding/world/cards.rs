//! The behaviour of simulated cards: discovery, joining, founding, and merging brambles.

use api::{
    NodeId,
    nodes::join::{BrambleId, Sighting},
};
use cluster::nodes::bootstrap::{
    Answer, Bootstrap, BootstrapStep, BootstrapTimings, Meeting, SeenBramble, meet, search_interval,
};

use super::{super::FoundingBug, Event, KEY, KNOCK_LIMIT_MS, Life, QUERIES_MS, World, address};

impl World {
    /// Multicasts a card's announcement twice, as mDNS does. Either copy may be lost.
    pub(super) fn announces(&mut self, card: usize) {
        let Some(about) = self.sighting(card) else { return };
        for repeat in [0, 1_000] {
            for other in 0..self.cards.len() {
                if other != card && self.connected(card, other) && !self.lost() {
                    let at = self.now + repeat + self.luck.u64(1..100);
                    let about = about.clone();
                    self.at(at, Event::Hears { card: other, about });
                }
            }
        }
    }

    pub(super) fn begins(&mut self, card: usize) {
        let key = self.scene.keyed.then_some(KEY);
        let mut timings = BootstrapTimings::usual();
        if self.scene.bug == Some(FoundingBug::NoPatience) {
            timings.solo_founding_delay = timings.discovery;
            timings.promised = timings.discovery;
        }
        let now = self.moment();
        let this = &mut self.cards[card];
        let mut candidate = Bootstrap::new(this.id, key, timings);
        candidate.link(
            this.link || self.scene.bug == Some(FoundingBug::LinkIsNotAsked),
            now,
        );
        if matches!(this.life, Life::Member(_)) {
            candidate.left_bramble(now);
        }
        this.life = Life::Candidate(Box::new(candidate));
        this.number += 1;
        this.heard.clear();
        self.wake(card);
        if self.cards[card].link {
            self.announces(card);
            self.at(self.now, Event::Query { card, nth: 0 });
        }
    }

    pub(super) fn becomes(&mut self, card: usize, bramble: BrambleId) {
        self.cards[card].life = Life::Member(bramble);
        self.cards[card].joined = self.now;
        self.cards[card].number += 1;
        self.announces(card);
    }

    /// Schedules a candidate's next decision for now, unless one is already due.
    pub(super) fn wake(&mut self, card: usize) {
        self.wake_at(card, self.now);
    }

    pub(super) fn wake_at(&mut self, card: usize, at: u64) {
        if at < self.cards[card].next_decision || self.cards[card].next_decision < self.now {
            self.cards[card].next_decision = at;
            let number = self.cards[card].number;
            self.at(at, Event::Decides { card, number });
        }
    }

    /// Sends one mDNS query.
    fn queries(&mut self, card: usize) {
        for other in 0..self.cards.len() {
            let there = other != card && self.connected(card, other) && !self.lost();
            if let (true, Some(about)) = (there, self.sighting(other)) {
                self.soon(Event::Hears { card, about });
            }
        }
    }

    pub(super) fn asks(&mut self, card: usize, nth: usize) {
        self.queries(card);
        let next = match (QUERIES_MS.get(nth), QUERIES_MS.get(nth + 1)) {
            (Some(this), Some(next)) => next - this,
            _ => 60_000,
        };
        self.at(self.now + next, Event::Query { card, nth: nth + 1 });
    }

    pub(super) fn hears(&mut self, card: usize, about: &Sighting) {
        let now = self.moment();
        if let Some(other) = self.place(about.announcement.node) {
            self.cards[card].heard.insert(other, about.announcement.standing);
        }
        if let Life::Candidate(candidate) = &mut self.cards[card].life {
            candidate.sighted(about, now);
            self.wake(card);
        }
    }

    pub(super) fn decides(&mut self, card: usize) {
        let now = self.moment();
        // A card without a key sends several join requests at once, so keep deciding until it is idle, as a real node
        // does.
        for _ in 0..1_000 {
            let Life::Candidate(candidate) = &mut self.cards[card].life else {
                return;
            };
            let decision = candidate.decide(now);
            match decision.step {
                BootstrapStep::Join { node, vote, .. } => self.asks_to_join(card, node, vote),
                BootstrapStep::Found => {
                    self.check_founding(card);
                    let bramble = BrambleId::from_number(u128::from(u64::MAX) - self.founders.len() as u128);
                    self.founders.insert(bramble, card);
                    self.first_founded.get_or_insert(self.now);
                    self.becomes(card, bramble);
                    return;
                }
                BootstrapStep::Wait { at } => {
                    // The admin clicks Admit three seconds later.
                    if let Some(bramble) = at.first().copied() {
                        let number = self.cards[card].number;
                        self.at(
                            self.now + 3_000,
                            Event::LetIn {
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

    /// Records a violation if this card must not found a bramble now.
    fn check_founding(&mut self, card: usize) {
        let is_undisturbed = self.scene.splits == 0 && self.scene.blocked_ms.1 == 0;
        let this = &self.cards[card];
        if !this.link {
            self.violation = Some(format!("card {card} founded a bramble without a link"));
        } else if is_undisturbed
            && !this.heard.is_empty()
            && !this.had_vote
            && self.now < this.port_opens + 30_000
        {
            self.violation = Some(format!(
                "card {card} did not wait for the votes of the cards that it knew of"
            ));
        } else if is_undisturbed && !self.founders.is_empty() && !this.heard.is_empty() {
            self.violation = Some(format!(
                "card {card} founded a second bramble although it knew of other cards"
            ));
        }
    }

    pub(super) fn asks_to_join(&mut self, card: usize, node: NodeId, vote: bool) {
        let number = self.cards[card].number;
        match self.place(node) {
            Some(at) if self.connected(card, at) && !self.lost() => self.soon(Event::KnockArrives {
                from: card,
                number,
                at,
                vote,
            }),
            Some(_) => self.at(
                self.now + KNOCK_LIMIT_MS,
                Event::Answered {
                    card,
                    number,
                    from: node,
                    answer: Answer::Unreachable,
                },
            ),
            // A forged candidate responds, but cannot prove that it has the key.
            None => self.soon(Event::Answered {
                card,
                number,
                from: node,
                answer: Answer::Distrusted,
            }),
        }
    }

    pub(super) fn join_requested(&mut self, from: usize, number: u64, at: usize, vote: bool) {
        let now = self.moment();
        let door = self.cards[at].id;
        let Some(visitor) = self.sighting(from).filter(|_| self.cards[from].number == number) else {
            return;
        };
        let founder = match self.cards[at].life {
            Life::Member(bramble) => Some((bramble, self.founders[&bramble])),
            _ => None,
        };
        let answer = match (&mut self.cards[at].life, founder) {
            (Life::Off, _) => Answer::Unreachable,
            (Life::Candidate(candidate), _) => {
                candidate.join_requested(&visitor, vote, now);
                self.cards[at].had_vote |= vote;
                self.wake(at);
                Answer::NotYet
            }
            (Life::Member(_), Some((bramble, founder))) if founder == at => {
                if self.scene.keyed {
                    self.soon(Event::LetIn {
                        card: from,
                        number,
                        bramble,
                    });
                    return;
                }
                Answer::Waiting { bramble }
            }
            (Life::Member(_), founder) => Answer::Elsewhere(
                founder
                    .map(|(_, founder)| (self.cards[founder].id, address()))
                    .into_iter()
                    .collect(),
            ),
        };
        if self.lost() {
            let at = self.now + KNOCK_LIMIT_MS;
            let answer = Answer::Unreachable;
            self.at(
                at,
                Event::Answered {
                    card: from,
                    number,
                    from: door,
                    answer,
                },
            );
        } else {
            self.soon(Event::Answered {
                card: from,
                number,
                from: door,
                answer,
            });
        }
    }

    pub(super) fn syncs(&mut self, card: usize) {
        self.at(self.now + 1_000, Event::Syncs(card));
        let Life::Member(bramble) = self.cards[card].life else {
            return;
        };
        let founder = self.founders[&bramble];
        if founder == card && !self.dissolved.contains(&bramble) {
            let ours = self.in_sight(bramble);
            if let Some(pause) = search_interval(ours, self.age(card), &BootstrapTimings::usual())
                && u128::from(self.now - self.cards[card].searched) >= pause.as_millis()
                && self.scene.bug != Some(FoundingBug::NoSearch)
            {
                self.cards[card].searched = self.now;
                self.queries(card);
                self.announces(card);
            }
            let met: Vec<(usize, BrambleId)> = self.cards[card]
                .heard
                .iter()
                .filter_map(|(other, standing)| Some((*other, SeenBramble::of(standing)?.bramble)))
                .collect();
            let dissolves = met.into_iter().any(|(other, bramble)| {
                // The other bramble must prove its identity before this one dissolves.
                let there = self.connected(card, other)
                    && matches!(self.cards[other].life, Life::Member(now) if now == bramble);
                there
                    && !self.dissolved.contains(&bramble)
                    && meet(ours, self.in_sight(bramble)) == Meeting::Dissolve
            });
            if dissolves {
                self.dissolved.insert(bramble);
            }
        }
        if self.dissolved.contains(&bramble) && (founder == card || self.connected(card, founder)) {
            self.begins(card);
        }
    }

    pub(super) fn in_sight(&self, bramble: BrambleId) -> SeenBramble {
        SeenBramble {
            bramble,
            key: self.scene.keyed.then_some(KEY),
            modified_by_user: self.used.contains(&bramble)
                && self.scene.bug != Some(FoundingBug::WorkIsNotAsked),
            young: self.young(self.founders[&bramble]),
        }
    }
}
