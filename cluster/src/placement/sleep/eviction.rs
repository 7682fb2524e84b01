//! Makes room on full nodes by putting the least recently used functions to sleep.

use std::{cmp::Reverse, collections::BTreeMap, time::Duration};

use api::{
    Cpu, FunctionName, FunctionSpec, Memory, NodeId, functions::images::built_in, leader::sync::Phase,
};

use super::{IdleTracker, evict};
use crate::{
    PlacementAction,
    nodes::NodePhase,
    placement::{
        Replica,
        capacity::{self, Amounts},
        plan::Plan,
    },
    state::{State, action::Action},
    time::Moment,
};

/// How long a function must be idle before it is evicted for a waiting call. Nodes report their calls once a second.
const MIN_IDLE_FOR_CALL: Duration = Duration::from_secs(2);

/// How long a function must be idle before it is evicted to make room for another function's first replica, when no
/// call is waiting for that replica.
const MIN_IDLE_FOR_DEPLOYMENT: Duration = Duration::from_secs(10);

/// How long a pupil's function must be idle before it is evicted to restore a node's headroom.
const MIN_IDLE_FOR_HEADROOM: Duration = Duration::from_secs(30);

/// The capacity to keep free during a lesson, so that sandboxes fit and a call need not wait for an eviction.
const HEADROOM: Amounts = Amounts {
    memory: Memory::from_mib(120),
    cpu: Cpu::from_millis(250),
};

/// Whether a replica of `spec` would fit on `node` after putting every eligible function to sleep.
pub(crate) fn can_make_room(state: &State, node: NodeId, spec: &FunctionSpec) -> bool {
    let stays = |replica: &Replica| {
        state
            .function(&replica.function)
            .is_some_and(|function| state.idle_limit(&function.spec).is_none())
    };
    capacity::request(spec).fits(free(state, node, stays))
}

/// Returns the free capacity of `node`, counting only the replicas for which `stays` is true.
pub(crate) fn free(state: &State, node: NodeId, stays: impl Fn(&Replica) -> bool) -> Amounts {
    let room = state.node(node).map(|node| capacity::for_replicas(&node.facts));
    let staying = state
        .replicas_on(node)
        .filter(|(_, replica)| !replica.is_draining() && stays(replica));
    staying.fold(room.unwrap_or_default(), |free, (_, replica)| {
        free.minus(capacity::request_of(replica))
    })
}

impl IdleTracker {
    /// Returns the evictions that make room for the first replica of each function that `plan` could not place, and
    /// that restore each node's headroom. Call [`Self::decide`] with the latest call counts first.
    pub fn make_room(
        &self,
        state: &State,
        plan: &Plan,
        waiting: &BTreeMap<FunctionName, Moment>,
        now: Moment,
    ) -> Vec<Action> {
        if self.0.is_empty() || plan.refusals.is_empty() && state.lessons().is_empty() {
            return Vec::new();
        }
        let mut eviction = Eviction::new(self, state, plan, waiting, now);
        let mut refused: Vec<_> = plan.refusals.iter().collect();
        let is_called = refused.iter().any(|(name, _)| waiting.contains_key(name));
        // Functions with waiting calls go first, because starting other functions would slow them down.
        refused.retain(|(name, _)| waiting.contains_key(name) == is_called);
        refused.sort_by_key(|(name, _)| waiting.get(name));
        for (name, reasons) in refused {
            let is_placed = state.replicas_of(name).any(|(_, replica)| {
                !replica.is_draining()
                    && state
                        .node(replica.node)
                        .is_some_and(|node| node.phase == NodePhase::Up)
            });
            if let Some(function) = state.function(name).filter(|_| !is_placed) {
                let nodes = reasons.iter().filter(|(_, reason)| reason.is_temporary());
                let min_idle = if is_called {
                    MIN_IDLE_FOR_CALL
                } else {
                    MIN_IDLE_FOR_DEPLOYMENT
                };
                eviction.reserve(
                    capacity::request(&function.spec),
                    nodes.map(|(node, _)| *node),
                    |_, idle| idle >= min_idle,
                );
            }
        }
        for node in state.nodes().keys() {
            eviction.reserve(HEADROOM, [*node].into_iter(), |name, idle| {
                idle >= MIN_IDLE_FOR_HEADROOM && state.is_in_lesson(name.namespace())
            });
        }
        eviction
            .chosen
            .into_iter()
            .map(|(name, idle)| evict(name, idle))
            .collect()
    }
}

/// Functions with their idle times.
type Victims<'a> = BTreeMap<&'a FunctionName, Duration>;

struct Eviction<'a> {
    state: &'a State,
    /// The capacity that will be free once the plan and the chosen evictions have taken effect.
    free: BTreeMap<NodeId, Amounts>,
    /// The replicas that may sleep, with their idle times, longest first.
    candidates: BTreeMap<NodeId, Vec<(Duration, &'a Replica)>>,
    chosen: Victims<'a>,
}

impl<'a> Eviction<'a> {
    fn new(
        idle: &IdleTracker,
        state: &'a State,
        plan: &Plan,
        waiting: &BTreeMap<FunctionName, Moment>,
        now: Moment,
    ) -> Self {
        let is_wanted = |replica: &Replica| {
            state
                .function(&replica.function)
                .is_some_and(|function| state.wanted(function) > 0)
        };
        let nodes = state.nodes().keys();
        let mut free: BTreeMap<_, _> = nodes.map(|node| (*node, free(state, *node, is_wanted))).collect();
        for action in &plan.actions {
            if let Action::Placement(PlacementAction::Assign { place, .. }) = action {
                for new in place {
                    let free = free.entry(new.node).or_default();
                    *free = free.minus(Amounts {
                        memory: new.memory,
                        cpu: new.cpu,
                    });
                }
            }
        }
        let mut candidates: BTreeMap<NodeId, Vec<(Duration, &Replica)>> = BTreeMap::new();
        // A starting replica of a built-in image can be cancelled at no cost if no call is waiting for it. The newest
        // such replicas are probably still queued on their node.
        let starts_uncalled = |name: &FunctionName| {
            !waiting.contains_key(name)
                && state
                    .function(name)
                    .is_some_and(|function| built_in(&function.spec.image).is_some())
                && state
                    .replicas_of(name)
                    .all(|(_, replica)| replica.phase == Phase::Starting || replica.is_draining())
        };
        for replica in state.replicas().values().rev() {
            if let Some(record) = idle.0.get(&replica.function)
                && !replica.is_draining()
                && !replica.is_guest()
                && is_wanted(replica)
            {
                let idle = if starts_uncalled(&replica.function) {
                    MIN_IDLE_FOR_CALL
                } else {
                    now.since(record.since)
                };
                candidates.entry(replica.node).or_default().push((idle, replica));
            }
        }
        for replicas in candidates.values_mut() {
            replicas.sort_by_key(|(idle, _)| Reverse(*idle));
        }
        Self {
            state,
            free,
            candidates,
            chosen: Victims::new(),
        }
    }

    /// Reserves `needed` on the node where the necessary evictions do the least harm. Evicts nothing if no node could
    /// free enough capacity.
    fn reserve(
        &mut self,
        needed: Amounts,
        nodes: impl Iterator<Item = NodeId>,
        may_evict: impl Fn(&FunctionName, Duration) -> bool,
    ) {
        let options = nodes.filter_map(|node| Some((node, self.victims(node, needed, &may_evict)?)));
        let best =
            options.max_by_key(|(_, victims)| victims.values().min().copied().unwrap_or(Duration::MAX));
        let Some((node, victims)) = best else { return };
        for (_, replica) in victims.keys().flat_map(|name| self.state.replicas_of(name)) {
            if !replica.is_draining() {
                let free = self.free.entry(replica.node).or_default();
                *free = free.plus(capacity::request_of(replica));
            }
        }
        self.chosen.extend(victims);
        self.free
            .entry(node)
            .and_modify(|free| *free = free.minus(needed));
    }

    /// Returns the functions that must sleep for `needed` to fit on `node`.
    fn victims(
        &self,
        node: NodeId,
        needed: Amounts,
        may_evict: impl Fn(&FunctionName, Duration) -> bool,
    ) -> Option<Victims<'a>> {
        let (mut free, mut victims) = (*self.free.get(&node)?, Victims::new());
        let mut candidates = self.candidates.get(&node).into_iter().flatten();
        while !needed.fits(free) {
            let &(idle, replica) = candidates.next()?;
            if may_evict(&replica.function, idle) && !self.chosen.contains_key(&replica.function) {
                free = free.plus(capacity::request_of(replica));
                victims.insert(&replica.function, idle);
            }
        }
        Some(victims)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        placement::sleep::Calls,
        testing::{World, bramble, moment, name, pi, spec},
    };

    fn sized(function: &str, mib: u32) -> String {
        format!(r#"{function},"requests":{{"memory":"{mib}Mi"}}"#)
    }

    /// Creates a full node. Only `a` and `b` may sleep. `b` was last called at 0 s, and `a` at 1 s.
    fn full() -> (World, IdleTracker) {
        let world = bramble().current_node(1).lesson(&["zoe"]);
        let functions = ["a.zoe", "b.zoe", "awake"].into_iter();
        let world = functions
            .fold(world, |world, function| world.deployed(&sized(function, 230)))
            .settled();
        let mut idle = IdleTracker::default();
        idle.decide(&world.state, &BTreeMap::new(), false, moment(0));
        let calls = [(
            name("a.zoe"),
            Calls {
                started: 1,
                in_flight: 0,
            },
        )];
        idle.decide(&world.state, &calls.into(), false, moment(1000));
        (world, idle)
    }

    fn evicted(world: &World, idle: &IdleTracker, called: Option<&str>, seconds: u64) -> String {
        let waiting = called
            .iter()
            .map(|function| (name(function), moment(0)))
            .collect();
        let actions = idle.make_room(&world.state, &world.plan(), &waiting, moment(seconds * 1000));
        let names = actions.iter().map(|action| match action {
            Action::Placement(PlacementAction::ScaleFunction {
                name, replicas: 0, ..
            }) => name.name(),
            other => panic!("{other}"),
        });
        names.collect()
    }

    #[test]
    fn a_waiting_call_evicts_only_the_least_recently_used_function() {
        let (world, idle) = full();
        let world = world.deployed(&sized("new", 230));
        assert_eq!(evicted(&world, &idle, Some("new"), 1), "");
        assert_eq!(evicted(&world, &idle, Some("new"), 5), "b");
        let world = world.scaled("b.zoe", 0);
        assert_eq!(evicted(&world, &idle, Some("new"), 5), "");
        assert_eq!(evicted(&world.planned(), &idle, Some("new"), 5), "");
    }

    #[test]
    fn eviction_requires_a_longer_idle_time_if_no_call_is_waiting() {
        let (world, idle) = full();
        let world = world.deployed(&sized("new", 400));
        assert_eq!(evicted(&world, &idle, None, 10), "");
        assert_eq!(evicted(&world, &idle, None, 11), "ab");
    }

    #[test]
    fn waiting_call_can_evict_a_function_that_is_still_starting() {
        let world = bramble().current_node(1).lesson(&["zoe"]);
        let functions = ["a.zoe", "b.zoe", "new"].into_iter();
        let world = functions.fold(world, |world, function| {
            world.deployed(&sized(function, 300)).planned()
        });
        let mut idle = IdleTracker::default();
        idle.decide(&world.state, &BTreeMap::new(), false, moment(0));
        assert_eq!(evicted(&world, &idle, None, 0), "");
        assert_eq!(evicted(&world, &idle, Some("new"), 0), "b");
    }

    #[test]
    fn nothing_is_evicted_if_the_function_still_would_not_fit() {
        let (world, idle) = full();
        assert!(can_make_room(&world.state, pi(1), &spec(&sized("new", 400))));
        assert!(!can_make_room(&world.state, pi(1), &spec(&sized("new", 600))));
        assert_eq!(
            evicted(&world.deployed(&sized("new", 600)), &idle, Some("new"), 20),
            ""
        );
    }

    #[test]
    fn a_pupils_function_wakes_as_soon_as_a_node_has_memory_again() {
        let world = bramble()
            .current_node(1)
            .lesson(&["zoe"])
            .short_of_memory(1)
            .available(1, 50);
        let world = world.deployed("a.zoe").planned();
        assert_eq!(world.spread("a.zoe"), []);
        assert_eq!(world.available(1, 300).planned().spread("a.zoe"), [(1, 1)]);
    }

    #[test]
    fn the_freed_memory_goes_to_the_call_that_has_waited_longest() {
        for [first, second] in [["x", "y"], ["y", "x"]] {
            let world = full().0.deployed(&sized("x", 230)).deployed(&sized("y", 230));
            let world = world.waiting(first).waiting(second).scaled("b.zoe", 0).settled();
            assert_eq!(
                (world.spread(first), world.spread(second)),
                (vec![(1, 1)], vec![])
            );
        }
    }

    #[test]
    fn idle_pupil_functions_are_evicted_to_keep_headroom() {
        let (world, idle) = full();
        assert_eq!(evicted(&world, &idle, None, 29), "");
        assert_eq!(evicted(&world, &idle, None, 40), "b");
    }

    #[test]
    fn freed_memory_goes_to_the_function_with_a_waiting_call() {
        let world = full()
            .0
            .deployed(&sized("early", 230))
            .deployed(&sized("late", 400));
        let world = world
            .waiting("late")
            .scaled("b.zoe", 0)
            .settled()
            .scaled("a.zoe", 0)
            .settled();
        assert_eq!(
            (world.spread("early"), world.spread("late")),
            (vec![], vec![(1, 1)])
        );
    }
}
