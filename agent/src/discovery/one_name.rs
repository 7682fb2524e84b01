//! Decides whether this node publishes the bramble's name. The logic is pure, with time passed in.
//!
//! Only the leader publishes the name. During a change of leader, two nodes may briefly both claim to lead. Each
//! announces its Raft term, which settles the conflict.

use std::{collections::BTreeMap, time::Duration};

use api::{
    NodeId,
    join::{Announcement, BrambleId, Role, Standing},
};

/// How long a claim with a later term overrides this node's own Raft state. Raft would notice a lost leadership within
/// seconds, so a claim that lasts longer is forged.
const DOUBT: Duration = Duration::from_secs(120);

/// An action on the bramble's name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NameStep {
    /// Publish the name, as the leader since this term.
    Publish(u64),
    /// Send a goodbye packet and stop publishing the name.
    Withdraw,
    /// Change nothing.
    Keep,
}

/// Decides whether this node publishes the bramble's name.
#[derive(Clone, Debug)]
pub struct OneName {
    bramble: BrambleId,
    /// The term in which this node is the leader, if it is.
    leads: Option<u64>,
    /// The term under which the name is published.
    published: Option<u64>,
    /// The other nodes that claim to lead this bramble, each with its term and the time its claim was first received.
    claims: BTreeMap<NodeId, (u64, Duration)>,
}

impl OneName {
    /// Creates the state for a member of `bramble` that is not the leader yet.
    pub fn new(bramble: BrambleId) -> Self {
        Self {
            bramble,
            leads: None,
            published: None,
            claims: BTreeMap::new(),
        }
    }

    /// Records whether this node's controller is the leader, and since which term.
    pub fn leads(&mut self, term: Option<u64>) {
        self.leads = term;
    }

    /// Records another node's announcement. Call this only for admitted nodes, because other claims cannot be trusted.
    pub fn sighted(&mut self, announcement: &Announcement, now: Duration) {
        match announcement.standing {
            Standing::Member {
                bramble,
                role: Role::Leader(term),
                ..
            } if bramble == self.bramble => {
                let claim = self.claims.entry(announcement.node).or_insert((term, now));
                if claim.0 != term {
                    *claim = (term, now);
                }
            }
            _ => self.lost(announcement.node),
        }
    }

    /// Forgets the claim of a node that disappeared.
    pub fn lost(&mut self, node: NodeId) {
        self.claims.remove(&node);
    }

    /// Returns the next step and assumes that it is carried out. Call this after every change, and about once a second.
    pub fn decide(&mut self, now: Duration) -> NameStep {
        let outdone = |term: u64| {
            let mut claims = self.claims.values();
            claims.any(|(later, since)| *later > term && now.saturating_sub(*since) < DOUBT)
        };
        let wanted = self.leads.filter(|term| !outdone(*term));
        if wanted == self.published {
            return NameStep::Keep;
        }
        self.published = wanted;
        wanted.map_or(NameStep::Withdraw, NameStep::Publish)
    }
}

#[cfg(test)]
mod tests {
    use api::Memory;

    use super::*;

    const BRAMBLE: BrambleId = BrambleId::from_number(1);

    fn claims(node: u128, bramble: BrambleId, role: Role) -> Announcement {
        Announcement {
            node: NodeId::from_number(node),
            standing: Standing::Member {
                bramble,
                key: None,
                role,
                modified_by_user: true,
                young: None,
            },
            board: String::new(),
            memory: Memory::from_mib(1),
            version: String::new(),
        }
    }

    fn at(seconds: u64) -> Duration {
        Duration::from_secs(seconds)
    }

    #[test]
    fn only_the_leader_publishes_the_bramble_name() {
        let mut name = OneName::new(BRAMBLE);
        assert_eq!(name.decide(at(0)), NameStep::Keep);
        name.leads(Some(3));
        assert_eq!(name.decide(at(1)), NameStep::Publish(3));
        assert_eq!(name.decide(at(2)), NameStep::Keep);
        name.leads(None);
        assert_eq!(name.decide(at(3)), NameStep::Withdraw);
        assert_eq!(name.decide(at(4)), NameStep::Keep);
    }

    #[test]
    fn the_later_term_wins_between_two_leaders() {
        let (mut old, mut new) = (OneName::new(BRAMBLE), OneName::new(BRAMBLE));
        old.leads(Some(3));
        new.leads(Some(4));
        assert_eq!(old.decide(at(0)), NameStep::Publish(3));
        assert_eq!(new.decide(at(0)), NameStep::Publish(4));
        old.sighted(&claims(2, BRAMBLE, Role::Leader(4)), at(1));
        new.sighted(&claims(1, BRAMBLE, Role::Leader(3)), at(1));
        assert_eq!(old.decide(at(1)), NameStep::Withdraw);
        assert_eq!(new.decide(at(1)), NameStep::Keep);
    }

    #[test]
    fn a_withdrawn_claim_is_ignored() {
        let mut name = OneName::new(BRAMBLE);
        name.leads(Some(3));
        name.sighted(&claims(2, BRAMBLE, Role::Leader(4)), at(0));
        assert_eq!(name.decide(at(0)), NameStep::Keep);
        name.sighted(&claims(2, BRAMBLE, Role::Controller), at(1));
        assert_eq!(name.decide(at(1)), NameStep::Publish(3));
        name.sighted(&claims(2, BRAMBLE, Role::Leader(5)), at(2));
        assert_eq!(name.decide(at(2)), NameStep::Withdraw);
        name.lost(NodeId::from_number(2));
        assert_eq!(name.decide(at(3)), NameStep::Publish(3));
    }

    #[test]
    fn leaders_of_other_brambles_are_ignored() {
        let mut name = OneName::new(BRAMBLE);
        name.leads(Some(3));
        name.sighted(&claims(2, BrambleId::from_number(2), Role::Leader(9)), at(0));
        assert_eq!(name.decide(at(0)), NameStep::Publish(3));
    }

    #[test]
    fn a_false_claim_silences_the_leader_for_at_most_two_minutes() {
        let mut name = OneName::new(BRAMBLE);
        name.leads(Some(3));
        name.decide(at(0));
        for second in 1..120 {
            name.sighted(&claims(2, BRAMBLE, Role::Leader(u64::MAX)), at(second));
            assert_ne!(name.decide(at(second)), NameStep::Publish(3));
        }
        assert_eq!(name.decide(at(121)), NameStep::Publish(3));
    }
}
