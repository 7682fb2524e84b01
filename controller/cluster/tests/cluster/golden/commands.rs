//! Examples of the basic commands and their outcomes, and their golden files. Other tests build states from them.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use api::{
    Cpu, Device, FunctionName, Memory, NodeId, ReplicaId, Revision, SessionId, Timestamp,
    functions::{
        images::{Cleaned, ImageFacts},
        source::Runtime,
    },
    gateway::GatewaySettings,
    leader::{sync::Phase, totals::FunctionTotals},
    nodes::{join::BrambleId, light::LightSettings, power::PowerAction},
};
use cluster::{
    AccessAction, Action, Command, FunctionAction, KvAction, LeaderAction, NodeAction, Outcome,
    PlacementAction, QueueAction, Refusal, SettingsAction, State,
    access::permissions::Role,
    functions::secrets::SecretName,
    kv::{KeyChanges, Value},
    nodes::{NodePhase, autopilot::ControllerPreference},
    placement::{FunctionPrecondition, NodePrecondition, PhaseChange, Placement, Preconditions},
    queue::QueuedCall,
    state::{command::Expect, outcome::Stale},
};

use super::{facts, found_image, id, matches_golden, name, sealed, source, spec};

fn totals() -> BTreeMap<FunctionName, FunctionTotals> {
    let mut totals = FunctionTotals::default();
    totals.observe(id(), 6, 100);
    totals.observe(id(), 7, 20);
    BTreeMap::from([(name(), totals)])
}

pub(super) fn put(env: &str) -> Action {
    Action::Function(FunctionAction::PutFunction {
        spec: spec(env),
        expect: Expect::Any,
    })
}

pub(super) fn assign(version: u64, place: u32, drain: &[u64]) -> Action {
    let placement = Placement {
        function: name(),
        version,
        node: id(),
        memory: Memory::from_mib(64),
        cpu: Cpu::from_millis(100),
    };
    Action::Placement(PlacementAction::Assign {
        relies_on: Preconditions {
            functions: BTreeMap::from([(name(), FunctionPrecondition { version, wanted: 2 })]),
            nodes: BTreeMap::from([(
                id(),
                NodePrecondition {
                    epoch: 2,
                    memory: Memory::from_mib(724),
                    cpu: Cpu::from_millis(3900),
                },
            )]),
        },
        place: (0..place).map(|_| placement.clone()).collect(),
        drain: drain.iter().copied().map(ReplicaId).collect(),
    })
}

fn phases() -> Action {
    let change = |phase, reason: &str| PhaseChange::new(phase, reason, 1);
    Action::Placement(PlacementAction::ReplicaPhases {
        node: id(),
        changes: BTreeMap::from([
            (ReplicaId(1), change(Phase::Ready, "")),
            (
                ReplicaId(2),
                change(Phase::Failing, "exits with code 1 right after its start"),
            ),
        ]),
        gone: BTreeSet::from([ReplicaId(9)]),
    })
}

pub(super) fn image_facts() -> Action {
    Action::Function(FunctionAction::PutImageFacts {
        image: "bramble/env:latest".to_owned(),
        platforms: BTreeSet::from(["linux/arm64".parse().unwrap()]),
    })
}

pub(super) fn pin_image(version: u64, problem: Option<&str>) -> Action {
    let facts = match problem {
        None => found_image(),
        Some(problem) => Arc::new(ImageFacts::not_found(
            problem.to_owned(),
            Timestamp::from_millis(1_795_228_830_000),
        )),
    };
    Action::Function(FunctionAction::PinImage {
        function: name(),
        version,
        facts,
    })
}

/// Returns one example of each basic kind of action, in the order in which they are applied.
pub(super) fn actions() -> Vec<(&'static str, Action)> {
    vec![
        (
            "found",
            Action::Node(NodeAction::Found {
                name: "bramble".to_owned(),
                may_rename: false,
            }),
        ),
        (
            "admit-node",
            Action::Node(NodeAction::AdmitNode {
                id: id(),
                facts: facts(),
                controller: true,
                awaited: false,
            }),
        ),
        ("lead", Action::Node(NodeAction::Lead { id: id() })),
        (
            "update-facts",
            Action::Node(NodeAction::UpdateFacts {
                id: id(),
                facts: facts(),
            }),
        ),
        ("put-function", put("1")),
        ("assign", assign(5, 2, &[])),
        ("replica-phases", phases()),
        (
            "scale-function",
            Action::Placement(PlacementAction::scale(name(), 3, "")),
        ),
        ("put-image-facts", image_facts()),
        ("pin-image", pin_image(5, None)),
        (
            "put-image",
            Action::Function(FunctionAction::PutImage {
                name: "team/hello:1".to_owned(),
                facts: found_image(),
            }),
        ),
        (
            "clean-images",
            Action::Function(FunctionAction::CleanImages {
                node: id(),
                cleaned: Cleaned {
                    images: vec!["team/old:1".to_owned()],
                    freed_bytes: 20_000_000,
                },
            }),
        ),
        (
            "put-user",
            Action::Access(AccessAction::PutUser {
                name: "admin".to_owned(),
                password_hash: "$argon2id$v=19$m=19456,t=2,p=1$c2FsdA$aGFzaA".to_owned(),
                role: Role::Admin,
            }),
        ),
        (
            "checkpoint-totals",
            Action::Leader(LeaderAction::CheckpointTotals { totals: totals() }),
        ),
        (
            "cordon",
            Action::Node(NodeAction::Cordon {
                id: id(),
                cordoned: true,
            }),
        ),
        (
            "mark-node",
            Action::Node(NodeAction::MarkNode {
                id: id(),
                phase: NodePhase::Down,
            }),
        ),
        (
            "remove-image",
            Action::Function(FunctionAction::RemoveImage {
                name: "team/hello:1".to_owned(),
            }),
        ),
        ("remove-node", Action::Node(NodeAction::RemoveNode { id: id() })),
        (
            "remove-function",
            Action::Function(FunctionAction::RemoveFunction { name: name() }),
        ),
        (
            "identify",
            Action::Node(NodeAction::Identify {
                id: id(),
                until: Some(Timestamp::from_millis(1_795_228_890_000)),
            }),
        ),
        (
            "set-lights",
            Action::Settings(SettingsAction::SetLights {
                settings: LightSettings {
                    brightness: 20,
                    quiet: Some("22:00-07:00".parse().unwrap()),
                },
            }),
        ),
    ]
}

/// Returns actions for secrets and membership.
pub(super) fn secret_and_membership_actions() -> Vec<(&'static str, Action)> {
    vec![
        (
            "put-key",
            Action::Function(FunctionAction::PutKey {
                node: id(),
                id: "AAECAwQFBgc".to_owned(),
                key: sealed("a2V5"),
            }),
        ),
        (
            "put-authority",
            Action::Node(NodeAction::PutAuthority {
                certificate: "-----BEGIN CERTIFICATE-----\n".to_owned(),
                key: sealed("Y2E"),
            }),
        ),
        (
            "put-first-visit-code",
            Action::Access(AccessAction::PutFirstVisitCode {
                code: "k7q2-m9fd".to_owned(),
            }),
        ),
        (
            "put-secret",
            Action::Function(FunctionAction::PutSecret {
                name: SecretName::new("openfaas-fn", "api-key"),
                value: sealed("dmFsdWU"),
                expect: Expect::Absent,
            }),
        ),
        (
            "remove-secret",
            Action::Function(FunctionAction::RemoveSecret {
                name: SecretName::new("openfaas-fn", "old-key"),
            }),
        ),
        (
            "refuse-node",
            Action::Node(NodeAction::RefuseNode {
                id: NodeId::from_number(9),
                name: "pi-4b-0009".to_owned(),
            }),
        ),
        (
            "note-attempt",
            Action::Node(NodeAction::note_attempt(
                "Somebody at 192.168.1.66 was not let in: the join key is another.",
            )),
        ),
        (
            "set-controller",
            Action::Node(NodeAction::SetController {
                id: id(),
                controller: true,
            }),
        ),
        (
            "wish-controller",
            Action::Node(NodeAction::SetControllerPreference {
                id: id(),
                preference: ControllerPreference::Pinned,
            }),
        ),
        (
            "want-controllers",
            Action::Node(NodeAction::WantControllers { count: Some(3) }),
        ),
        (
            "name-node",
            Action::Node(NodeAction::NameNode {
                id: id(),
                name: "window-left".to_owned(),
            }),
        ),
    ]
}

/// Returns actions that admit a reflashed node before its first report, and make it replace the old node.
pub(super) fn replacement_actions() -> Vec<(&'static str, Action)> {
    let newcomer = NodeId::from_number(3);
    let admit = Action::Node(NodeAction::AdmitNode {
        id: newcomer,
        facts: facts(),
        controller: false,
        awaited: true,
    });
    let down = Action::Node(NodeAction::MarkNode {
        id: id(),
        phase: NodePhase::Down,
    });
    let replace = Action::Node(NodeAction::ReplaceNode {
        id: newcomer,
        old: id(),
    });
    vec![
        ("admit-awaited-node", admit),
        ("mark-node-down", down),
        ("replace-node", replace),
    ]
}

/// Returns actions that add a node with devices, and allow functions to use one of them.
pub(super) fn device_actions() -> [Action; 3] {
    let found = Action::Node(NodeAction::Found {
        name: "bramble".to_owned(),
        may_rename: false,
    });
    let mut facts = facts();
    facts.devices = [Device::Gpio, Device::I2c].into_iter().collect();
    let admit = Action::Node(NodeAction::AdmitNode {
        id: id(),
        facts,
        controller: false,
        awaited: false,
    });
    let allow = Action::Node(NodeAction::AllowDevices {
        id: id(),
        devices: [Device::Gpio].into_iter().collect(),
    });
    [found, admit, allow]
}

/// Returns a bramble that a user has dissolved, and the action that dissolved it.
pub(super) fn dissolved() -> (State, Action) {
    let into = BrambleId::from_number(0x1122_3344);
    let dissolve = Action::Node(NodeAction::Dissolve { into, give_up: true });
    let mut state = State::default();
    let at = Timestamp::from_millis(1_795_228_830_000);
    let found = NodeAction::Found {
        name: "bramble".to_owned(),
        may_rename: false,
    };
    state.apply(Command::by_bramble(at, found));
    state.apply(Command::by_user("ada", at, dissolve.clone()));
    (state, dissolve)
}

pub(super) fn queue_actions() -> Vec<(&'static str, Action)> {
    let call = |id: &str| QueuedCall::new(id.to_owned(), name());
    let queue = Action::Queue(QueueAction::QueueCalls {
        file: "000102030405060708090a0b0c0d0e0f".to_owned(),
        bytes: 300,
        calls: vec![call("a"), call("b"), call("c")],
        fired: [(name(), Timestamp::from_millis(1_795_228_830_000))].into(),
    });
    let settle = Action::Queue(QueueAction::SettleCalls {
        done: [0].into(),
        failed: [(1, "it failed once".into()), (2, "it failed once".into())].into(),
    });
    let retry = Action::Queue(QueueAction::RetryCalls { calls: [2].into() });
    vec![
        ("queue-calls", queue),
        ("settle-calls", settle),
        ("retry-calls", retry),
    ]
}

/// Returns actions that deploy a function and change its key-value data.
pub(super) fn kv_actions() -> Vec<(&'static str, Action)> {
    let value = |text: &str| Some(Value::from(text.as_bytes()));
    let values = [("colour", value("red")), ("old", None), ("visits", value("17"))];
    let changes = KeyChanges {
        relies_on: 0,
        values: values.map(|(key, value)| (key.to_owned(), value)).into(),
    };
    let write = Action::Kv(KvAction::WriteKeys {
        functions: [(name(), changes)].into(),
    });
    let delete = Action::Kv(KvAction::DeleteKeys {
        name: name(),
        key: Some("visits".to_owned()),
    });
    vec![
        ("put-function", put("1")),
        ("write-keys", write),
        ("delete-keys", delete),
    ]
}

pub(super) fn set_sleep() -> Action {
    Action::Settings(SettingsAction::SetSleep { after_s: Some(1800) })
}

pub(super) fn set_gateway() -> Action {
    Action::Settings(SettingsAction::SetGateway {
        settings: GatewaySettings {
            upstream_timeout_s: Some(300),
            trusted_proxies: BTreeSet::from(["192.168.1.9".parse().unwrap()]),
            public_port: Some(8090),
            base_path: Some("/bramble".to_owned()),
        },
    })
}

#[test]
fn a_state_with_gateway_settings_matches_its_golden_file() {
    let mut state = State::default();
    let at = Timestamp::from_millis(1_795_228_830_000);
    state.apply(Command::by_bramble(at, set_gateway()));
    matches_golden("state-gateway", &state);
}

pub(super) fn deploy_source(env: &str, word: &str) -> Action {
    let mut spec = spec(env);
    Runtime::Python
        .image()
        .clone_into(&mut Arc::make_mut(&mut spec).image);
    Action::Function(FunctionAction::DeploySource {
        spec,
        source: source(word),
        expect: Expect::Any,
    })
}

pub(super) fn change_source() -> Action {
    Action::Function(FunctionAction::ChangeSource {
        name: name(),
        source: source("two"),
        based_on: Some(3),
    })
}

/// Returns actions that create a user, and open and close sessions.
pub(super) fn session_actions() -> Vec<(&'static str, Action)> {
    let open = |token| {
        Action::Access(AccessAction::OpenSession {
            id: SessionId::from_token(token),
            user: "admin".to_owned(),
            client: None,
        })
    };
    let user = actions().into_iter().find(|(kind, _)| *kind == "put-user");
    let close = Action::Access(AccessAction::CloseSessions {
        ids: [SessionId::from_token("token")].into(),
    });
    vec![
        user.unwrap(),
        ("open-session", open("token")),
        ("open-session-elsewhere", open("another token")),
        ("close-sessions", close),
    ]
}

pub(super) fn take_card_password() -> Action {
    Action::Access(AccessAction::TakeCardPassword {
        node: id(),
        name: "admin".to_owned(),
        password_hash: "$argon2id$v=19$m=19456,t=2,p=1$c2FsdA$aGFzaA".to_owned(),
    })
}

/// Returns actions that drain a node and shut it down.
pub(super) fn shutdown_actions() -> [(&'static str, Action); 2] {
    let power = Action::Node(NodeAction::Power {
        action: PowerAction::Shutdown,
        nodes: BTreeMap::from([(id(), 7)]),
    });
    [
        ("drain-node", Action::Node(NodeAction::DrainNode { id: id() })),
        ("power", power),
    ]
}

#[test]
fn every_command_matches_its_golden_file() {
    let (_, dissolve) = dissolved();
    let all = actions()
        .into_iter()
        .chain(secret_and_membership_actions())
        .chain(replacement_actions())
        .chain(session_actions())
        .chain(queue_actions())
        .chain(kv_actions())
        .chain(shutdown_actions())
        .chain([("set-sleep", set_sleep()), ("set-gateway", set_gateway())]);
    let [_, admit, allow] = device_actions();
    let devices = [("admit-node-with-devices", admit), ("allow-devices", allow)];
    let rescale = Action::Placement(PlacementAction::Rescale {
        name: name(),
        relies_on: FunctionPrecondition {
            version: 5,
            wanted: 2,
        },
        scaled_by_load: true,
        replicas: 4,
        reason: "10 requests in flight, 3 for each replica".into(),
    });
    let others = [
        ("dissolve", dissolve),
        ("rescale", rescale),
        ("deploy-source", deploy_source("1", "one")),
        ("change-source", change_source()),
        ("take-card-password", take_card_password()),
    ];
    for (kind, action) in all.chain(others).chain(devices) {
        let at = Timestamp::from_millis(1_795_228_830_000);
        matches_golden(&format!("command-{kind}"), &Command::by_user("ada", at, action));
    }
}

#[test]
fn outcomes_match_their_golden_files() {
    matches_golden("outcome-applied", &Outcome::Applied(Revision(42)));
    let stale = Refusal::Stale(Stale::Node(id()));
    matches_golden("outcome-refused", &Outcome::Refused(stale));
}
