use std::{collections::BTreeMap, sync::Arc};

use api::functions::source::{Runtime, Source};
use proptest::prelude::*;

use super::*;
use crate::{
    Action, BackupAction, FunctionAction, KvAction, LessonAction, Outcome, QueueAction, Refusal,
    access::namespaces::Namespace,
    backup::items,
    functions::secrets::SecretName,
    kv::{self, Allowances, Change, Refused, Value, Write},
    leader::admission::{Admission, admit},
    lessons::{Lesson, Pupil},
    queue::QueuedCall,
    sealed::Sealed,
    state::command::Expect,
    testing::{World, bramble, moment, name, spec},
};

const KIB: u64 = 1 << 10;
const MIB: u64 = 1 << 20;

impl World {
    /// Adds a lesson with these pupils.
    pub(crate) fn class(self, pupils: &[&str]) -> Self {
        let code = || "silver-otter".to_owned();
        let lesson = Lesson {
            title: "7b".to_owned(),
            began: Default::default(),
            by: "admin".to_owned(),
            quota: Default::default(),
            ..Lesson::default()
        };
        let join = |world: Self, name: &&str| {
            world.does(LessonAction::JoinLesson {
                code: code(),
                namespace: (*name).to_owned(),
                pupil: Pupil {
                    lesson: code(),
                    name: (*name).to_owned(),
                    colour: 0,
                    ..Pupil::default()
                },
                session: None,
                client: None,
            })
        };
        pupils.iter().fold(
            self.does(LessonAction::StartLesson { code: code(), lesson }),
            join,
        )
    }

    /// Processes a user's change as the leader would.
    fn request(&mut self, action: Action) -> Result<(), Exhausted> {
        let Admission { action, .. } = admit(&self.state, &[], action)?;
        self.apply(action).into_result().unwrap();
        Ok(())
    }

    fn used(&self, namespace: &str, resource: Resource) -> u64 {
        Usage::of(&self.state, resource).used(namespace)
    }
}

fn text(bytes: u64) -> String {
    "x".repeat(bytes.try_into().unwrap())
}

fn secret(namespace: &str, name: &str, bytes: u64) -> Action {
    Action::Function(FunctionAction::PutSecret {
        name: SecretName::new(namespace, name),
        value: Sealed(text(((bytes + 28) * 4).div_ceil(3))),
        expect: Expect::Any,
    })
}

/// Deploys version `number` of a function with `bytes` of code.
fn save(function: &str, number: u64, bytes: u64) -> Action {
    let files = BTreeMap::from([("handler.py".to_owned(), format!("{number}{}", text(bytes)))]);
    Action::Function(FunctionAction::DeploySource {
        spec: spec(&format!(r#"{function},"image":"bramble/python""#)),
        source: Arc::new(Source {
            runtime: Runtime::Python,
            files,
        }),
        expect: Expect::Any,
    })
}

fn with_share(resource: Resource, share: u64) -> Namespace {
    Namespace {
        shares: [(resource, share)].into(),
        ..Namespace::default()
    }
}

#[test]
fn exhausted_share_does_not_affect_other_namespaces() {
    let mut world = bramble().class(&["ada", "ben"]);
    world.request(secret("ada", "a", 512 * KIB)).unwrap();
    let refusal = world.request(secret("ada", "b", 1)).unwrap_err().to_string();
    assert!(
        refusal.contains("namespace ada") && refusal.contains("secrets=512Ki"),
        "{refusal}"
    );
    world.request(secret("ada", "a", 512 * KIB)).unwrap();
    world.request(secret("ben", "a", 512 * KIB)).unwrap();
    for number in 0..16 {
        world
            .request(secret(DEFAULT_NAMESPACE, &format!("s{number}"), MIB))
            .unwrap();
    }
    world.request(secret(DEFAULT_NAMESPACE, "more", 1)).unwrap_err();
}

#[test]
fn namespace_can_use_a_small_reserve_when_the_shared_pool_is_full() {
    let mut world = bramble()
        .class(&["ada"])
        .namespace("lab", with_share(Resource::Secrets, 16 * MIB));
    world.request(secret("lab", "all", 16 * MIB)).unwrap();
    world.request(secret("ada", "small", 16 * KIB)).unwrap();
    let refusal = world.request(secret("ada", "more", 1)).unwrap_err();
    assert_eq!(refusal.share, None);
    assert!(
        refusal.to_string().contains("all namespaces together"),
        "{refusal}"
    );
    world.request(secret(DEFAULT_NAMESPACE, "all", 16 * MIB)).unwrap();
}

#[test]
fn existing_data_above_a_share_does_not_block_other_namespaces() {
    let mut world = bramble()
        .class(&["ada", "ben"])
        .does(secret("ada", "huge", 20 * MIB));
    assert_eq!(world.used("ada", Resource::Secrets), 20 * MIB);
    world.request(secret("ada", "more", 1)).unwrap_err();
    world.request(secret("ben", "own", 512 * KIB)).unwrap();
    world.request(secret("ada", "huge", 19 * MIB)).unwrap();
}

#[test]
fn pending_changes_count_towards_a_share() {
    let world = bramble().class(&["ada"]);
    let first = admit(&world.state, &[], secret("ada", "a", 300 * KIB)).unwrap();
    admit(&world.state, &first.claims, secret("ada", "b", 300 * KIB)).unwrap_err();
}

#[test]
fn shares_can_be_customised_within_the_allowed_range() {
    let mut world = bramble().namespace(DEFAULT_NAMESPACE, with_share(Resource::Secrets, KIB));
    world
        .request(secret(DEFAULT_NAMESPACE, "a", 2 * KIB))
        .unwrap_err();
    assert_eq!(check(Resource::Secrets, 0), Ok(()));
    assert!(
        check(Resource::QueuedCalls, 10_001)
            .unwrap_err()
            .contains("0 and 10000")
    );
    assert!(check(Resource::Callbacks, 0).is_err());
}

#[test]
fn environment_variables_count_towards_the_settings_share() {
    let mut world = bramble().class(&["ada"]);
    let deploy = |function: &str| {
        Action::Function(FunctionAction::PutFunction {
            spec: spec(&format!(
                r#"{function}.ada,"envVars":{{"a":"{}"}}"#,
                text(100 * KIB)
            )),
            expect: Expect::Any,
        })
    };
    for function in ["a", "b", "c", "d", "e", "e"] {
        world.request(deploy(function)).unwrap();
    }
    assert_eq!(
        world.request(deploy("f")).unwrap_err().resource,
        Resource::Settings
    );
}

#[test]
fn old_source_versions_are_dropped_to_make_room_for_new_code() {
    let mut world = bramble().class(&["ada"]);
    for number in 0..9 {
        world.request(save("one.ada", number, 100 * KIB)).unwrap();
    }
    let versions = |world: &World| world.state.function(&name("one.ada")).unwrap().sources().count();
    assert_eq!(versions(&world), 5);
    world.request(save("two.ada", 0, 250 * KIB)).unwrap();
    assert_eq!(versions(&world), 2);
    let refusal = world.request(save("three.ada", 0, 200 * KIB)).unwrap_err();
    assert_eq!((refusal.resource, versions(&world)), (Resource::Source, 2));
}

#[test]
fn concurrent_saves_succeed_if_both_fit_in_the_share() {
    let mut world = bramble()
        .class(&["ada"])
        .does(save("old.ada", 0, 200 * KIB))
        .does(save("old.ada", 1, 0));
    let first = admit(&world.state, &[], save("one.ada", 0, 200 * KIB)).unwrap();
    let second = admit(&world.state, &first.claims, save("two.ada", 0, 200 * KIB)).unwrap();
    world = world.does(first.action).does(second.action);
    assert!(world.used("ada", Resource::Source) <= 512 * KIB);
}

#[test]
fn full_default_namespace_does_not_block_saving_pupil_code() {
    let mut world = bramble().class(&["ada"]);
    let fitting = (0..).take_while(|number| world.request(save(&format!("f{number}"), 0, 255 * KIB)).is_ok());
    assert_eq!(fitting.count(), 64);
    let pupil_save = save("one.ada", 0, 200 * KIB);
    assert_eq!(
        world.apply(pupil_save.clone()),
        Outcome::Refused(Refusal::NoRoomForSource),
        "without admission, the overall limit applies"
    );
    world.request(pupil_save).unwrap();

    let (revision, items) = (world.state.revision, items(&world.state));
    let mut restored = bramble();
    restored
        .request(Action::Backup(BackupAction::Restore { revision, items }))
        .unwrap();
    assert_eq!(restored.state.functions().len(), 65);
}

#[test]
fn key_value_storage_is_limited_per_pupil() {
    let mut world = bramble()
        .class(&["ada", "ben"])
        .deployed("a.ada")
        .deployed("b.ada")
        .deployed("a.ben");
    let put = |function: &str, key: u32, change| Write {
        function: name(function),
        key: key.to_string(),
        condition: None,
        change,
    };
    let large = || Change::Put(Value::from(&[0; 60_000][..]));
    let mut write = |writes: &[Write]| {
        let kv::Plan { functions, responses } =
            kv::plan(&world.state, &Allowances::default(), writes, moment(0));
        world.apply(KvAction::WriteKeys { functions });
        responses
    };
    let responses = write(&[0, 1, 2, 3].map(|key| put("a.ada", key, large())));
    assert!(responses.iter().all(Result::is_ok));
    let responses = write(&[
        put("b.ada", 0, large()),
        put("a.ben", 0, large()),
        put("a.ada", 0, Change::Delete),
        put("b.ada", 0, large()),
    ]);
    let Err(Refused::Share(refusal)) = &responses[0] else {
        panic!("{responses:?}")
    };
    assert!(
        refusal
            .to_string()
            .contains("key-value store is full: namespace ada has used up its share")
    );
    assert!(responses[1..].iter().all(Result::is_ok), "{responses:?}");
}

#[test]
fn calls_to_unknown_namespaces_share_one_queue_limit() {
    let call = |number| QueuedCall::new(String::new(), name(&format!("env.nowhere-{number}")));
    let world = bramble().does(QueueAction::QueueCalls {
        file: "1f".to_owned(),
        bytes: 312 * KIB,
        calls: (0..312).map(call).collect(),
        fired: BTreeMap::new(),
    });
    let calls = Usage::of(&world.state, Resource::QueuedCalls);
    assert!(calls.check("elsewhere", 1).is_err() && calls.check(DEFAULT_NAMESPACE, 10_000).is_ok());
    assert_eq!(world.used("elsewhere", Resource::QueuedBytes), 312 * KIB);
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(32))]

    #[test]
    fn saved_source_code_stays_within_its_own_namespace_share(
        saves in proptest::collection::vec((0..4_u8, 0..250 * KIB), 1..40)
    ) {
        let mut world = bramble().class(&["ada", "ben"]).does(save("own.ben", 0, KIB)).does(save("own.ben", 1, KIB));
        let others = world.used("ben", Resource::Source);
        for (number, (function, bytes)) in (0..).zip(saves) {
            let function = format!("f{function}.ada");
            let is_saved = world.request(save(&function, number, bytes)).is_ok();
            let current = world.state.function(&name(&function)).and_then(|function| function.source.as_ref());
            let expected = format!("{number}{}", text(bytes));
            prop_assert_eq!(is_saved, current.is_some_and(|current| current.source.files["handler.py"] == expected));
            prop_assert!(world.used("ada", Resource::Source) <= 512 * KIB);
            prop_assert_eq!(world.used("ben", Resource::Source), others);
        }
    }
}
