//! Random histories of users, namespaces and lessons. Whatever admins and pupils do, the bramble always has an admin,
//! and nothing refers to anything that was removed.

use std::{collections::BTreeSet, sync::Arc};

use api::{FunctionSpec, Quota, SessionId, Timestamp, functions::openfaas::FunctionDeployment};
use cluster::{
    AccessAction, Action, Command, FunctionAction, LessonAction, Outcome, State,
    access::{namespaces::Namespace, permissions::Role, tokens::Token, users::User},
    lessons::{Lesson, Pupil},
    state::command::Expect,
};
use proptest::prelude::*;

/// Users, namespaces and pupils share these names, as they do in lessons.
const NAMES: [&str; 4] = ["ada", "ben", "mia", "zoe"];

fn name() -> impl Strategy<Value = String> {
    prop::sample::select(NAMES.to_vec()).prop_map(str::to_owned)
}

fn code() -> impl Strategy<Value = String> {
    prop::sample::select(vec!["silver-otter", "brave-fox"]).prop_map(str::to_owned)
}

fn user() -> impl Strategy<Value = User> {
    let hash = prop::sample::select(vec!["", "hash", "another hash"]);
    let role = prop::sample::select(vec![Role::Admin, Role::Admin, Role::Deployer, Role::Viewer]);
    let namespaces = proptest::option::of(proptest::collection::btree_set(name(), 0..3));
    (hash, role, namespaces).prop_map(|(hash, role, namespaces)| User {
        password_hash: hash.to_owned(),
        role,
        namespaces,
    })
}

fn deploy(namespace: &str) -> Action {
    let text = r#"{"service":"env","image":"bramble/env"}"#;
    let deployment: FunctionDeployment = serde_json::from_str(text).unwrap();
    Action::Function(FunctionAction::PutFunction {
        spec: Arc::new(FunctionSpec::check(&deployment, namespace).unwrap()),
        expect: Expect::Any,
    })
}

fn token(user: String, number: u8) -> Action {
    let token = Token {
        user,
        name: "CI".to_owned(),
        created: Timestamp::default(),
        expires: None,
        functions: [].into(),
    };
    Action::Access(AccessAction::PutToken {
        id: SessionId::from_token(&number.to_string()),
        token,
    })
}

fn start(code: String) -> Action {
    let lesson = Lesson {
        title: "Class 4b".to_owned(),
        began: Timestamp::default(),
        by: "ada".to_owned(),
        quota: Quota::default(),
        ..Lesson::default()
    };
    Action::Lesson(LessonAction::StartLesson { code, lesson })
}

fn join(code: String, namespace: String) -> Action {
    let pupil = Pupil {
        lesson: String::new(),
        name: namespace.clone(),
        colour: 0,
        ..Pupil::default()
    };
    Action::Lesson(LessonAction::JoinLesson {
        code,
        namespace,
        pupil,
        session: None,
        client: None,
    })
}

fn actions() -> impl Strategy<Value = Action> {
    let expect = prop::sample::select(vec![Expect::Any, Expect::Present, Expect::Absent]);
    let namespace = Namespace::default();
    prop_oneof![
        6 => (name(), user(), expect.clone()).prop_map(|(name, user, expect)| Action::Access(AccessAction::SaveUser { name, user, expect })),
        3 => name().prop_map(|name| Action::Access(AccessAction::RemoveUser { name })),
        2 => (name(), any::<u8>()).prop_map(|(user, number)| token(user, number)),
        2 => (name(), any::<u8>()).prop_map(|(user, number)| Action::Access(AccessAction::OpenSession {
            id: SessionId::from_token(&number.to_string()),
            user,
            client: None,
        })),
        3 => (name(), expect).prop_map(move |(name, expect)| Action::Access(AccessAction::PutNamespace {
            name,
            namespace: namespace.clone(),
            expect,
        })),
        2 => name().prop_map(|name| Action::Access(AccessAction::RemoveNamespace { name })),
        3 => name().prop_map(|namespace| deploy(&namespace)),
        2 => code().prop_map(start),
        6 => (code(), name()).prop_map(|(code, namespace)| join(code, namespace)),
        2 => (code(), any::<bool>()).prop_map(|(code, keep)| Action::Lesson(LessonAction::EndLesson { code, keep })),
    ]
}

fn admins(state: &State) -> usize {
    let users = state.users().values();
    users
        .filter(|user| user.role == Role::Admin && !user.password_hash.is_empty())
        .count()
}

/// Checks that nothing refers to a user, namespace or lesson that does not exist.
fn check(state: &State) {
    let namespaces: BTreeSet<String> = state.namespaces().into_keys().collect();
    let sessions = state.sessions().values().map(|session| &session.user);
    let mut signed_in = sessions.chain(state.tokens().values().map(|token| &token.user));
    assert!(signed_in.all(|user| state.users().contains_key(user)));
    let mut allowed = state
        .users()
        .values()
        .flat_map(|user| user.namespaces.iter().flatten());
    assert!(allowed.all(|namespace| namespaces.contains(namespace)));
    let mut functions = state.functions().keys();
    assert!(functions.all(|name| namespaces.contains(name.namespace())));
    for namespace in state.namespaces().values() {
        let lesson = namespace.pupil.as_ref().map(|pupil| &pupil.lesson);
        assert!(lesson.is_none_or(|code| state.lessons().contains_key(code)));
    }
}

proptest! {
    #[test]
    fn random_changes_keep_users_and_namespaces_consistent(
        actions in proptest::collection::vec(actions(), 1..80)
    ) {
        let mut state = State::default();
        for action in actions {
            let before = state.clone();
            let outcome = state.apply(Command::by_bramble(Timestamp::default(), action));
            if matches!(outcome, Outcome::Refused(_)) {
                prop_assert_eq!(&state, &before, "a refused command changes nothing");
            }
            prop_assert!(admins(&before) == 0 || admins(&state) > 0);
            check(&state);
        }
    }
}
