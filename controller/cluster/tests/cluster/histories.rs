//! Generates random histories of commands, node failures and delayed plans, and checks the invariants that must always
//! hold.
//!
//! `PROPTEST_CASES=10000 cargo test -p cluster --test cluster histories::` runs more cases.

mod events;
mod invariants;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use api::{
    Cpu, FunctionName, FunctionSpec, Memory, NodeFacts, NodeId, Quota, ReplicaId, Timestamp,
    encoding::versioned::{decode, encode},
    functions::{
        openfaas::FunctionDeployment,
        source::{Runtime, Source},
    },
    leader::sync::{Phase, Routes},
    nodes::power::PowerAction,
};
use cluster::{
    AccessAction, Action, Command, FunctionAction, LessonAction, NodeAction, Observed, Outcome,
    PlacementAction, Refusal, State,
    access::namespaces::Namespace,
    lessons::{Lesson, Pupil},
    nodes::NodePhase,
    placement::{
        PhaseChange,
        capacity::{self, Amounts},
    },
    plan,
    state::{command::Expect, outcome::Stale},
};
use proptest::prelude::*;

use self::events::{Event, events};

fn node_id(node: u8) -> NodeId {
    NodeId::from_number(u128::from(node) + 1)
}

fn facts(node: u8, mib: u32) -> Box<NodeFacts> {
    Box::new(NodeFacts {
        name: format!("pi-3b-000{node}"),
        board: "Raspberry Pi 3 Model B".to_owned(),
        // Derive the address from the memory size, so that changing a node's memory often changes its address too.
        address: format!("10.0.{}.{node}:7443", mib % 2).parse().unwrap(),
        memory: Memory::from_mib(mib),
        cpu: Cpu::from_cores(1),
        platforms: vec!["linux/arm64".parse().unwrap()],
        ..fixtures::facts()
    })
}

/// Returns the namespace of a test function. Function 3 belongs to a pupil.
fn namespace(function: u8) -> &'static str {
    if function == 3 { "zoe" } else { "openfaas-fn" }
}

fn function_name(function: u8) -> FunctionName {
    FunctionName::new(&format!("f{function}"), namespace(function)).unwrap()
}

fn spec(function: u8, mib: u32, min: Option<u32>) -> Arc<FunctionSpec> {
    let labels = min.map_or_else(String::new, |min| format!(r#""com.openfaas.scale.min":"{min}""#));
    let text = format!(
        r#"{{"service":"f{function}","image":"bramble/env","labels":{{{labels}}},"requests":{{"memory":"{mib}Mi","cpu":"100m"}}}}"#
    );
    let deployment: FunctionDeployment = serde_json::from_str(&text).unwrap();
    Arc::new(FunctionSpec::check(&deployment, namespace(function)).unwrap())
}

fn write(function: u8, mib: Option<u32>, text: u8) -> Action {
    let source = Arc::new(Source {
        runtime: Runtime::Python,
        files: BTreeMap::from([("handler.py".to_owned(), text.to_string())]),
    });
    let Some(mib) = mib else {
        return Action::Function(FunctionAction::ChangeSource {
            name: function_name(function),
            source,
            based_on: None,
        });
    };
    let mut spec = spec(function, mib, None);
    Runtime::Python
        .image()
        .clone_into(&mut Arc::make_mut(&mut spec).image);
    Action::Function(FunctionAction::DeploySource {
        spec,
        source,
        expect: Expect::Any,
    })
}

/// A plan and the state that it was based on. When the plan is applied, the test compares that state with the current
/// state, to check for staleness independently of `apply`.
struct Planned {
    action: Action,
    state: State,
}

impl Planned {
    /// Returns the nodes where the plan reserves memory that cached replicas hold, and that have gained a replica since.
    ///
    /// `apply` sees only the sum of both sorts, so another plan's reservation can pass for a cached replica that is
    /// missing. The next plan drains the excess. Plans overlap only after an election or a proposal that timed out.
    fn may_overcommit(&self, now: &State) -> BTreeSet<NodeId> {
        let Action::Placement(PlacementAction::Assign { relies_on, .. }) = &self.action else {
            return BTreeSet::new();
        };
        let nodes = relies_on.nodes.iter().filter(|(id, limits)| {
            let room = capacity::for_replicas(&self.state.node(**id).unwrap().facts);
            (limits.memory > room.memory || limits.cpu > room.cpu)
                && now
                    .replicas_on(**id)
                    .any(|(replica, _)| self.state.replica(replica).is_none())
        });
        nodes.map(|(id, _)| *id).collect()
    }

    /// Whether anything that the plan relied on has changed.
    fn is_outdated(&self, now: &State) -> bool {
        let Action::Placement(PlacementAction::Assign { relies_on, .. }) = &self.action else {
            return false;
        };
        let function = |state: &State, name: &FunctionName| {
            state
                .function(name)
                .map(|f| (f.wanted, f.version, Arc::clone(&f.spec)))
        };
        let node = |state: &State, id: NodeId| {
            state
                .node(id)
                .map(|n| (n.phase, n.cordoned, n.facts.memory, n.facts.cpu, n.joined))
        };
        relies_on
            .functions
            .keys()
            .any(|name| function(&self.state, name) != function(now, name))
            || relies_on
                .nodes
                .keys()
                .any(|id| node(&self.state, *id) != node(now, *id))
    }
}

#[derive(Default)]
struct History {
    state: State,
    log: Vec<Command>,
    /// Every version of the routes so far.
    routes: Vec<Routes>,
    pending: Vec<Planned>,
    seen: BTreeSet<ReplicaId>,
    /// The nodes that the action being applied [may overcommit](Planned::may_overcommit).
    overcommittable: BTreeSet<NodeId>,
}

/// The code of the only lesson.
const CODE: &str = "silver-otter";

impl History {
    /// Creates a bramble with a lesson that one pupil has joined.
    fn new() -> Self {
        let lesson = Lesson {
            title: "Class 4b".to_owned(),
            began: Timestamp::default(),
            by: "admin".to_owned(),
            quota: Quota::default(),
            ..Lesson::default()
        };
        let pupil = Pupil {
            lesson: CODE.to_owned(),
            name: "Zoë".to_owned(),
            colour: 0,
            ..Pupil::default()
        };
        let mut history = Self::default();
        history.does(LessonAction::StartLesson {
            code: CODE.to_owned(),
            lesson,
        });
        history.does(LessonAction::JoinLesson {
            code: CODE.to_owned(),
            namespace: "zoe".to_owned(),
            pupil,
            session: None,
            client: None,
        });
        history
    }

    fn run(&mut self, event: Event) {
        match event {
            Event::Admit { node, mib } => self.does(NodeAction::AdmitNode {
                id: node_id(node),
                facts: facts(node, mib),
                controller: node == 0,
                awaited: node % 2 == 1,
            }),
            Event::Shrink { node, mib } => self.does(NodeAction::UpdateFacts {
                id: node_id(node),
                facts: facts(node, mib),
            }),
            Event::Mark { node, up } => self.does(NodeAction::MarkNode {
                id: node_id(node),
                phase: if up { NodePhase::Up } else { NodePhase::Down },
            }),
            Event::Cordon { node, cordoned } => self.does(NodeAction::Cordon {
                id: node_id(node),
                cordoned,
            }),
            Event::Empty { node, off: false } => self.does(NodeAction::DrainNode { id: node_id(node) }),
            Event::Empty { node, off: true } => self.does(NodeAction::Power {
                action: PowerAction::Shutdown,
                nodes: BTreeMap::from([(node_id(node), 1)]),
            }),
            Event::Remove { node } => self.does(NodeAction::RemoveNode { id: node_id(node) }),
            Event::Put { function, mib, min } => self.does(FunctionAction::PutFunction {
                spec: spec(function, mib, min),
                expect: Expect::Any,
            }),
            Event::Write { function, mib, text } => self.does(write(function, mib, text)),
            Event::Scale { function, replicas } => {
                self.does(PlacementAction::scale(function_name(function), replicas, ""))
            }
            Event::RemoveFunction { function } => self.does(FunctionAction::RemoveFunction {
                name: function_name(function),
            }),
            Event::Limit {
                function,
                replicas,
                mib,
                egress,
                at_once,
            } => {
                let (name, expect) = (namespace(function).to_owned(), Expect::Present);
                let namespace = Namespace {
                    quota: Quota {
                        replicas,
                        memory: mib.map(Memory::from_mib),
                        ..Quota::default()
                    },
                    egress: egress.parse().unwrap(),
                    ..Namespace::default()
                };
                self.does(if at_once {
                    Action::Access(AccessAction::PutNamespace {
                        name,
                        namespace,
                        expect,
                    })
                } else {
                    Action::Access(AccessAction::ChangeNamespace { name, namespace })
                });
            }
            Event::Pause { paused } => self.does(LessonAction::PauseLesson {
                code: CODE.to_owned(),
                paused,
            }),
            Event::Plan { waiting } => {
                let mut assumed = self.state.clone();
                for action in self.plan(waiting) {
                    let state = assumed.clone();
                    // The rest of the plan assumes that a function with waiting calls has been woken.
                    if matches!(action, Action::Placement(PlacementAction::ScaleFunction { .. })) {
                        assumed.apply(Command::by_bramble(Timestamp::default(), action.clone()));
                    }
                    self.pending.push(Planned { action, state });
                }
            }
            Event::Arrive { which } => {
                if !self.pending.is_empty() {
                    let planned = self.pending.remove(usize::from(which) % self.pending.len());
                    self.apply_plan(planned);
                }
            }
            Event::Report { node, phases, gone } => self.report(node_id(node), &phases, gone),
        }
    }

    fn plan(&self, waiting: Option<u8>) -> Vec<Action> {
        let observed = Observed {
            leader: node_id(0),
            waiting: waiting
                .map(|function| (function_name(function), cluster::Moment::default()))
                .into_iter()
                .collect(),
            ..Observed::default()
        };
        plan(&self.state, &observed).actions
    }

    fn apply_plan(&mut self, planned: Planned) {
        let outdated = planned.is_outdated(&self.state);
        let before = self.state.clone();
        self.overcommittable = planned.may_overcommit(&self.state);
        let outcome = self.apply(planned.action.clone());
        self.overcommittable.clear();
        match outcome {
            Outcome::Applied(_) => assert!(!outdated, "a stale plan was applied: {}", planned.action),
            Outcome::Refused(Refusal::Stale(Stale::Node(id))) => {
                // A node that went down and came back looks the same, but has a new epoch, which makes the plan stale.
                let epoch = |state: &State| state.node(id).map(|node| node.epoch);
                assert_ne!(epoch(&planned.state), epoch(&before), "refused without reason");
            }
            Outcome::Refused(Refusal::Stale(Stale::Room(id))) => {
                let requested = |state: &State| capacity::requested(state).get(&id).copied();
                assert_ne!(
                    requested(&planned.state),
                    requested(&before),
                    "refused without reason"
                );
            }
            Outcome::Refused(_) => assert!(
                outdated || !matches!(planned.action, Action::Placement(PlacementAction::Assign { .. }))
            ),
        }
    }

    fn report(&mut self, node: NodeId, phases: &[u8], gone: bool) {
        let replicas: Vec<_> = self
            .state
            .replicas_on(node)
            .map(|(id, r)| (id, r.is_draining()))
            .collect();
        let running = replicas.iter().filter(|(_, draining)| !draining);
        let changes = running.zip(phases).map(|((id, _), phase)| {
            let phase = match phase % 4 {
                0 => Phase::Failing,
                1 => Phase::Starting,
                _ => Phase::Ready,
            };
            let change = PhaseChange::new(phase, "", 0);
            (*id, change)
        });
        let draining = replicas.iter().filter(|(_, draining)| *draining && gone);
        let action = PlacementAction::ReplicaPhases {
            node,
            changes: changes.collect(),
            gone: draining.map(|(id, _)| *id).collect(),
        };
        self.does(action);
    }

    fn does(&mut self, action: impl Into<Action>) {
        self.apply(action.into());
    }

    /// Applies an action, and checks all invariants of a single step.
    fn apply(&mut self, action: Action) -> Outcome {
        let before = self.state.clone();
        let command = Command::by_bramble(Timestamp::from_millis(self.log.len() as u64 * 1000), action);
        self.log.push(command.clone());
        let outcome = self.state.apply(command.clone());
        match &outcome {
            Outcome::Refused(_) => assert_eq!(self.state, before, "a refused command changes nothing"),
            Outcome::Applied(revision) => {
                assert_eq!(revision.0, before.revision().0 + 1);
                assert_eq!(*revision, self.state.revision());
            }
        }
        if let Action::Placement(PlacementAction::Assign { place, .. }) = &command.action {
            self.check_room(place.iter().map(|placement| placement.node).collect(), &outcome);
        }
        self.check_versions(&before);
        self.check_quotas(&before);
        self.check_ids(&before);
        self.check_route_changes();
        self.check_indexes(&before);
        outcome
    }

    /// Plans until there is nothing to do.
    fn converge(&mut self) {
        for _ in 0..100 {
            let actions = self.plan(None);
            if actions.is_empty() {
                return;
            }
            for action in actions {
                let outcome = self.apply(action.clone());
                assert!(matches!(outcome, Outcome::Applied(_)), "{action}: {outcome}");
            }
        }
        panic!("planning does not terminate: {:?}", self.plan(None));
    }

    /// Alternates between running the planner and letting the online nodes carry out the plan, until nothing changes.
    fn settle(&mut self) {
        for _ in 0..100 {
            self.converge();
            let before = self.state.revision();
            for node in self.state.nodes().keys().copied().collect::<Vec<_>>() {
                let up = self.state.node(node).unwrap().phase == NodePhase::Up;
                let busy = |replica: &cluster::placement::Replica| replica.phase != Phase::Ready;
                if up && self.state.replicas_on(node).any(|(_, replica)| busy(replica)) {
                    self.report(node, &[2; 200], true);
                }
            }
            if before == self.state.revision() {
                return;
            }
        }
        panic!("the bramble does not settle");
    }
}

#[test]
fn the_next_plan_drains_the_excess_of_overlapping_plans() {
    let mut history = History::new();
    history.run(Event::Admit { node: 0, mib: 595 });
    history.converge();
    for (function, mib) in [(0, 300), (1, 200), (3, 250)] {
        history.run(Event::Put {
            function,
            mib,
            min: None,
        });
    }
    // The first plan reserves 200 MiB. The second caches 250 MiB, which never arrives, and reserves 300 MiB.
    history.run(Event::Plan { waiting: Some(1) });
    history.pending.truncate(1);
    history.run(Event::Plan { waiting: Some(3) });
    history.run(Event::Arrive { which: 0 });
    history.run(Event::Arrive { which: 1 });
    let staying = |history: &History| -> Memory {
        let replicas = history.state.replicas().values();
        replicas
            .filter(|replica| !replica.is_draining())
            .map(|replica| replica.memory)
            .sum()
    };
    assert_eq!(staying(&history), Memory::from_mib(500));
    history
        .plan(None)
        .into_iter()
        .for_each(|action| history.does(action));
    assert_eq!(staying(&history), Memory::from_mib(200));
}

/// Returns a Pi with 663 MiB for replicas, and these functions: `f0` has five reserved replicas and an update to 290 MiB
/// that no plan has begun, and the pupil's `f3` has two cached replicas of 11 MiB.
fn before_an_update_that_cannot_finish() -> History {
    let put = |function, mib| Event::Put {
        function,
        mib,
        min: None,
    };
    let mut history = History::new();
    history.run(Event::Admit { node: 0, mib: 863 });
    let capacity = capacity::for_replicas(&history.state.node(node_id(0)).unwrap().facts);
    assert_eq!(capacity.memory, Memory::from_mib(663));
    for (function, mib, replicas) in [(0, 21, 5), (3, 11, 2)] {
        history.run(put(function, mib));
        history.run(Event::Scale { function, replicas });
    }
    history.settle();
    history.run(put(0, 290));
    history
}

/// Returns the memory of each replica of `function` that is not draining, in MiB.
fn sizes(history: &History, function: u8) -> Vec<u64> {
    let name = function_name(function);
    let function = history.state.function(&name).unwrap();
    let replicas = history.state.replicas_of(&name).map(|(_, replica)| replica);
    replicas
        .filter(|replica| !replica.is_draining())
        .map(|replica| {
            function
                .spec_of(replica.version)
                .unwrap()
                .memory_request()
                .bytes()
                >> 20
        })
        .collect()
}

#[test]
fn old_replicas_of_a_stalled_update_count_against_the_cache() {
    let mut history = before_an_update_that_cannot_finish();
    history.settle();
    history.check_settled();
    assert_eq!(sizes(&history, 0), [21, 21, 21, 290, 290]);
    assert_eq!(sizes(&history, 3), [11], "the cache has only 20 MiB");
}

#[test]
fn old_replicas_count_against_the_cache_while_the_new_version_is_not_ready() {
    // With the smaller size, the old and new replicas overlap beyond the capacity.
    for mib in [863, 862] {
        let mut history = before_an_update_that_cannot_finish();
        history.run(Event::Put {
            function: 0,
            mib: 558,
            min: None,
        });
        history.converge();
        history.run(Event::Shrink { node: 0, mib });
        history.converge();
        assert_eq!(sizes(&history, 0), [21, 21, 21, 21, 21, 558]);
        assert_eq!(
            sizes(&history, 3),
            [11],
            "four old replicas and the new one leave room for one"
        );

        // The new replica fails, so the fifth old one stays too.
        history.report(node_id(0), &[2, 2, 2, 2, 2, 2, 0], true);
        history.converge();
        assert_eq!(sizes(&history, 0), [21, 21, 21, 21, 21, 558]);
        assert!(sizes(&history, 3).is_empty());
    }
}

proptest! {
    #[test]
    fn every_history_preserves_the_invariants_and_settles(
        events in proptest::collection::vec(events(), 1..80)
    ) {
        let mut history = History::new();
        for event in events {
            history.run(event);
        }
        history.settle();
        history.check_settled();
        prop_assert!(history.plan(None).is_empty());
    }

    #[test]
    fn replaying_the_log_gives_the_same_state_even_from_a_snapshot(
        events in proptest::collection::vec(events(), 1..60), cut in any::<prop::sample::Index>()
    ) {
        let mut history = History::new();
        for event in events {
            history.run(event);
        }
        let mut replayed = State::default();
        let cut = cut.index(history.log.len() + 1);
        for (index, command) in history.log.iter().enumerate() {
            if index == cut {
                replayed = decode(&encode(&replayed)).unwrap();
            }
            replayed.apply(decode(&encode(command)).unwrap());
        }
        prop_assert_eq!(encode(&replayed), encode(&history.state));
        prop_assert_eq!(replayed, history.state);
    }

    #[test]
    fn memory_and_cpu_arithmetic_never_wraps_around(a in any::<(u64, u32)>(), b in any::<(u64, u32)>()) {
        let amounts = |(memory, cpu)| Amounts { memory: Memory::from_bytes(memory), cpu: Cpu::from_millis(cpu) };
        let (a, b) = (amounts(a), amounts(b));
        prop_assert!(a.fits(a.plus(b)) && a.minus(b).fits(a));
    }
}
