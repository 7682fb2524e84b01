//! Tests one candidate with sequences of events.

use std::{net::SocketAddr, time::Duration};

use api::{
    Memory, NodeId,
    nodes::join::{Announcement, BrambleId, KeyTag, Role, Sighting, Standing},
};

use super::*;

const KEY: KeyTag = KeyTag::from_bytes([1; 8]);
const OTHER_KEY: KeyTag = KeyTag::from_bytes([2; 8]);

/// Returns the moment `seconds` after the process started.
fn at(seconds: u64) -> Moment {
    Moment::new(Duration::from_secs(seconds))
}

fn id(number: u128) -> NodeId {
    NodeId::from_number(number)
}

fn bramble(number: u128) -> BrambleId {
    BrambleId::from_number(number)
}

fn sighting_of(node: u128, standing: Standing) -> Sighting {
    Sighting {
        announcement: Announcement {
            node: id(node),
            standing,
            board: "Raspberry Pi 4 Model B".to_owned(),
            memory: Memory::from_mib(1024),
            version: "0.1.0".to_owned(),
        },
        addresses: vec![SocketAddr::from((
            [192, 168, 1, u8::try_from(node).unwrap()],
            7443,
        ))],
    }
}

fn candidate(node: u128, key: Option<KeyTag>) -> Sighting {
    sighting_of(node, Standing::Candidate { key })
}

fn member(node: u128, of: u128, key: Option<KeyTag>, role: Role) -> Sighting {
    sighting_of(
        node,
        Standing::Member {
            bramble: bramble(of),
            key,
            role,
            modified_by_user: false,
            young: None,
        },
    )
}

/// Creates node 5, whose link is up from the start.
fn node_five(key: Option<KeyTag>) -> Bootstrap {
    let mut five = Bootstrap::new(id(5), key, BootstrapTimings::usual());
    five.link(true, at(0));
    five
}

fn joins(step: &BootstrapStep, node: u128) -> bool {
    matches!(step, BootstrapStep::Join { node: at, .. } if *at == id(node))
}

#[test]
fn a_node_without_a_link_does_nothing() {
    let mut node = Bootstrap::new(id(5), Some(KEY), BootstrapTimings::usual());
    assert_eq!(node.decide(at(1_000)).step, BootstrapStep::Sleep);
}

#[test]
fn lone_node_founds_a_bramble_five_seconds_after_its_link_is_up() {
    let mut node = Bootstrap::new(id(5), Some(KEY), BootstrapTimings::usual());
    node.link(true, at(30));
    assert_eq!(node.decide(at(34)).step, BootstrapStep::Sleep);
    node.link(false, at(34));
    node.link(true, at(95));
    let decision = node.decide(at(99));
    assert_eq!(
        (decision.step, decision.until),
        (BootstrapStep::Sleep, Some(at(100)))
    );
    assert_eq!(node.decide(at(100)).step, BootstrapStep::Found);
}

#[test]
fn node_that_expects_others_waits_a_minute_before_founding() {
    let signs: [fn(&mut Bootstrap); 4] = [
        Bootstrap::expect_others,
        |node| node.left_bramble(at(0)),
        |node| node.record_sighting(&candidate(7, Some(KEY)), at(1)),
        |node| node.record_sighting(&member(7, 1, Some(KEY), Role::Leader(1)), at(1)),
    ];
    for key in [Some(KEY), None] {
        for sign in signs {
            let mut node = node_five(key);
            sign(&mut node);
            node.lost(id(7));
            assert_eq!(node.decide(at(59)).step, BootstrapStep::Sleep);
            assert_eq!(node.decide(at(60)).step, BootstrapStep::Found);
        }
    }
}

#[test]
fn node_that_left_a_bramble_waits_before_choosing_the_next() {
    let mut node = node_five(Some(KEY));
    node.left_bramble(at(0));
    node.record_sighting(&member(7, 3, Some(KEY), Role::Leader(1)), at(0));
    assert_eq!(node.decide(at(0)).step, BootstrapStep::Sleep);
    node.record_sighting(&member(8, 2, Some(KEY), Role::Leader(1)), at(1));
    node.record_sighting(&member(9, 1, Some(KEY), Role::Controller), at(1));
    assert!(joins(&node.decide(at(2)).step, 8));
}

#[test]
fn join_is_retried_sooner_after_a_busy_response_than_after_a_rejection() {
    for (response, retry_at) in [(JoinResult::Busy, 3), (JoinResult::Refused, 21)] {
        let mut node = node_five(Some(KEY));
        node.record_sighting(&member(7, 1, Some(KEY), Role::Node), at(1));
        assert!(joins(&node.decide(at(1)).step, 7));
        node.record_result(id(7), &response, at(1));
        assert_eq!(node.decide(at(retry_at - 1)).step, BootstrapStep::Sleep);
        assert!(joins(&node.decide(at(retry_at)).step, 7));
    }
}

#[test]
fn a_bramble_with_the_same_key_is_joined_immediately() {
    let mut node = node_five(Some(KEY));
    node.record_sighting(&member(9, 1, Some(KEY), Role::Node), at(1));
    node.record_sighting(&member(7, 1, Some(KEY), Role::Leader(3)), at(1));
    assert!(joins(&node.decide(at(1)).step, 7), "the leader first");
    assert_eq!(
        node.decide(at(1)).step,
        BootstrapStep::Sleep,
        "one join request at a time"
    );
    node.record_result(id(7), &JoinResult::Unreachable, at(2));
    assert!(joins(&node.decide(at(2)).step, 9));
}

#[test]
fn a_node_with_a_key_ignores_brambles_with_another_key_or_none() {
    let mut node = node_five(Some(KEY));
    node.record_sighting(&member(1, 1, Some(OTHER_KEY), Role::Leader(1)), at(1));
    node.record_sighting(&member(2, 2, None, Role::Leader(1)), at(1));
    node.record_sighting(&candidate(3, Some(OTHER_KEY)), at(1));
    node.record_sighting(&candidate(4, None), at(1));
    assert_eq!(node.decide(at(4)).step, BootstrapStep::Sleep);
    assert_eq!(node.decide(at(5)).step, BootstrapStep::Found);
}

#[test]
fn node_with_the_lowest_id_founds_a_bramble_once_all_have_voted() {
    let mut node = node_five(Some(KEY));
    node.join_requested(&candidate(6, Some(KEY)), true, at(4));
    node.record_sighting(&candidate(7, Some(KEY)), at(5));
    assert_eq!(node.decide(at(9)).step, BootstrapStep::Sleep);
    node.join_requested(&candidate(6, Some(KEY)), true, at(9));
    node.join_requested(&candidate(7, Some(KEY)), true, at(9));
    assert_eq!(node.decide(at(10)).step, BootstrapStep::Found);
}

#[test]
fn a_founder_with_a_majority_waits_a_while_for_the_remaining_votes() {
    let mut node = node_five(Some(KEY));
    node.record_sighting(&candidate(8, Some(KEY)), at(2));
    for second in 2..=30 {
        assert_eq!(node.decide(at(second - 1)).step, BootstrapStep::Sleep);
        node.join_requested(&candidate(6, Some(KEY)), true, at(second));
        node.join_requested(&candidate(7, Some(KEY)), true, at(second));
    }
    assert_eq!(node.decide(at(30)).step, BootstrapStep::Found);
}

#[test]
fn candidate_repeats_join_requests_to_the_node_with_the_lowest_id() {
    let mut node = node_five(Some(KEY));
    node.record_sighting(&candidate(3, Some(KEY)), at(1));
    node.record_sighting(&candidate(2, Some(KEY)), at(1));
    for second in [1, 3, 5, 7, 30, 60] {
        assert!(joins(&node.decide(at(second)).step, 2), "second {second}");
        node.record_result(id(2), &JoinResult::NotYet, at(second));
        assert_eq!(node.decide(at(second + 1)).step, BootstrapStep::Sleep);
    }
}

#[test]
fn a_vote_is_withdrawn_before_it_goes_to_another_candidate() {
    let mut node = node_five(Some(KEY));
    let votes = |step| match step {
        BootstrapStep::Join { node, vote, .. } => (node, vote),
        other => panic!("{other:?}"),
    };
    node.record_sighting(&candidate(3, Some(KEY)), at(1));
    assert_eq!(votes(node.decide(at(1)).step), (id(3), true));
    node.record_result(id(3), &JoinResult::NotYet, at(1));
    node.record_sighting(&candidate(2, Some(KEY)), at(2));
    assert_eq!(votes(node.decide(at(3)).step), (id(3), false));
    node.record_result(id(3), &JoinResult::NotYet, at(3));
    assert_eq!(votes(node.decide(at(3)).step), (id(2), true));
}

#[test]
fn a_withdrawn_vote_is_not_counted() {
    let mut node = node_five(Some(KEY));
    node.join_requested(&candidate(6, Some(KEY)), true, at(8));
    node.join_requested(&candidate(6, Some(KEY)), false, at(9));
    assert_eq!(node.decide(at(12)).step, BootstrapStep::Sleep);
}

#[test]
fn an_unreachable_candidate_is_eventually_ignored() {
    let mut node = node_five(Some(KEY));
    node.record_sighting(&candidate(2, Some(KEY)), at(0));
    for second in (0..=10).step_by(2) {
        assert!(joins(&node.decide(at(second)).step, 2));
        node.record_result(id(2), &JoinResult::Unreachable, at(second));
    }
    node.join_requested(&candidate(6, Some(KEY)), true, at(11));
    assert_eq!(node.decide(at(14)).step, BootstrapStep::Found);
}

#[test]
fn node_waits_longer_for_an_unreachable_candidate_that_has_its_vote() {
    let mut node = node_five(Some(KEY));
    node.record_sighting(&candidate(2, Some(KEY)), at(0));
    assert!(joins(&node.decide(at(0)).step, 2));
    node.record_result(id(2), &JoinResult::NotYet, at(0));
    let mut founded_at = None;
    for second in 2..120 {
        node.join_requested(&candidate(6, Some(KEY)), true, at(second));
        match node.decide(at(second)).step {
            BootstrapStep::Join { node: target, .. } => {
                node.record_result(target, &JoinResult::Unreachable, at(second))
            }
            BootstrapStep::Found => {
                founded_at = Some(second);
                break;
            }
            _ => {}
        }
    }
    // The candidate is unreachable from second 2. Join requests, sent every other second, detect this.
    assert_eq!(founded_at, Some(33));
}

#[test]
fn candidate_delays_founding_after_its_votes_expire() {
    let mut node = node_five(Some(KEY));
    node.join_requested(&candidate(6, Some(KEY)), true, at(2));
    node.join_requested(&candidate(7, Some(KEY)), true, at(3));
    assert_eq!(
        node.decide(at(10)).step,
        BootstrapStep::Sleep,
        "the votes are too old"
    );
    assert_eq!(node.decide(at(62)).step, BootstrapStep::Sleep);
    assert_eq!(
        node.decide(at(63)).step,
        BootstrapStep::Found,
        "a minute after the last join request"
    );
}

#[test]
fn a_candidate_that_fails_to_prove_the_key_causes_no_delay() {
    let mut node = node_five(Some(KEY));
    node.record_sighting(&candidate(1, Some(KEY)), at(1));
    assert!(joins(&node.decide(at(1)).step, 1));
    node.record_result(id(1), &JoinResult::Distrusted, at(1));
    node.join_requested(&candidate(6, Some(KEY)), true, at(8));
    assert_eq!(node.decide(at(11)).step, BootstrapStep::Found);
}

#[test]
fn forged_candidates_delay_the_founding_only_for_a_limited_time() {
    let mut node = node_five(Some(KEY));
    let mut founded = None;
    for second in 0..600 {
        for forged in 0..20 {
            let mut sighting = candidate(1, Some(KEY));
            sighting.announcement.node = id(1_000_000_000 * u128::from(second) + forged + 6);
            node.record_sighting(&sighting, at(second));
        }
        let mut lower = candidate(1, Some(KEY));
        lower.announcement.node = id(4 - u128::from(second % 4));
        node.lost(lower.announcement.node);
        node.record_sighting(&lower, at(second));
        match node.decide(at(second)).step {
            BootstrapStep::Join { node: target, .. } => {
                node.record_result(target, &JoinResult::Unreachable, at(second))
            }
            BootstrapStep::Found => {
                founded = Some(second);
                break;
            }
            _ => {}
        }
    }
    let founded = founded.unwrap();
    assert!(founded <= 180 + 60, "founded after {founded} s");
}

#[test]
fn an_unresponsive_bramble_is_eventually_ignored() {
    let mut node = node_five(Some(KEY));
    node.record_sighting(&member(9, 1, Some(KEY), Role::Leader(1)), at(0));
    let mut second = 0;
    loop {
        match node.decide(at(second)).step {
            BootstrapStep::Join { node: target, .. } => {
                node.record_result(target, &JoinResult::Unreachable, at(second))
            }
            BootstrapStep::Found => break,
            _ => {}
        }
        second += 1;
        assert!(second < 300);
    }
    assert!(second >= 45, "{second}");
}

#[test]
fn joining_node_follows_a_redirect_to_a_controller() {
    let mut node = node_five(Some(KEY));
    node.record_sighting(&member(9, 1, Some(KEY), Role::Node), at(1));
    assert!(joins(&node.decide(at(1)).step, 9));
    let address = SocketAddr::from(([192, 168, 1, 8], 7443));
    node.record_result(id(9), &JoinResult::Elsewhere(vec![(id(8), address)]), at(1));
    let BootstrapStep::Join {
        node: target,
        addresses,
        ..
    } = node.decide(at(1)).step
    else {
        panic!("expected a join request");
    };
    assert_eq!((target, addresses), (id(8), vec![address]));
}

#[test]
fn keyless_node_requests_admission_from_every_visible_bramble() {
    let mut node = node_five(None);
    node.record_sighting(&member(1, 1, Some(KEY), Role::Leader(1)), at(1));
    node.record_sighting(&member(2, 2, None, Role::Leader(1)), at(1));
    assert!(joins(&node.decide(at(1)).step, 1));
    assert!(joins(&node.decide(at(1)).step, 2));
    node.record_result(id(1), &JoinResult::Waiting { bramble: bramble(1) }, at(2));
    node.record_result(id(2), &JoinResult::Waiting { bramble: bramble(2) }, at(2));
    let at_both = BootstrapStep::Wait {
        at: [bramble(1), bramble(2)].into(),
    };
    assert_eq!(node.decide(at(500)).step, at_both, "it does not found a bramble");
    node.record_result(id(1), &JoinResult::Unreachable, at(501));
    assert_eq!(
        node.decide(at(501)).step,
        BootstrapStep::Wait {
            at: [bramble(2)].into()
        }
    );
    assert!(
        joins(&node.decide(at(510)).step, 1),
        "it retries after the connection is lost"
    );
}

#[test]
fn keyless_node_founds_a_bramble_if_no_candidate_has_a_key() {
    let mut node = node_five(None);
    node.join_requested(&candidate(6, None), true, at(3));
    assert_eq!(
        node.decide(at(4)).step,
        BootstrapStep::Sleep,
        "a new candidate has just appeared"
    );
    assert_eq!(node.decide(at(5)).step, BootstrapStep::Found);
}

#[test]
fn keyless_node_waits_for_a_node_with_a_key_to_create_the_bramble() {
    let mut node = node_five(None);
    node.join_requested(&candidate(6, None), true, at(8));
    node.record_sighting(&candidate(7, Some(KEY)), at(9));
    assert_eq!(node.decide(at(11)).step, BootstrapStep::Sleep);
    assert_eq!(node.decide(at(100)).step, BootstrapStep::Sleep);
    node.record_sighting(&member(7, 1, Some(KEY), Role::Leader(1)), at(101));
    assert!(joins(&node.decide(at(101)).step, 7));
}

#[test]
fn the_number_of_remembered_forged_candidates_is_limited() {
    let mut node = node_five(Some(KEY));
    node.join_requested(&candidate(6, Some(KEY)), true, at(1));
    for forged in 0..10_000 {
        let mut sighting = candidate(9, Some(KEY));
        sighting.announcement.node = id(1_000 + forged);
        node.record_sighting(&sighting, at(2));
    }
    assert!(node.seen.len() <= MAX_SEEN_NODES);
    assert!(
        node.seen.contains_key(&id(6)),
        "verified candidates are not evicted"
    );
}

mod when_brambles_meet;
