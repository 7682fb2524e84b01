//! Random histories of commands, node failures, late and stale plans, and the invariants that must hold in all of
//! them.
//!
//! `PROPTEST_CASES=10000 cargo test -p cluster --test cluster histories::` runs more cases.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use api::{
    Cpu, FunctionName, FunctionSpec, Memory, NodeFacts, NodeId, Quota, ReplicaId, Timestamp,
    openfaas::FunctionDeployment,
    power::PowerAction,
    source::{Runtime, Source},
    sync::Phase,
    versioned::{decode, encode},
};
use cluster::{
    AccessAction, Action, Command, FunctionAction, LessonAction, NodeAction, Observed, Outcome,
    PlacementAction, Refusal, State,
    access::namespaces::Namespace,
    leader::sync::desired,
    lessons::{Lesson, Pupil},
    nodes::NodePhase,
    placement::{
        PhaseChange,
        capacity::{self, Amounts},
        routes::routes,
    },
    plan,
    state::{command::Expect, outcome::Stale},
};
use proptest::prelude::*;

/// One event. Numbers are taken modulo the number of existing items.
#[derive(Clone, Debug)]
enum Event {
    Admit {
        node: u8,
        mib: u32,
    },
    Shrink {
        node: u8,
        mib: u32,
    },
    Mark {
        node: u8,
        up: bool,
    },
    Cordon {
        node: u8,
        cordoned: bool,
    },
    /// Drains a node or shuts it down.
    Empty {
        node: u8,
        off: bool,
    },
    Remove {
        node: u8,
    },
    Put {
        function: u8,
        mib: u32,
        min: Option<u32>,
    },
    /// Deploys a function with source code, or changes only its code.
    Write {
        function: u8,
        mib: Option<u32>,
        text: u8,
    },
    Scale {
        function: u8,
        replicas: u32,
    },
    RemoveFunction {
        function: u8,
    },
    /// Changes the quota and egress of one of the two namespaces.
    Limit {
        function: u8,
        replicas: Option<u32>,
        mib: Option<u32>,
        egress: &'static str,
        /// Whether to apply it immediately, as earlier versions do.
        at_once: bool,
    },
    /// Pauses or resumes the lesson that the last function belongs to.
    Pause {
        paused: bool,
    },
    /// The leader plans; its proposals are pending.
    Plan {
        waiting: Option<u8>,
    },
    /// A pending proposal arrives, not always the oldest.
    Arrive {
        which: u8,
    },
    /// A node reports: some replicas change, some draining ones are gone.
    Report {
        node: u8,
        phases: Vec<u8>,
        gone: bool,
    },
}

fn events() -> impl Strategy<Value = Event> {
    let node = 0..5_u8;
    let function = 0..4_u8;
    prop_oneof![
        2 => (node.clone(), 200..1000_u32).prop_map(|(node, mib)| Event::Admit { node, mib }),
        1 => (node.clone(), 150..1000_u32).prop_map(|(node, mib)| Event::Shrink { node, mib }),
        3 => (node.clone(), any::<bool>()).prop_map(|(node, up)| Event::Mark { node, up }),
        1 => (node.clone(), any::<bool>()).prop_map(|(node, cordoned)| Event::Cordon { node, cordoned }),
        1 => (node.clone(), any::<bool>()).prop_map(|(node, off)| Event::Empty { node, off }),
        1 => node.clone().prop_map(|node| Event::Remove { node }),
        3 => (function.clone(), 1..300_u32, proptest::option::of(0..4_u32))
            .prop_map(|(function, mib, min)| Event::Put { function, mib, min }),
        4 => (function.clone(), proptest::option::of(60..62_u32), 0..3_u8)
            .prop_map(|(function, mib, text)| Event::Write { function, mib, text }),
        3 => (function.clone(), 0..9_u32).prop_map(|(function, replicas)| Event::Scale { function, replicas }),
        1 => function.clone().prop_map(|function| Event::RemoveFunction { function }),
        2 => (
            function.clone(),
            proptest::option::of(0..9_u32),
            proptest::option::of(0..900_u32),
            prop::sample::select(vec!["none", "lan", "internet,lan"]),
            any::<bool>(),
        )
            .prop_map(|(function, replicas, mib, egress, at_once)| {
                Event::Limit { function, replicas, mib, egress, at_once }
            }),
        1 => any::<bool>().prop_map(|paused| Event::Pause { paused }),
        8 => proptest::option::of(function).prop_map(|waiting| Event::Plan { waiting }),
        12 => any::<u8>().prop_map(|which| Event::Arrive { which }),
        8 => (node, proptest::collection::vec(any::<u8>(), 0..8), any::<bool>())
            .prop_map(|(node, phases, gone)| Event::Report { node, phases, gone }),
    ]
}

fn node_id(node: u8) -> NodeId {
    NodeId::from_number(u128::from(node) + 1)
}

fn facts(node: u8, mib: u32) -> Box<NodeFacts> {
    Box::new(NodeFacts {
        name: format!("pi-3b-000{node}"),
        board: "Raspberry Pi 3 Model B".to_owned(),
        // A node that changes has often moved to another address as well.
        address: format!("10.0.{}.{node}:7443", mib % 2).parse().unwrap(),
        memory: Memory::from_mib(mib),
        cpu: Cpu::from_cores(1),
        platforms: vec!["linux/arm64".parse().unwrap()],
        version: env!("CARGO_PKG_VERSION").to_owned(),
        ..fixtures::facts()
    })
}

/// The last function belongs to a pupil.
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

/// A plan and the state that it was based on. That is compared with the state when the plan arrives, independently of
/// the checks in `apply`.
struct Planned {
    action: Action,
    state: State,
}

impl Planned {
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
    under_way: Vec<Planned>,
    seen: BTreeSet<ReplicaId>,
}

/// The code of the only lesson.
const CODE: &str = "silver-otter";

impl History {
    /// A bramble with a lesson that one pupil has joined.
    fn new() -> Self {
        let lesson = Lesson {
            title: "Class 4b".to_owned(),
            began: Timestamp::default(),
            by: "admin".to_owned(),
            quota: Quota::default(),
            is_paused: false,
        };
        let pupil = Pupil {
            lesson: CODE.to_owned(),
            name: "Zoë".to_owned(),
            colour: 0,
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
                self.does(match at_once {
                    true => Action::Access(AccessAction::PutNamespace {
                        name,
                        namespace,
                        expect,
                    }),
                    false => Action::Access(AccessAction::ChangeNamespace { name, namespace }),
                });
            }
            Event::Pause { paused } => self.does(LessonAction::PauseLesson {
                code: CODE.to_owned(),
                paused,
            }),
            Event::Plan { waiting } => {
                for action in self.plan(waiting) {
                    let state = self.state.clone();
                    self.under_way.push(Planned { action, state });
                }
            }
            Event::Arrive { which } => {
                if !self.under_way.is_empty() {
                    let planned = self.under_way.remove(usize::from(which) % self.under_way.len());
                    self.arrives(planned);
                }
            }
            Event::Report { node, phases, gone } => self.report(node_id(node), &phases, gone),
        }
    }

    fn plan(&self, waiting: Option<u8>) -> Vec<Action> {
        let observed = Observed {
            leader: node_id(0),
            waiting: waiting
                .map(|function| (function_name(function), 1))
                .into_iter()
                .collect(),
            ..Observed::default()
        };
        plan(&self.state, &observed).actions
    }

    fn arrives(&mut self, planned: Planned) {
        let outdated = planned.is_outdated(&self.state);
        let was = self.state.clone();
        let outcome = self.apply(planned.action.clone());
        match outcome {
            Outcome::Applied(_) => assert!(!outdated, "a stale plan was applied: {}", planned.action),
            Outcome::Refused(Refusal::Stale(Stale::Node(id))) => {
                // To a plan, a node that went down and came back is a different one, though it looks the same.
                let epoch = |state: &State| state.node(id).map(|node| node.epoch);
                assert_ne!(epoch(&planned.state), epoch(&was), "refused without reason");
            }
            Outcome::Refused(Refusal::Stale(Stale::Room(id))) => {
                let asked = |state: &State| capacity::requested(state).get(&id).copied();
                assert_ne!(asked(&planned.state), asked(&was), "refused without reason");
            }
            Outcome::Refused(_) => assert!(
                outdated || !matches!(planned.action, Action::Placement(PlacementAction::Assign { .. }))
            ),
        }
    }

    fn report(&mut self, node: NodeId, phases: &[u8], gone: bool) {
        let its: Vec<_> = self
            .state
            .replicas_on(node)
            .map(|(id, r)| (id, r.is_draining()))
            .collect();
        let running = its.iter().filter(|(_, draining)| !draining);
        let changes = running.zip(phases).map(|((id, _), phase)| {
            let phase = match phase % 4 {
                0 => Phase::Failing,
                1 => Phase::Starting,
                _ => Phase::Ready,
            };
            let change = PhaseChange::new(phase, "", 0);
            (*id, change)
        });
        let draining = its.iter().filter(|(_, draining)| *draining && gone);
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
        outcome
    }

    fn check_room(&self, nodes: BTreeSet<NodeId>, outcome: &Outcome) {
        if matches!(outcome, Outcome::Refused(_)) {
            return;
        }
        for id in nodes {
            let node = self
                .state
                .node(id)
                .expect("replicas are placed only on existing nodes");
            assert!(
                node.phase == NodePhase::Up && !node.cordoned && !node.is_emptied(),
                "placed on a node that accepts no replicas"
            );
            self.check_capacity(id);
        }
    }

    fn check_capacity(&self, id: NodeId) {
        let room = capacity::for_replicas(&self.state.node(id).unwrap().facts);
        let asked = capacity::requested(&self.state)
            .get(&id)
            .copied()
            .unwrap_or_default();
        assert!(
            asked.fits(room),
            "{id} has {room:?}, but its replicas request {asked:?}"
        );
    }

    /// Checks that a node's generation grows exactly when its desired set changes, and the route revision at least
    /// when the routes change.
    fn check_versions(&self, before: &State) {
        for id in self.state.nodes().keys() {
            let (was, is) = (before.generation(*id), self.state.generation(*id));
            if was.is_some() && desired(before, *id) == desired(&self.state, *id) {
                assert_eq!(was, is, "the same set has the same generation");
            } else {
                assert!(is > was, "a changed set has a later generation");
            }
        }
        let (mut was, is) = (routes(before), routes(&self.state));
        assert!(was.revision <= is.revision);
        if was.revision != is.revision {
            was.revision = is.revision;
        } else {
            assert_eq!(was, is, "changed routes have a later revision");
        }
    }

    /// Checks that functions exceed their quota only if it was lowered, and then use no more than before.
    fn check_quotas(&self, before: &State) {
        for (name, namespace) in self.state.namespaces() {
            let (quota, was, is) = (namespace.quota, before.used(&name), self.state.used(&name));
            assert!(
                quota.replicas.is_none() || is.replicas <= quota.replicas.max(was.replicas),
                "{name} has the quota {quota:?}, but went from {was:?} to {is:?}"
            );
            assert!(
                quota.memory.is_none() || is.memory <= quota.memory.max(was.memory),
                "{name} has the quota {quota:?}, but went from {was:?} to {is:?}"
            );
        }
    }

    fn check_ids(&mut self, before: &State) {
        for id in self.state.replicas().keys() {
            if before.replica(*id).is_none() {
                assert!(self.seen.insert(*id), "{id} was used before");
            }
        }
        for (id, replica) in self.state.replicas() {
            let known = self
                .state
                .function(&replica.function)
                .and_then(|f| f.spec_of(replica.version));
            assert!(
                known.is_some() || replica.is_draining(),
                "{id} is desired but has no spec"
            );
        }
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

    /// Plans, and lets every node that is up follow its orders, until nothing changes.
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

    /// Every function runs as wanted, or every node gives a reason why not.
    fn check_settled(&self) {
        let ids: Vec<NodeId> = self.state.nodes().keys().copied().collect();
        for id in ids
            .iter()
            .filter(|id| self.state.node(**id).unwrap().phase == NodePhase::Up)
        {
            self.check_capacity(*id);
        }
        let observed = Observed {
            leader: node_id(0),
            ..Observed::default()
        };
        let refusals = plan(&self.state, &observed).refusals;
        for (name, function) in self.state.functions() {
            let serving = self
                .state
                .replicas_of(name)
                .filter(|(_, replica)| self.state.is_serving(replica));
            let versions: Vec<u64> = serving.map(|(_, replica)| replica.version).collect();
            let current = versions
                .iter()
                .filter(|version| **version == function.version)
                .count();
            let wanted = self.state.wanted(function) as usize;
            if current != wanted || versions.len() != current {
                let reasons = refusals.get(name).map_or(0, BTreeMap::len);
                assert_eq!(
                    reasons,
                    ids.len(),
                    "{name}: {versions:?} of {wanted} and no reason"
                );
                assert!(versions.len() <= wanted);
            }
        }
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
        let mut again = State::default();
        let cut = cut.index(history.log.len() + 1);
        for (at, command) in history.log.iter().enumerate() {
            if at == cut {
                again = decode(&encode(&again)).unwrap();
            }
            again.apply(decode(&encode(command)).unwrap());
        }
        prop_assert_eq!(encode(&again), encode(&history.state));
        prop_assert_eq!(again, history.state);
    }

    #[test]
    fn amounts_never_wrap(a in any::<(u64, u32)>(), b in any::<(u64, u32)>()) {
        let amounts = |(memory, cpu)| Amounts { memory: Memory::from_bytes(memory), cpu: Cpu::from_millis(cpu) };
        let (a, b) = (amounts(a), amounts(b));
        prop_assert!(a.fits(a.plus(b)) && a.minus(b).fits(a));
    }
}
