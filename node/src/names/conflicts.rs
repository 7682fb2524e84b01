//! Decides whether a `.local` name may be published on a network, based on which addresses responded to a lookup of
//! that name.

use std::{cmp::Reverse, collections::BTreeSet, net::IpAddr, time::Duration};

use api::nodes::join::{Sighting, Standing};
use cluster::nodes::bootstrap::{Meeting, SeenBramble, meet};

/// The number of consecutive lookups needed to confirm a conflict. One is not enough, because a responder may be a
/// member that discovery has not reported yet.
const CONFIRM_LOOKUPS: u32 = 2;

/// The number of lookups after which a bramble stops waiting for a lower-priority ("junior") bramble to give up a name
/// that both use.
const MAX_WAIT_LOOKUPS: u32 = 4;

/// The interval between lookups during a conflict.
const RECHECK_INTERVAL: Duration = Duration::from_secs(15);

/// Another device that uses the bramble's name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Conflict {
    pub(super) name: String,
    pub(super) rival: IpAddr,
    /// Whether this bramble should give up the name, provided that it is allowed to rename itself.
    pub(super) yields: bool,
}

/// This node's next action for a name on one network.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Step {
    /// Do not publish, because the name is in use or has not been checked yet.
    Withhold,
    /// Let a higher-ranked member publish the name.
    Defer,
    Publish,
}

/// The state of a name on one network, as seen by this node.
#[derive(Debug, Default)]
pub(super) struct NameState {
    /// Whether any member has published the name on this network since this node connected. If so, this node can take
    /// over publishing without a lookup.
    is_held: bool,
    /// The unknown addresses that responded to the last lookup of the name, or `None` before the first lookup.
    rivals: Option<BTreeSet<IpAddr>>,
    /// The number of consecutive lookups that found another device using the name.
    rival_lookups: u32,
    /// Whether the rival brambles had a lower priority for the name at the last lookup. This is fixed per lookup,
    /// because priority changes with a bramble's age, and the rivals may have given up the name since.
    were_junior: Option<bool>,
}

impl NameState {
    /// Records which addresses responded to an mDNS lookup of the name.
    pub(super) fn record_lookup(&mut self, mut responders: BTreeSet<IpAddr>) {
        // Use only IPv4 responders if there are any. Discovery may not know all of a member's IPv6 addresses, so the
        // member could be mistaken for a rival.
        if responders.iter().any(IpAddr::is_ipv4) {
            responders.retain(IpAddr::is_ipv4);
        }
        self.rivals = Some(responders);
        self.were_junior = None;
        self.rival_lookups = self.rival_lookups.saturating_add(1);
    }

    /// Returns the next step. `is_deferred` is true if a higher-ranked member claims the name.
    pub(super) fn decide(&mut self, is_deferred: bool, is_friend: impl Fn(IpAddr) -> bool) -> Step {
        if let Some(rivals) = &mut self.rivals {
            let responders = rivals.len();
            rivals.retain(|address| !is_friend(*address));
            self.is_held |= rivals.is_empty() || rivals.len() < responders;
            if rivals.is_empty() {
                self.rival_lookups = 0;
            }
        }
        self.is_held |= is_deferred;
        if is_deferred {
            Step::Defer
        } else if self.is_held {
            Step::Publish
        } else {
            Step::Withhold
        }
    }

    /// Returns whether another lookup is needed. `since_last` is the time since the previous lookup ended. An idle
    /// bramble needs no lookups.
    pub(super) fn needs_lookup(&self, since_last: Duration) -> bool {
        match self.rival_lookups {
            0 => self.rivals.is_none(),
            1..CONFIRM_LOOKUPS => true,
            _ => since_last >= RECHECK_INTERVAL,
        }
    }

    /// Returns the confirmed conflict, if there is one.
    pub(super) fn conflict(&mut self, name: &str, is_junior: impl Fn(IpAddr) -> bool) -> Option<Conflict> {
        let rivals = self
            .rivals
            .as_ref()
            .filter(|_| self.rival_lookups >= CONFIRM_LOOKUPS)?;
        let were_junior = *self
            .were_junior
            .get_or_insert_with(|| rivals.iter().all(|rival| is_junior(*rival)));
        let waits = self.is_held && self.rival_lookups < MAX_WAIT_LOOKUPS && were_junior;
        Some(Conflict {
            name: name.to_owned(),
            rival: *rivals.first()?,
            yields: !waits,
        })
    }
}

/// The discovered nodes, together with this node's `own` membership status.
pub(super) struct Surroundings<'a> {
    pub(super) own: Standing,
    pub(super) sightings: Vec<&'a Sighting>,
}

impl Surroundings<'_> {
    fn standings_at(&self, address: IpAddr) -> impl Iterator<Item = &Standing> {
        let has_address =
            move |sighting: &&&Sighting| sighting.addresses.iter().any(|other| other.ip() == address);
        self.sightings
            .iter()
            .filter(has_address)
            .map(|sighting| &sighting.announcement.standing)
    }

    /// Returns whether `address` belongs to a member, or to a node that will become one.
    pub(super) fn is_friend(&self, address: IpAddr) -> bool {
        self.standings_at(address).any(|standing| {
            match (SeenBramble::of(&self.own), SeenBramble::of(standing)) {
                (Some(ours), Some(other)) => {
                    ours.bramble == other.bramble
                        || matches!(meet(ours, other), Meeting::Dissolve | Meeting::TheyDissolve)
                }
                // The other node belongs to no bramble, because it has just left one that dissolved. It is not a rival.
                _ => true,
            }
        })
    }

    /// Returns whether `address` belongs to a bramble that should give up the name in favour of this bramble. Both
    /// brambles reach the same decision.
    pub(super) fn is_junior(&self, address: IpAddr) -> bool {
        let seniority = |seen: SeenBramble| {
            let standings = self
                .sightings
                .iter()
                .map(|sighting| &sighting.announcement.standing);
            let nodes = standings.chain([&self.own]).filter_map(SeenBramble::of);
            let nodes: Vec<_> = nodes.filter(|node| node.bramble == seen.bramble).collect();
            let is_modified = nodes.iter().any(|node| node.modified_by_user);
            (
                is_modified,
                nodes.iter().any(|node| !node.young),
                Reverse(seen.bramble),
            )
        };
        let other = self.standings_at(address).find_map(SeenBramble::of);
        SeenBramble::of(&self.own)
            .zip(other)
            .is_some_and(|(ours, other)| seniority(ours) > seniority(other))
    }
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;

    use api::{
        Memory, NodeId,
        nodes::join::{Announcement, BrambleId, KeyTag, Role},
    };

    use super::*;

    const FRIEND: IpAddr = IpAddr::V4(Ipv4Addr::new(10, 0, 0, 1));
    const RIVAL: IpAddr = IpAddr::V4(Ipv4Addr::new(10, 0, 0, 2));

    fn after_lookup(state: &mut NameState, responders: &[IpAddr]) -> Step {
        state.record_lookup(responders.iter().copied().collect());
        state.decide(false, |address| address == FRIEND)
    }

    fn yields(state: &mut NameState, is_junior: bool) -> Option<bool> {
        state
            .conflict("bramble", |_| is_junior)
            .map(|conflict| conflict.yields)
    }

    #[test]
    fn a_name_is_published_only_after_a_lookup_finds_it_free() {
        let mut state = NameState::default();
        assert_eq!(state.decide(false, |_| false), Step::Withhold);
        assert!(state.needs_lookup(Duration::ZERO));
        assert_eq!(after_lookup(&mut state, &[RIVAL]), Step::Withhold);
        assert_eq!(yields(&mut state, true), None, "it is not confirmed yet");
        assert_eq!(after_lookup(&mut state, &[RIVAL]), Step::Withhold);
        assert_eq!(yields(&mut state, true), Some(true));
        assert!(!state.needs_lookup(Duration::ZERO) && state.needs_lookup(RECHECK_INTERVAL));
        assert_eq!(after_lookup(&mut state, &[]), Step::Publish);
        assert_eq!(yields(&mut state, true), None);
        assert!(!state.needs_lookup(Duration::MAX));
    }

    #[test]
    fn taking_over_a_name_from_another_member_needs_no_lookup() {
        let mut state = NameState::default();
        assert_eq!(state.decide(true, |_| false), Step::Defer);
        assert_eq!(state.decide(false, |_| false), Step::Publish);
    }

    #[test]
    fn response_from_a_member_is_not_a_conflict() {
        let mut state = NameState::default();
        after_lookup(&mut state, &[RIVAL, "fe80::1".parse().unwrap()]);
        assert_eq!(state.decide(false, |address| address == RIVAL), Step::Publish);
        assert!(!state.needs_lookup(Duration::MAX));
    }

    #[test]
    fn name_holder_waits_for_a_lower_priority_bramble_to_rename() {
        let mut state = NameState::default();
        for _ in 0..CONFIRM_LOOKUPS {
            assert_eq!(after_lookup(&mut state, &[FRIEND, RIVAL]), Step::Publish);
        }
        assert_eq!(yields(&mut state, true), Some(false));
        assert_eq!(
            yields(&mut state, false),
            Some(false),
            "only a new lookup changes the verdict"
        );
        for _ in CONFIRM_LOOKUPS..MAX_WAIT_LOOKUPS {
            after_lookup(&mut state, &[FRIEND, RIVAL]);
        }
        assert_eq!(yields(&mut state, true), Some(true));
    }

    #[test]
    fn two_brambles_agree_on_which_keeps_the_name() {
        let standing = |number, key, modified_by_user, young| Standing::Member {
            bramble: BrambleId::from_number(number),
            key: Some(KeyTag::from_bytes([key; 8])),
            role: Role::Node,
            modified_by_user,
            young: Some(young),
        };
        let judge = |own, standing| {
            let sighting = Sighting {
                announcement: Announcement {
                    node: NodeId::from_number(1),
                    standing,
                    board: String::new(),
                    memory: Memory::from_mib(1),
                    version: String::new(),
                },
                addresses: vec![(RIVAL, 7443).into()],
            };
            let surroundings = Surroundings {
                own,
                sightings: vec![&sighting],
            };
            (surroundings.is_friend(RIVAL), surroundings.is_junior(RIVAL))
        };
        for (senior, junior, are_friends) in [
            (standing(2, 1, true, true), standing(1, 1, false, false), true),
            (standing(1, 1, true, false), standing(2, 1, true, false), false),
            (standing(2, 1, false, false), standing(1, 2, false, true), false),
            (standing(1, 1, false, true), standing(2, 2, false, true), false),
        ] {
            assert_eq!(judge(senior, junior), (are_friends, true), "{senior:?}");
            assert_eq!(judge(junior, senior), (are_friends, false), "{senior:?}");
        }
    }
}
