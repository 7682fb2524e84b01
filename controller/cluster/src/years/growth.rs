//! Tests that the state and the leader's in-memory data stay bounded, and that counters can exceed 32 bits.

use api::{Revision, encoding::versioned::encode};

use super::{DAY, MINUTE, Simulation};
use crate::{
    FunctionAction, LessonAction, NodeAction, Recovery,
    access::tokens::{self, MAX_TOKENS},
    leader::sync::receive,
    testing::{World, counters, name, pi, report},
};

/// The number of calls in a week at 10,000 per second. It does not fit in 32 bits.
const WEEKLY_CALLS: u64 = 10_000 * 7 * 24 * 3600;

/// The largest integer that JavaScript represents exactly.
const MAX_SAFE_INTEGER: u64 = (1 << 53) - 1;

impl Simulation {
    /// Sends a report from each of `nodes` that counts a week's calls to `functions`, and then runs the leader's
    /// planning pass. The nodes restart every week.
    fn sync(&mut self, week: u64, nodes: [u128; 2], functions: &[&str]) {
        self.change(World::settled);
        self.run(1, MINUTE);
        for node in nodes {
            let mut request = report(self.state(), node);
            request.incarnation = week;
            request.counters = functions
                .iter()
                .map(|name| counters(name, WEEKLY_CALLS, 0))
                .collect();
            self.memory.apps.renew_lease(pi(node), self.uptime);
            self.memory
                .apps
                .record(&self.world.state, pi(node), Default::default());
            for action in receive(
                &self.world.state,
                &mut self.memory,
                pi(node),
                &request,
                self.uptime,
            )
            .unwrap()
            {
                self.world.apply(action);
            }
        }
        for action in self.memory.pass(&self.world.state, pi(1), self.uptime) {
            self.world.apply(action);
        }
    }

    /// Simulates a week of creating, using and removing objects such as pupils and functions. Their names are never
    /// reused.
    fn busy_week(&mut self, week: u64, nodes: [u128; 2]) {
        let temporary = format!("temporary-{week:03}");
        let game = format!("game.{temporary}");
        self.sign_in();
        self.create_token(Some(30));
        self.change(|world| world.lesson(&[&temporary]).down(nodes[1]).up(nodes[1]));
        let functions = ["site", &temporary, &game];
        for function in functions {
            self.save_code(function, &format!("print('{week:03}')"));
            self.increment(function);
        }
        self.sync(week, nodes, &functions);
        self.apply(FunctionAction::RemoveFunction {
            name: name(&temporary),
        });
        self.apply(LessonAction::DeleteClass {
            code: "class".to_owned(),
        });
        self.run(7, DAY);
        self.sync(week, nodes, &["site"]);
    }
}

#[test]
fn the_state_and_the_leaders_memory_stay_bounded_for_five_years() {
    let mut bramble = Simulation::new();
    bramble.schedule(r#""schedule":"@every 24h""#);
    let (mut week, mut sizes) = (0, Vec::new());
    // The second Pi is replaced every year. The leader never changes, because a new leader would start with empty
    // memory and hide any leak.
    for second in 2..7 {
        for _ in 0..52 {
            week += 1;
            bramble.busy_week(week, [1, second]);
        }
        let memory = format!("{:?}", bramble.memory);
        assert!(!memory.contains("temporary"), "{memory}");
        sizes.push((encode(bramble.state()).len(), memory.len()));
        bramble.apply(NodeAction::RemoveNode { id: pi(second) });
        bramble.change(|world| world.pi(second + 1));
    }
    // Allow a little growth, because counters gain digits, and the id and call totals of each removed Pi are kept.
    let (second, fifth) = (sizes[1], sizes[4]);
    println!("bytes of state and memory by year: {sizes:?}");
    assert!(fifth.0 < second.0 + 2000 && fifth.1 < second.1 + 2000);
    let total = bramble.memory.totals.total(bramble.state(), &name("site"));
    assert_eq!(total, 2 * week * WEEKLY_CALLS);
}

#[test]
fn only_expired_tokens_are_evicted_at_the_token_limit() {
    let mut bramble = Simulation::new();
    let displaced = |bramble: &Simulation, user| tokens::displaced(bramble.state(), user, bramble.wall);
    let first = bramble.create_token(Some(1));
    bramble.shift_clock(2);
    for _ in 1..MAX_TOKENS {
        assert_eq!(displaced(&bramble, "admin"), None);
        bramble.create_token(Some(30));
    }
    assert_eq!(displaced(&bramble, "admin"), Some(first));
    assert_eq!(displaced(&bramble, "ada"), None);
    bramble.create_token(None);
    assert_eq!(displaced(&bramble, "admin"), None);
}

#[test]
fn counters_can_exceed_32_bits_but_remain_safe_javascript_integers() {
    let mut bramble = Simulation::new();
    let limit = u64::from(u32::MAX);
    let state = &mut bramble.world.state;
    (state.revision, state.next_replica) = (Revision(limit), limit);
    std::sync::Arc::make_mut(&mut state.queue).next = limit;
    bramble.schedule(r#""schedule":"@every 24h""#);
    bramble.busy_week(1, [1, 2]);
    // Each recovery skips many revision numbers. Simulate one recovery a day for five years.
    let recovery = Recovery {
        on: pi(1),
        by: "admin".to_owned(),
        at: bramble.wall,
        after: 0,
        tie_breaker: u8::MAX,
    };
    for _ in 0..1826 {
        bramble.world.state.recover(&recovery);
    }
    bramble.restart(0);
    bramble.busy_week(2, [1, 2]);
    let state = bramble.state();
    for counter in [state.revision.0, state.next_replica, state.queue.next] {
        assert!((limit + 1..MAX_SAFE_INTEGER).contains(&counter), "{counter}");
    }
    assert_eq!(state.queue.calls().count(), 0);
}
