use api::v1::FunctionPhase;

use super::*;
use crate::{
    LeaderMemory,
    testing::{World, bramble, counters, moment, name, pi, report},
    views,
};

/// A leader, and the gateways of two nodes that call the function `env`.
struct Fixture {
    world: World,
    memory: LeaderMemory,
    gateways: [FunctionCounters; 2],
    ms: u64,
}

impl Fixture {
    fn new() -> Self {
        let world = bramble().nodes(2).deployed("env").settled();
        let mut fixture = Self {
            memory: LeaderMemory::new(&world.state, moment(0)),
            world,
            gateways: [counters("env", 0, 0), counters("env", 0, 0)],
            ms: 0,
        };
        fixture.wait();
        fixture
    }

    /// Lets the gateways report for five seconds.
    fn wait(&mut self) {
        for _ in 0..5 {
            self.ms += 1000;
            self.world.wait_ms(1000);
            let (state, now) = (&self.world.state, moment(self.ms));
            for (node, counters) in (1..).zip(&self.gateways) {
                let mut request = report(state, node);
                request.counters = vec![counters.clone()];
                self.memory.record_report(state, pi(node), &request, now);
            }
            for action in self.memory.failures.evaluate(state, now) {
                self.world.apply(action);
            }
        }
    }

    /// Simulates finished calls at a gateway, of which only the HTTP status is known.
    fn count(&mut self, gateway: usize, status: u16, calls: u64) {
        *self.gateways[gateway].finished.entry(status).or_default() += calls;
    }

    fn fail(&mut self, gateway: usize, calls: u64) {
        self.count(gateway, 500, calls);
        self.gateways[gateway].error = Some(CallError {
            at: self.world.state.activity().last().unwrap().time,
            text: "handler.py, line 3: oops".into(),
            response: Some("private".to_owned()),
            in_a_row: calls,
        });
        self.wait();
    }

    fn succeed(&mut self, gateway: usize, calls: u64) {
        self.count(gateway, 204, calls);
        self.gateways[gateway].error = None;
        self.wait();
    }

    fn elect(&mut self) {
        self.memory = LeaderMemory::new(&self.world.state, moment(self.ms));
        self.wait();
    }

    fn summary(&self) -> api::v1::FunctionSummary {
        views::function_summaries(&self.world.state, &self.memory).remove(0)
    }

    fn events(&self) -> Vec<&str> {
        let texts = self.world.state.activity().map(|event| event.text.as_str());
        texts
            .filter(|text| text.starts_with("The function") || text.starts_with("Calls to"))
            .collect()
    }
}

const FAILING: &str = "The function env.openfaas-fn reported an error: handler.py, line 3: oops";
const RECOVERED: &str = "Calls to env.openfaas-fn are succeeding again.";

#[test]
fn success_at_another_gateway_clears_the_failing_status() {
    let mut fixture = Fixture::new();
    fixture.fail(0, 1);
    let summary = fixture.summary();
    assert_eq!((summary.status, summary.ready), (FunctionPhase::Failing, 1));
    assert_eq!(
        summary.sentence,
        "Calls are failing. Last error: handler.py, line 3: oops"
    );
    fixture.succeed(1, 1);
    let summary = fixture.summary();
    assert_eq!((summary.status, summary.error), (FunctionPhase::Ready, None));
    assert_eq!(fixture.events(), [FAILING, RECOVERED]);

    fixture.elect();
    assert_eq!(fixture.summary().status, FunctionPhase::Ready);
}

#[test]
fn function_status_omits_the_error_response_body() {
    let mut fixture = Fixture::new();
    fixture.fail(0, 1);
    let (state, memory) = (&fixture.world.state, &fixture.memory);
    let details = views::function(state, memory, &name("env")).unwrap();
    assert!(details.failing);
    let shown = serde_json::to_string(&(fixture.summary(), details, views::events(state))).unwrap();
    assert!(!shown.contains("private"), "{shown}");
    // Gateways pass these sentences on to anonymous callers.
    let sentences = views::sentences(state, memory, &name("env"));
    assert!(!sentences.iter().any(|sentence| sentence.contains("oops")));
}

#[test]
fn new_leader_keeps_failing_status_without_repeating_the_event() {
    let mut fixture = Fixture::new();
    fixture.fail(0, 1);
    fixture.world.wait_ms(3_600_000);
    fixture.elect();
    assert_eq!(fixture.summary().status, FunctionPhase::Failing);
    fixture.succeed(0, 1);
    assert_eq!(fixture.events(), [FAILING, RECOVERED]);
}

#[test]
fn failing_status_survives_sleep_but_not_a_redeployment() {
    let mut fixture = Fixture::new();
    fixture.fail(0, 5);
    fixture.world = fixture.world.scaled("env", 0).settled();
    fixture.wait();
    assert_eq!(fixture.summary().status, FunctionPhase::Failing);

    fixture.world = fixture
        .world
        .deployed(r#"env,"envVars":{"fixed":"yes"}"#)
        .settled();
    assert_eq!(fixture.summary().error, None);
    fixture.elect();
    assert_ne!(fixture.summary().status, FunctionPhase::Failing);
    assert_eq!(fixture.events(), [FAILING], "no call has succeeded yet");
}

#[test]
fn only_5xx_statuses_count_as_failures() {
    let mut fixture = Fixture::new();
    for status in [404, 429, 499] {
        fixture.count(0, status, 50);
    }
    fixture.wait();
    assert_eq!(fixture.summary().status, FunctionPhase::Ready);
    fixture.count(1, 502, 1);
    fixture.wait();
    let summary = fixture.summary();
    assert_eq!(summary.status, FunctionPhase::Failing);
    assert_eq!(summary.error.unwrap(), "the function responded with status 502");
}

#[test]
fn isolated_failure_is_shown_without_changing_the_status() {
    let mut fixture = Fixture::new();
    fixture.succeed(0, 50);
    fixture.fail(1, 1);
    for _ in 0..2 {
        let summary = fixture.summary();
        assert_eq!(summary.status, FunctionPhase::Ready);
        assert!(summary.error.is_some() && fixture.events().is_empty());
        fixture.elect();
    }
}
