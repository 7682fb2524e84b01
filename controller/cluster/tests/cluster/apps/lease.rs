//! Tests how apps appear during and after a loss of quorum.

use std::{sync::Arc, time::Duration};

use api::v1::AppPhase::{Offline, Running};
use cluster::{
    LeaderMemory,
    apps::{
        lease::{self, NoLeader},
        plan::FENCE_DELAY,
        view,
    },
    nodes::{NodePhase, standstill::Standstill},
    problems::{
        Survey, Tracker,
        outage::{self, Outage},
    },
    views::problems::current,
};

use super::{Leader, card, outline, pi};

#[test]
fn status_alert_and_problems_agree_on_the_apps_that_need_a_leader() {
    // Both apps are on the second Pi, and only `shop` has a standby copy.
    let mut leader = Leader::with_standby();
    leader.does(leader.put("wiki", outline(64), card(2)));
    leader.settle();
    let standstill = Standstill::new(true, Vec::new(), Duration::ZERO);
    for (silent, restarted, wiki) in [(1, None, Running), (1, Some(pi(2)), Offline), (2, None, Offline)] {
        let state = Arc::new(leader.state.clone()).for_display(&[pi(silent)].into(), false);
        let no_leader = NoLeader { restarted };
        let mut memory = LeaderMemory::new(&state, leader.now());
        memory.apps.no_leader = Some(no_leader);
        let apps = view::list(memory.nodes(&state), leader.wall()).apps;
        assert_eq!([apps[0].status, apps[1].status], [Offline, wiki]);

        let alert =
            Outage::new(&state, pi(3), &standstill, leader.wall()).with_apps(&no_leader.stopped_apps(&state));
        let mut survey = Survey::default();
        outage::add_stopped_apps(&mut survey, no_leader.stopped_apps(&state));
        let problems = current(&state, survey, &Tracker::default());
        for app in apps {
            let id = format!("app-stopped:{}", app.name);
            let is_listed = problems.iter().any(|problem| problem.details.id == id);
            let is_named = alert.problem.details.text.contains(&app.name);
            assert_eq!([is_listed, is_named], [app.status == Offline; 2], "{id}");
        }
    }
}

#[test]
fn countdown_ends_when_the_standby_copy_can_take_over() {
    let mut leader = Leader::with_standby();
    let wait = |leader: &Leader| lease::wait(leader.nodes(), leader.shop(), leader.now());
    assert_eq!(wait(&leader), None);
    leader.mark(2, NodePhase::Down);
    leader.second += FENCE_DELAY.as_secs() - 1;
    assert_eq!(wait(&leader), Some(Duration::from_secs(1)));
    leader.recover().unwrap_err();
    leader.second += 1;
    assert_eq!(wait(&leader), None);
    leader.recover().unwrap();
}
