//! Moves replicas from full nodes to much emptier ones, such as a node that has come back online.
//!
//! The rebalancer makes one move at a time, and only while nothing else changes. It places an extra replica, and once
//! that replica is ready, the rollout drains the surplus one. Every move either spreads a function more evenly, or
//! balances memory without making the spread worse, so rebalancing terminates.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use api::{
    FunctionName, Generation, Memory, NodeId, ReplicaId,
    leader::sync::Phase,
    memory::{EngineHealth, Residence},
};

use super::rollout::{Replicas, assign, choose_to_drain};
use crate::{
    functions::{Function, Mobility},
    memory::is_much_fuller,
    nodes::reports::Reports,
    placement::{
        Replica,
        schedule::{self, Draft, Occasion, PlacementRequest},
    },
    state::{State, action::Action},
    time::Moment,
};

/// How long the routes must be stable before the first move, because a node with a loose cable comes and goes.
const FIRST_MOVE_DELAY: Duration = Duration::from_secs(60);

/// How long the routes must be stable before each move after the first.
const NEXT_MOVE_DELAY: Duration = Duration::from_secs(10);

/// A replica moves to balance memory only if, afterwards, the destination node would still have more free memory than
/// the source node. The difference must be at least the destination's capacity divided by this number.
const MARGIN_DIVISOR: u64 = 8;

/// The leader's in-memory record of replica moves. If the leader changes during a move, the new leader drains the extra
/// replica and decides again.
#[derive(Clone, Debug, Default)]
pub struct Rebalancer {
    routes: Generation,
    /// The last time that the routes changed or a replica was draining.
    since: Moment,
    /// Whether the last check found a replica worth moving.
    found_move: bool,
    moving: Option<Move>,
    /// The attempted moves that are not known to have succeeded. They are not retried, so a replica is not sent
    /// repeatedly to a node where it cannot start.
    attempted: BTreeSet<Move>,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Move {
    function: FunctionName,
    version: u64,
    to: NodeId,
    /// The target node's [`crate::nodes::Node::epoch`].
    epoch: u64,
}

impl Move {
    /// Whether the function and the destination node are unchanged since the move was planned.
    fn is_valid(&self, state: &State) -> bool {
        let function = state.function(&self.function);
        let node = state.node(self.to);
        function.is_some_and(|function| function.version == self.version)
            && node.is_some_and(|node| node.epoch == self.epoch)
    }

    /// Whether the new replica is still starting.
    fn is_in_progress(&self, state: &State) -> bool {
        let mut replicas = state.replicas_of(&self.function);
        let is_new = |replica: &Replica| replica.node == self.to && replica.phase == Phase::Starting;
        self.is_valid(state) && replicas.any(|(_, replica)| is_new(replica))
    }

    fn has_succeeded(&self, state: &State) -> bool {
        let on_target = state.replicas_of(&self.function);
        let mut on_target = on_target
            .filter(|(_, replica)| replica.node == self.to)
            .peekable();
        on_target.peek().is_some() && on_target.all(|(_, replica)| replica.phase == Phase::Ready)
    }
}

impl Rebalancer {
    /// Returns the function that has a replica being moved. The function runs one extra replica until the new replica
    /// is ready.
    pub fn moving(&self) -> Option<&FunctionName> {
        self.moving.as_ref().map(|moving| &moving.function)
    }

    /// Returns the next move, if one is due.
    pub fn decide(&mut self, state: &State, reports: &Reports, now: Moment) -> Option<Action> {
        if let Some(last) = self.moving.take_if(|last| !last.is_in_progress(state))
            && last.has_succeeded(state)
        {
            self.attempted.remove(&last);
        }
        let mut all = state.replicas().values();
        let is_busy = self.moving.is_some()
            || all.any(|replica| replica.is_draining() && reports.can_start(replica.node));
        if is_busy || self.routes != state.routes_revision() {
            (self.routes, self.since) = (state.routes_revision(), now);
        }
        let pause = if self.found_move {
            NEXT_MOVE_DELAY
        } else {
            FIRST_MOVE_DELAY
        };
        if now.since(self.since) < pause {
            return None;
        }
        self.since = now;
        self.attempted.retain(|attempt| attempt.is_valid(state));
        let next = next(Draft::from_reports(state, reports), &self.attempted);
        self.found_move = next.is_some();
        let (next, action) = next?;
        self.attempted.insert(next.clone());
        self.moving = Some(next);
        Some(action)
    }
}

/// Returns a worthwhile move that is not in `attempted`.
fn next(mut draft: Draft<'_>, attempted: &BTreeSet<Move>) -> Option<(Move, Action)> {
    let state = draft.state;
    state.functions().iter().find_map(|(name, function)| {
        let to = better_node(&draft, name, function)?;
        let next = Move {
            function: name.clone(),
            version: function.version,
            to,
            epoch: state.node(to)?.epoch,
        };
        if attempted.contains(&next) {
            return None;
        }
        let place = vec![draft.add(to, function)];
        Some((next, assign(&draft, name, function, place, BTreeSet::new())))
    })
}

/// Returns the node to which one of the function's replicas should move.
fn better_node(draft: &Draft<'_>, name: &FunctionName, function: &Function) -> Option<NodeId> {
    let state = draft.state;
    let replicas: Replicas<'_> = state.replicas_of(name).collect();
    let is_settled = |(_, replica): &(ReplicaId, &Replica)| {
        replica.version == function.target_version() && state.is_serving(replica)
    };
    let is_complete = u32::try_from(replicas.len()) == Ok(function.wanted);
    let may_move = match Mobility::of(function.target_spec()) {
        Mobility::Free => true,
        Mobility::DeviceBound => false,
    };
    if !is_complete || !replicas.iter().all(is_settled) || !may_move {
        return None;
    }
    let mut counts: BTreeMap<NodeId, u32> = BTreeMap::new();
    for (_, replica) in &replicas {
        *counts.entry(replica.node).or_default() += 1;
    }
    let leaving = *choose_to_drain(&replicas, 1, true, draft).first()?;
    let replica = state.replica(leaving)?;
    let from = replica.node;
    let to = draft.best_node(PlacementRequest::of(function), &counts, Occasion::Rebalancing)?;
    // No move is needed: a cordoned node keeps its replicas, and the rollout already moves replicas off a node that is
    // being drained. Without its engine, a node could not stop the replica.
    if schedule::closed(state.node(from)?).is_some() || draft.engine(from) == EngineHealth::Down {
        return None;
    }

    let count = |node: NodeId| counts.get(&node).copied().unwrap_or(0);
    let memory = function.target_spec().memory_request();
    let source = draft.room(from).account();
    let target = draft.room(to).account();
    let margin = Memory::from_bytes(target.capacity.bytes() / MARGIN_DIVISOR);
    let evens_out =
        target.free().saturating_sub(memory) >= source.free().saturating_add(memory).saturating_add(margin);
    let is_lopsided = is_much_fuller(draft.room(from).load(Memory::ZERO), draft.room(to).load(memory));
    let relieves = if !state.is_cached(replica) {
        evens_out
    } else if draft.residence(from, leaving) == Residence::Busy {
        false
    } else if source.shortfall(Memory::ZERO) > Memory::ZERO {
        memory > Memory::ZERO && (memory <= target.free() || is_lopsided)
    } else {
        // A move may take a function away from the sandboxes of its namespace.
        evens_out && is_lopsided
    };
    (count(from) > count(to) + 1 || count(from) > count(to) && relieves).then_some(to)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::{
        placement::plan::{Observed, plan},
        testing::{World, bramble, moment, name, pi},
    };

    /// Returns the number of serving replicas of each function.
    fn serving(world: &World) -> BTreeMap<FunctionName, usize> {
        let state = &world.state;
        let mut serving: BTreeMap<FunctionName, usize> = BTreeMap::new();
        for replica in state
            .replicas()
            .values()
            .filter(|replica| state.is_serving(replica))
        {
            *serving.entry(replica.function.clone()).or_default() += 1;
        }
        serving
    }

    /// Makes every worthwhile move, and returns how many there were. Checks that no function ever has fewer serving
    /// replicas than before.
    fn balanced(mut world: World) -> (World, usize) {
        for moves in 0..200 {
            let Some((_, action)) = next(Draft::new(&world.state), &BTreeSet::new()) else {
                return (world, moves);
            };
            let before = serving(&world);
            world = world.does(action).reported(Phase::Ready);
            for _ in 0..2 {
                world = world.planned();
                let now = serving(&world);
                assert!(before.iter().all(|(name, count)| now.get(name) >= Some(count)));
                world = world.reported(Phase::Ready);
            }
        }
        panic!("rebalancing does not terminate");
    }

    /// Takes Pi `number` offline, and brings it back.
    fn after_outage(world: World, number: u128) -> World {
        world.down(number).settled().up(number).settled()
    }

    #[test]
    fn replicas_are_rebalanced_onto_a_node_that_comes_back_online() {
        let world = bramble().nodes(2).deployed("env").scaled("env", 4).settled();
        let world = after_outage(world, 2);
        assert_eq!(world.spread("env"), [(1, 4)]);
        let (world, moves) = balanced(world);
        assert_eq!((world.spread("env"), moves), (vec![(1, 2), (2, 2)], 2));
    }

    #[test]
    fn replicas_move_to_a_returning_node_only_if_the_imbalance_is_large() {
        let many = |count: u32| {
            let world = (0..count).fold(bramble().nodes(3), |world, number| {
                world.deployed(&format!("f{number}")).settled()
            });
            balanced(after_outage(world, 3))
        };
        let on_third = |world: &World| world.state.replicas_on(pi(3)).count();
        let (world, _) = many(12);
        assert!(on_third(&world) >= 2, "{}", on_third(&world));
        let (world, moves) = many(4);
        assert_eq!((on_third(&world), moves), (0, 0));
    }

    #[test]
    fn rebalancer_does_not_retry_a_failed_move() {
        let world = bramble().nodes(2).deployed("env").scaled("env", 2).settled();
        let world = after_outage(world, 2);
        let reports = Reports::new(moment(0));
        let mut rebalancer = Rebalancer::default();
        assert_eq!(rebalancer.decide(&world.state, &reports, moment(0)), None);
        assert_eq!(rebalancer.decide(&world.state, &reports, moment(59_000)), None);
        let action = rebalancer.decide(&world.state, &reports, moment(60_000)).unwrap();
        let world = world.does(action);
        let next_plan = |world: &World, rebalancer: &Rebalancer| {
            let observed = Observed {
                leader: pi(1),
                moving: rebalancer.moving().cloned(),
                ..Observed::default()
            };
            plan(&world.state, &observed).actions
        };
        assert_eq!(rebalancer.moving(), Some(&name("env")));
        assert_eq!(
            next_plan(&world, &rebalancer),
            [],
            "the new replica has time to start"
        );

        let world = world.reported(Phase::Failing);
        let actions = next_plan(&world, &rebalancer);
        let world = actions.into_iter().fold(world, World::does).settled();
        assert_eq!(world.spread("env"), [(1, 2)], "the others stay");
        for minute in 2..100 {
            assert_eq!(
                rebalancer.decide(&world.state, &reports, moment(minute * 60_000)),
                None
            );
        }
        assert_eq!(rebalancer.moving(), None);
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(50))]

        #[test]
        fn rebalancing_always_terminates(
            nodes in proptest::collection::vec(300_u32..2000, 2..6),
            functions in proptest::collection::vec((20_u32..200, 1_u32..6), 1..8),
            lost in any::<prop::sample::Index>(),
        ) {
            let world = nodes.iter().zip(1..).fold(bramble(), |world, (mib, number)| {
                world.node_with(number, *mib, |_| ())
            });
            let world = functions.iter().enumerate().fold(world, |world, (number, (mib, replicas))| {
                let function = format!("f{number}");
                world
                    .deployed(&format!(r#"{function},"requests":{{"memory":"{mib}Mi"}}"#))
                    .scaled(&function, *replicas)
                    .settled()
            });
            let lost = lost.index(nodes.len()) as u128 + 1;
            let (world, _) = balanced(after_outage(world, lost));
            prop_assert!(next(Draft::new(&world.state), &BTreeSet::new()).is_none());
        }
    }
}
