//! Builds small brambles for tests, so that a test shows only what matters to it.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use api::{
    FunctionName, FunctionSpec, Generation, Memory, NodeFacts, NodeId, ReplicaId, Timestamp,
    functions::{
        images::{HeldImage, ImageFacts, ImageSource, ImageVariant},
        openfaas::FunctionDeployment,
    },
    leader::sync::{FunctionCounters, Phase, ReplicaReport, SyncRequest},
    nodes::power::PowerAction,
};

use crate::{
    AccessAction, Action, Command, FunctionAction, LessonAction, NodeAction, Observed, Outcome,
    PlacementAction, Plan, State,
    access::{namespaces::Namespace, permissions::Role, users::User},
    lessons::{Lesson, Pupil},
    nodes::NodePhase,
    placement::{PhaseChange, Preconditions, occupancy::Occupancy, plan::plan},
    state::{command::Expect, outcome::Refusal},
    time::Moment,
};

pub(crate) fn pi(number: u128) -> NodeId {
    NodeId::from_number(number)
}

/// Parses a function name, such as `env` or `env.shop`.
pub(crate) fn name(name: &str) -> FunctionName {
    name.parse().unwrap()
}

pub(crate) fn moment(ms: u64) -> Moment {
    Moment::new(Duration::from_millis(ms))
}

/// Returns the facts of a Pi 3 B+ with `mib` of usable memory.
pub(crate) fn facts(number: u128, mib: u32) -> NodeFacts {
    NodeFacts {
        name: format!("pi-3b-plus-{}", pi(number).tail()),
        address: format!("10.0.0.{number}:7443").parse().unwrap(),
        memory: Memory::from_mib(mib),
        ..fixtures::facts()
    }
}

/// Parses `text` as a function spec. The format is `name` or `name.namespace`, optionally followed by a comma and
/// further JSON fields of a deployment.
pub(crate) fn spec(text: &str) -> Arc<FunctionSpec> {
    let (name, rest) = text.split_once(',').unwrap_or((text, ""));
    let (service, namespace) = name.split_once('.').unwrap_or((name, ""));
    let image = if rest.contains("\"image\"") {
        String::new()
    } else {
        format!(r#","image":"bramble/{service}:latest""#)
    };
    let rest = if rest.is_empty() {
        String::new()
    } else {
        format!(",{rest}")
    };
    let json = format!(r#"{{"service":"{service}"{image}{rest}}}"#);
    let deployment: FunctionDeployment = serde_json::from_str(&json).unwrap();
    Arc::new(FunctionSpec::check(&deployment, namespace).unwrap())
}

/// A builder for the state of a test bramble.
pub(crate) struct World {
    pub(crate) state: State,
    clock: u64,
    waiting: BTreeMap<FunctionName, Moment>,
    short_of_memory: BTreeSet<NodeId>,
    failed_cards: BTreeSet<NodeId>,
    occupancy: BTreeMap<NodeId, Occupancy>,
}

pub(crate) fn bramble() -> World {
    let world = World {
        state: State::default(),
        clock: 1_000,
        waiting: BTreeMap::new(),
        short_of_memory: BTreeSet::new(),
        failed_cards: BTreeSet::new(),
        occupancy: BTreeMap::new(),
    };
    world.does(NodeAction::Found {
        name: "bramble".to_owned(),
        may_rename: false,
    })
}

impl World {
    pub(crate) fn apply(&mut self, action: impl Into<Action>) -> Outcome {
        self.clock += 1_000;
        self.state
            .apply(Command::by_bramble(Timestamp::from_millis(self.clock), action))
    }

    pub(crate) fn set_clock(&mut self, time: Timestamp) {
        self.clock = time.millis();
    }

    pub(crate) fn wait_ms(&mut self, ms: u64) {
        self.clock += ms;
    }

    pub(crate) fn does(mut self, action: impl Into<Action>) -> Self {
        let outcome = self.apply(action);
        assert!(matches!(outcome, Outcome::Applied(_)), "{outcome}");
        self
    }

    pub(crate) fn node_with(self, number: u128, mib: u32, change: impl FnOnce(&mut NodeFacts)) -> Self {
        let mut facts = facts(number, mib);
        change(&mut facts);
        self.does(NodeAction::AdmitNode {
            id: pi(number),
            facts: Box::new(facts),
            controller: number == 1,
            awaited: false,
        })
    }

    /// Adds a Pi with 1 GB of memory.
    pub(crate) fn pi(self, number: u128) -> Self {
        self.node_with(number, 924, |_| ())
    }

    /// Creates or changes a namespace.
    pub(crate) fn namespace(self, name: &str, namespace: Namespace) -> Self {
        self.does(AccessAction::PutNamespace {
            name: name.to_owned(),
            namespace,
            expect: Expect::Any,
        })
    }

    /// Adds a user whose password hash is `hash`; a deployer may be limited to a namespace.
    pub(crate) fn user(self, name: &str, role: Role, namespace: Option<&str>) -> Self {
        let user = User {
            password_hash: "hash".to_owned(),
            role,
            namespaces: namespace.map(|namespace| BTreeSet::from([namespace.to_owned()])),
        };
        self.does(AccessAction::SaveUser {
            name: name.to_owned(),
            user,
            expect: Expect::Any,
        })
    }

    /// Adds a node with `mib` MiB of memory for replicas, on top of what the system reserves.
    pub(crate) fn node(self, number: u128, mib: u32) -> Self {
        let reserve = if mib + 150 <= 640 { 150 } else { 200 };
        self.node_with(number, mib + reserve, |_| ())
    }

    /// Adds Pis 1 to `count`, each with 1 GB.
    pub(crate) fn nodes(self, count: u128) -> Self {
        (1..=count).fold(self, |world, number| world.node(number, 724))
    }

    /// Starts the lesson `class` without quotas, and lets these pupils join it.
    pub(crate) fn lesson(self, pupils: &[&str]) -> Self {
        let code = || "class".to_owned();
        let lesson = Lesson {
            title: code(),
            began: Timestamp::default(),
            by: "admin".to_owned(),
            quota: api::Quota::default(),
            ..Lesson::default()
        };
        let world = self.does(LessonAction::StartLesson { code: code(), lesson });
        pupils.iter().fold(world, |world, &name| {
            world.does(LessonAction::JoinLesson {
                code: code(),
                namespace: name.to_owned(),
                pupil: Pupil {
                    lesson: code(),
                    name: name.to_owned(),
                    colour: 0,
                    ..Pupil::default()
                },
                session: None,
                client: None,
            })
        })
    }

    pub(crate) fn down(self, number: u128) -> Self {
        self.marked(number, NodePhase::Down)
    }

    pub(crate) fn up(self, number: u128) -> Self {
        self.marked(number, NodePhase::Up)
    }

    fn marked(self, number: u128, phase: NodePhase) -> Self {
        self.does(NodeAction::MarkNode {
            id: pi(number),
            phase,
        })
    }

    pub(crate) fn cordoned(self, number: u128) -> Self {
        self.does(NodeAction::Cordon {
            id: pi(number),
            cordoned: true,
        })
    }

    pub(crate) fn drained(self, number: u128) -> Self {
        self.does(NodeAction::DrainNode { id: pi(number) })
    }

    /// Orders these Pis to shut down, using the incarnation number that [`report`] sends.
    pub(crate) fn ordered_off(self, numbers: &[u128]) -> Self {
        self.does(NodeAction::Power {
            action: PowerAction::Shutdown,
            nodes: numbers.iter().map(|number| (pi(*number), 1)).collect(),
        })
    }

    /// Allows functions to use the comma-separated `devices` of Pi `number`.
    pub(crate) fn allowed(self, number: u128, devices: &str) -> Self {
        self.does(NodeAction::AllowDevices {
            id: pi(number),
            devices: devices.parse().unwrap(),
        })
    }

    pub(crate) fn deployed(self, text: &str) -> Self {
        self.does(FunctionAction::PutFunction {
            spec: spec(text),
            expect: Expect::Any,
        })
    }

    pub(crate) fn image_found(self, function: &str, platforms: &[&str]) -> Self {
        self.image_found_with(function, platforms, |_| ())
    }

    /// Marks the image of `function` as found for `platforms`. The image's digest is `sha256:` followed by the
    /// function's name.
    pub(crate) fn image_found_with(
        self,
        function: &str,
        platforms: &[&str],
        change: impl Fn(&mut ImageVariant),
    ) -> Self {
        let variant = |platform: &&str| {
            let mut variant = ImageVariant {
                ids: [format!("sha256:{function}-{platform}")].into(),
                ..ImageVariant::default()
            };
            change(&mut variant);
            (platform.parse().unwrap(), variant)
        };
        let facts = ImageFacts {
            digest: format!("sha256:{function}"),
            source: ImageSource::Registry,
            variants: platforms.iter().map(variant).collect(),
            resolved_at: Timestamp::from_millis(self.clock),
            problem: None,
        };
        self.image_pinned(function, facts)
    }

    pub(crate) fn image_missing(self, function: &str, problem: &str) -> Self {
        let at = Timestamp::from_millis(self.clock);
        self.image_pinned(function, ImageFacts::not_found(problem.to_owned(), at))
    }

    pub(crate) fn image_pinned(self, function: &str, facts: ImageFacts) -> Self {
        let version = self.state.function(&name(function)).unwrap().version;
        self.does(FunctionAction::PinImage {
            function: name(function),
            version,
            facts: Arc::new(facts),
        })
    }

    pub(crate) fn scaled(self, function: &str, replicas: u32) -> Self {
        self.does(PlacementAction::scale(name(function), replicas, ""))
    }

    /// Adds a call that waits for `function`, behind all earlier calls.
    pub(crate) fn waiting(mut self, function: &str) -> Self {
        let since = moment(self.waiting.len() as u64);
        self.waiting.insert(name(function), since);
        self
    }

    /// Marks Pi `number` as short of memory, so that it takes no new replicas.
    pub(crate) fn short_of_memory(mut self, number: u128) -> Self {
        self.short_of_memory.insert(pi(number));
        self
    }

    /// Marks the card of Pi `number` as no longer writable.
    pub(crate) fn card_failed(mut self, number: u128) -> Self {
        self.failed_cards.insert(pi(number));
        self
    }

    /// Sets the available memory of Pi `number` to `mib`.
    pub(crate) fn available(mut self, number: u128, mib: u32) -> Self {
        self.occupancy.entry(pi(number)).or_default().available = Memory::from_mib(mib);
        self
    }

    pub(crate) fn plan(&self) -> Plan {
        let observed = Observed {
            leader: pi(1),
            waiting: self.waiting.clone(),
            short_of_memory: self.short_of_memory.clone(),
            failed_cards: self.failed_cards.clone(),
            occupancy: self.occupancy.clone(),
            ..Observed::default()
        };
        plan(&self.state, &observed)
    }

    /// Runs the planner and applies its actions until there is nothing left to do. Nodes send no reports in between.
    pub(crate) fn planned(mut self) -> Self {
        for _ in 0..50 {
            let actions = self.plan().actions;
            if actions.is_empty() {
                return self;
            }
            for action in actions {
                let outcome = self.apply(action.clone());
                assert!(matches!(outcome, Outcome::Applied(_)), "{action}: {outcome}");
            }
        }
        panic!("planning does not terminate: {:?}", self.plan().actions);
    }

    /// Runs the planner once, and applies only the actions for `function`.
    pub(crate) fn planned_only(mut self, function: &str) -> Self {
        for action in self.plan().actions {
            let is_for_function =
                |relies_on: &Preconditions| relies_on.functions.contains_key(&name(function));
            if matches!(&action, Action::Placement(PlacementAction::Assign { relies_on, .. }) if is_for_function(relies_on))
            {
                self = self.does(action);
            }
        }
        self
    }

    /// Applies one report from each node that is up. Starting replicas enter `phase`, and draining ones are removed.
    pub(crate) fn reported(mut self, phase: Phase) -> Self {
        let nodes: Vec<NodeId> = self.state.nodes().keys().copied().collect();
        for node in nodes {
            if self.state.node(node).unwrap().phase == NodePhase::Down {
                continue;
            }
            let replicas = || self.state.replicas_on(node);
            let change = PhaseChange::new(phase, "", 0);
            let starting = replicas().filter(|(_, replica)| replica.phase == Phase::Starting);
            let changes = starting.map(|(id, _)| (id, change.clone())).collect();
            let gone = replicas()
                .filter(|(_, replica)| replica.is_draining())
                .map(|(id, _)| id)
                .collect();
            self.apply(Action::Placement(PlacementAction::ReplicaPhases {
                node,
                changes,
                gone,
            }));
        }
        self
    }

    /// Alternates between running the planner and reporting its replicas as ready, until nothing changes.
    pub(crate) fn settled(mut self) -> Self {
        for _ in 0..50 {
            self = self.planned().reported(Phase::Ready);
            let draining = self
                .state
                .replicas()
                .values()
                .any(|replica| replica.is_draining());
            if self.plan().actions.is_empty() && !draining {
                return self;
            }
        }
        panic!("the bramble does not settle");
    }

    pub(crate) fn build(self) -> State {
        self.state
    }

    /// Returns the number of replicas of `function` on each Pi, excluding draining ones.
    pub(crate) fn spread(&self, function: &str) -> Vec<(u128, usize)> {
        let mut spread: BTreeMap<NodeId, usize> = BTreeMap::new();
        for (_, replica) in self
            .state
            .replicas_of(&name(function))
            .filter(|(_, r)| !r.is_draining())
        {
            *spread.entry(replica.node).or_default() += 1;
        }
        let number = |id: NodeId| u128::from_str_radix(&id.to_string(), 16).unwrap();
        spread
            .into_iter()
            .map(|(id, count)| (number(id), count))
            .collect()
    }

    /// Returns the versions of the serving replicas of `function`, oldest replica first.
    pub(crate) fn serving_versions(&self, function: &str) -> Vec<u64> {
        let function_name = name(function);
        let serving = self
            .state
            .replicas_of(&function_name)
            .filter(|(_, replica)| self.state.is_serving(replica));
        serving.map(|(_, replica)| replica.version).collect()
    }
}

/// Returns the report of a healthy agent on Pi `number`.
pub(crate) fn report(state: &State, number: u128) -> SyncRequest {
    let active = state
        .replicas_on(pi(number))
        .filter(|(_, replica)| !replica.is_draining());
    let replicas = active.map(|(id, replica)| {
        let report = ReplicaReport {
            function: replica.function.clone(),
            phase: replica.phase,
            reason: replica.reason.clone(),
            restarts: replica.restarts,
            address: None,
            usage: None,
            source: None,
            tried: None,
            limit_s: None,
        };
        (id, report)
    });
    let facts = state
        .node(pi(number))
        .map_or_else(|| facts(number, 924), |node| node.facts.clone());
    SyncRequest {
        generation: state.generation(pi(number)),
        routes: Some(state.routes_revision()),
        replicas: Some(replicas.collect::<BTreeMap<ReplicaId, _>>()),
        ..fixtures::report(facts)
    }
}

pub(crate) fn counters(function: &str, ended: u64, waiting: u32) -> FunctionCounters {
    FunctionCounters {
        function: name(function),
        created: None,
        started: ended,
        finished: BTreeMap::from([(200, ended)]),
        durations: Vec::new(),
        in_flight: 0,
        waiting,
        replicas: BTreeMap::new(),
        error: None,
    }
}

pub(crate) fn generation(epoch: u64, number: u64) -> Generation {
    Generation { epoch, number }
}

pub(crate) fn ids<T: IntoIterator<Item = u64>>(numbers: T) -> BTreeSet<ReplicaId> {
    numbers.into_iter().map(ReplicaId).collect()
}

/// Returns an arm64 image built at `created`, whose id and content hash contain `number`.
pub(crate) fn held(number: u32, created: i64, names: &[&str]) -> HeldImage {
    HeldImage {
        id: format!("sha256:{number}"),
        content: format!("sha256:content-{number}"),
        platform: "linux/arm64".parse().unwrap(),
        size_bytes: 1000,
        created,
        names: names.iter().map(|name| (*name).to_owned()).collect(),
        digests: BTreeSet::new(),
        brought: None,
        page_bytes: None,
        health_check: None,
    }
}

pub(crate) fn put(text: &str, expect: Expect) -> Action {
    Action::Function(FunctionAction::PutFunction {
        spec: spec(text),
        expect,
    })
}

pub(crate) fn changed(id: u64, node: u128, phase: Phase) -> Action {
    let change = PhaseChange::new(phase, "", 0);
    Action::Placement(PlacementAction::ReplicaPhases {
        node: pi(node),
        changes: [(ReplicaId(id), change)].into(),
        gone: ids([]),
    })
}

pub(crate) fn refused(world: &mut World, action: impl Into<Action>) -> Refusal {
    match world.apply(action) {
        Outcome::Refused(refusal) => refusal,
        Outcome::Applied(_) => panic!("expected the action to be refused"),
    }
}
