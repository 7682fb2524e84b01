//! Tests how apps appear in a node's memory and in the list of problems.

use api::memory::{EngineHealth, MemoryReport};
use cluster::{
    problems::Tracker,
    views::{
        self,
        problems::{Evidence, current},
    },
};

use super::{Leader, card, facts, outline, pi};

/// Returns a leader whose only Pi has been told to start the app `shop`.
fn starting_shop(engine: EngineHealth) -> Leader {
    let mut leader = Leader::new();
    leader.admit(1, facts(1), 4000);
    leader.does(leader.put("shop", outline(64), card(1)));
    let mut request = fixtures::report(facts(1));
    request.memory = Some(MemoryReport {
        engine,
        ..MemoryReport::default()
    });
    leader.receive_report(pi(1), &request).unwrap();
    leader
}

#[test]
fn problem_of_an_app_without_docker_advises_a_restart() {
    let leader = starting_shop(EngineHealth::Down);
    let evidence = Evidence {
        state: &leader.state,
        memory: &leader.memory,
        now: leader.now(),
        wall: leader.wall(),
        certificate_expires: None,
        receiver_error: None,
        heartbeat_error: None,
    };
    let problems = current(&leader.state, evidence.survey(), &Tracker::default());
    let app = problems
        .iter()
        .find(|problem| problem.key == "app-stopped:shop")
        .unwrap();
    assert!(app.details.text.contains("Docker"), "{app:?}");
    assert!(app.details.fix.contains("Restart") && !app.details.fix.contains("logs"));
}

#[test]
fn memory_holders_omit_apps_for_anyone_but_admins() {
    let leader = starting_shop(EngineHealth::Working);
    let node = views::nodes(&leader.state, &leader.memory).remove(0);
    assert_eq!(node.memory_use.unwrap().apps_bytes, 64 << 20);
    assert!(views::memory_holders(&leader.state, &leader.memory, pi(1), "ada").is_empty());
}
