//! Tests which bramble remains when two discover each other.

use super::*;

fn seen_bramble(number: u128, key: Option<KeyTag>, modified_by_user: bool) -> SeenBramble {
    SeenBramble {
        bramble: bramble(number),
        key,
        modified_by_user,
        young: false,
    }
}

fn young(bramble: SeenBramble) -> SeenBramble {
    SeenBramble {
        young: true,
        ..bramble
    }
}

/// Returns a bramble for each combination of id, key, modification and age.
fn all() -> Vec<SeenBramble> {
    let mut all = Vec::new();
    for number in 1..=3 {
        for key in [None, Some(KEY), Some(OTHER_KEY)] {
            for modified in [false, true] {
                let established = seen_bramble(number, key, modified);
                all.extend([established, young(established)]);
            }
        }
    }
    all
}

#[test]
fn an_unmodified_bramble_dissolves_into_a_modified_one() {
    let (used, unused) = (
        seen_bramble(2, Some(KEY), true),
        seen_bramble(1, Some(KEY), false),
    );
    assert_eq!(meet(unused, used), Meeting::Dissolve);
    assert_eq!(meet(used, unused), Meeting::TheyDissolve);
}

#[test]
fn user_is_asked_when_two_modified_brambles_share_a_key() {
    let one = seen_bramble(1, Some(KEY), true);
    assert_eq!(meet(one, seen_bramble(2, Some(KEY), true)), Meeting::Ask);
    assert_eq!(
        meet(one, seen_bramble(2, Some(OTHER_KEY), false)),
        Meeting::Unrelated
    );
    assert_eq!(meet(one, one), Meeting::Unrelated);
}

#[test]
fn both_brambles_agree_on_which_one_dissolves() {
    for ours in all() {
        for theirs in all().into_iter().filter(|theirs| theirs.bramble != ours.bramble) {
            let (here, there) = (meet(ours, theirs), meet(theirs, ours));
            assert!(
                !(ours.modified_by_user && here == Meeting::Dissolve),
                "{ours:?} {theirs:?}"
            );
            let mirrored = match here {
                Meeting::Dissolve => Meeting::TheyDissolve,
                Meeting::TheyDissolve => Meeting::Dissolve,
                same => same,
            };
            assert_eq!(there, mirrored, "{ours:?} {theirs:?}");
        }
    }
}

#[test]
fn orphaned_node_leaves_an_unmodified_bramble_after_a_timeout() {
    let timings = BootstrapTimings::usual();
    let silence = timings.orphan_timeout;
    let theirs = seen_bramble(2, Some(KEY), true);
    assert!(should_switch(
        seen_bramble(1, Some(KEY), false),
        silence,
        true,
        theirs,
        &timings
    ));
    let soon = silence.checked_sub(Duration::from_secs(1)).unwrap();
    assert!(!should_switch(
        seen_bramble(1, Some(KEY), false),
        soon,
        false,
        theirs,
        &timings
    ));
    for stays in [
        seen_bramble(1, Some(KEY), true),
        seen_bramble(1, Some(OTHER_KEY), false),
        seen_bramble(1, None, false),
        seen_bramble(2, Some(KEY), false),
    ] {
        assert!(
            !should_switch(stays, silence * 100, false, theirs, &timings),
            "{stays:?}"
        );
    }
}

#[test]
fn brambles_never_dissolve_in_a_cycle() {
    let into = |one, other| meet(one, other) == Meeting::Dissolve;
    for a in all() {
        for b in all() {
            for c in all() {
                assert!(!(into(a, b) && into(b, c) && into(c, a)), "{a:?} {b:?} {c:?}");
            }
        }
    }
}

#[test]
fn unmodified_new_bramble_dissolves_into_an_established_one() {
    let established = seen_bramble(2, Some(KEY), false);
    assert_eq!(
        meet(young(seen_bramble(1, Some(KEY), false)), established),
        Meeting::Dissolve
    );
    assert_eq!(
        meet(young(seen_bramble(3, Some(KEY), true)), established),
        Meeting::TheyDissolve
    );
}

#[test]
fn newly_joined_node_leaves_an_unreachable_bramble_sooner() {
    let timings = BootstrapTimings::usual();
    let theirs = seen_bramble(2, Some(KEY), true);
    let switches = |ours, runs_controller| {
        should_switch(
            ours,
            timings.young_orphan_timeout,
            runs_controller,
            theirs,
            &timings,
        )
    };
    let unused = seen_bramble(1, Some(KEY), false);
    assert!(switches(young(unused), false));
    assert!(!switches(young(unused), true));
    assert!(!switches(unused, false));
    assert!(!switches(young(seen_bramble(1, Some(KEY), true)), false));
}

#[test]
fn new_or_unmodified_bramble_keeps_searching_for_other_brambles() {
    let interval = |ours, uptime| {
        search_interval(ours, Duration::from_secs(uptime), &BootstrapTimings::usual())
            .map(|duration| duration.as_secs())
    };
    let (unused, used) = (seen_bramble(1, None, false), seen_bramble(1, None, true));
    assert_eq!(interval(young(used), 60), Some(2));
    assert_eq!(interval(unused, 60), Some(2));
    assert_eq!(interval(unused, 600), Some(20));
    assert_eq!(interval(used, 0), None);
}
