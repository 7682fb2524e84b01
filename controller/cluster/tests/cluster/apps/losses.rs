//! Tests the leader's handling of a copy that lacks unreadable files.

use api::{
    Generation,
    apps::{
        losses::Losses,
        sync::{CopyPhase, CopyReport, Report},
    },
};
use cluster::apps::{AppChange, Step, copies::Origin, orders::orders};

use super::{Leader, card, harness::assert_contains, pi};

/// Runs the transfer up to its last step, and returns its new copy.
fn copy_until_it_arrives(leader: &mut Leader) -> Generation {
    loop {
        leader.step();
        let transfer = leader.shop().transfer.as_ref().unwrap();
        if transfer.step == Step::Copying {
            return transfer.to.generation;
        }
    }
}

/// Makes the third Pi report all its copies, of which those in `incomplete` lack a file. Applies the leader's response.
fn report(leader: &mut Leader, incomplete: &[Generation]) {
    let copy = |id| CopyReport {
        phase: CopyPhase::Present,
        losses: incomplete
            .contains(&id)
            .then(|| Losses::parse(br#"{"files": ["data/a"]}"#)),
        ..CopyReport::default()
    };
    let ids = orders(&leader.state, pi(3)).copies.into_keys();
    let report = Report {
        copies: ids.map(|id| (id, copy(id))).collect(),
        ..Report::default()
    };
    leader.memory.apps.record(&leader.state, pi(3), report);
    leader
        .planned()
        .into_iter()
        .for_each(|action| leader.does(action));
}

fn standby_copy(leader: &Leader) -> Option<Generation> {
    Some(leader.shop().standby.as_ref()?.copy.as_ref()?.0.generation)
}

#[test]
fn incomplete_standby_copy_replaces_only_an_incomplete_one() {
    for is_old_complete in [true, false] {
        let mut leader = Leader::with_standby();
        let old = standby_copy(&leader).unwrap();
        leader.change(AppChange::Copy);
        let new = copy_until_it_arrives(&mut leader);
        report(&mut leader, &[old, new][usize::from(is_old_complete)..]);
        assert_eq!(
            standby_copy(&leader),
            Some(if is_old_complete { old } else { new })
        );
        let trouble = cluster::apps::standby::trouble(leader.nodes(), leader.shop(), leader.wall());
        assert_contains(trouble.unwrap(), "data/a");
    }
}

#[test]
fn incomplete_move_keeps_its_source_and_the_standby_copy() {
    let mut leader = Leader::with_standby();
    let (source, standby) = (leader.shop().home.generation, standby_copy(&leader).unwrap());
    leader.change(AppChange::Move(card(3)));
    let new = copy_until_it_arrives(&mut leader);
    report(&mut leader, &[new]);
    assert_eq!(leader.shop().home.generation, new);
    let kept = leader.state.apps().copies_of("shop").into_iter();
    let kept = kept.map(|copy| {
        (
            copy.location.generation,
            copy.label.as_ref().unwrap().origin,
            copy.is_automatic(),
        )
    });
    assert_eq!(
        Vec::from_iter(kept),
        [
            (source, Origin::IncompleteMove, false),
            (standby, Origin::Standby, false)
        ]
    );
    assert_contains(
        leader.warnings(),
        "lacks these files, which could not be read: data/a",
    );
}

#[test]
fn copy_for_a_move_may_be_incomplete() {
    let mut leader = Leader::with_shop();
    leader.change(AppChange::Move(card(3)));
    let new = copy_until_it_arrives(&mut leader);
    assert!(orders(&leader.state, pi(3)).copies[&new].allows_losses);
}
