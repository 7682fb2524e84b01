//! Golden files for protected functions and namespaces, and limited tokens.

use std::sync::Arc;

use api::{FunctionSpec, Revision, SessionId, Timestamp};
use cluster::{
    AccessAction, Action, BackupAction, Command, FunctionAction, ProtectionAction, State,
    access::{namespaces::Namespace, permissions::Role, tokens::Token, users::User},
    backup,
    state::command::Expect,
};

use super::{matches_golden, restores_like_golden};

const AT: Timestamp = Timestamp::from_millis(1_795_228_830_000);

fn state_after(actions: impl IntoIterator<Item = Action>) -> State {
    let admin = AccessAction::PutUser {
        name: "ada".to_owned(),
        password_hash: "hash".to_owned(),
        role: Role::Admin,
    };
    let mut state = State::default();
    for action in [admin.into()].into_iter().chain(actions) {
        state
            .apply(Command::by_bramble(AT, action))
            .into_result()
            .unwrap();
    }
    state
}

fn actions() -> Vec<(&'static str, Action)> {
    let door = r#"{"service":"door","image":"door"}"#;
    let mut spec = FunctionSpec::check(&serde_json::from_str(door).unwrap(), "").unwrap();
    spec.require_auth();
    let spec = Arc::new(spec);
    let token = Token {
        user: "ada".to_owned(),
        name: "doorbell".to_owned(),
        created: AT,
        expires: None,
        functions: [spec.name.clone()].into(),
    };
    let namespace = Namespace {
        auth_required: true,
        ..Namespace::default()
    };
    let mut actions: Vec<(_, Action)> = vec![
        (
            "function",
            FunctionAction::PutFunction {
                spec,
                expect: Expect::Any,
            }
            .into(),
        ),
        (
            "namespace",
            AccessAction::ChangeNamespace {
                name: "openfaas-fn".to_owned(),
                namespace,
            }
            .into(),
        ),
        (
            "token",
            AccessAction::PutToken {
                id: SessionId::from_token("otter"),
                token,
            }
            .into(),
        ),
    ];
    let state = state_after(actions.iter().map(|(_, action)| action.clone()));
    actions.push((
        "restore",
        BackupAction::Restore {
            revision: state.revision(),
            items: backup::items(&state),
        }
        .into(),
    ));
    actions
}

#[test]
fn protection_matches_its_golden_files() {
    matches_golden(
        "state-protection",
        &state_after(actions().into_iter().map(|(_, action)| action)),
    );
    for (name, action) in actions() {
        let file = format!("command-protection-{name}");
        let command = Command::by_user("ada", AT, action);
        if name == "restore" {
            restores_like_golden(&file, command);
        } else {
            matches_golden(&file, &command);
        }
    }
}

#[test]
fn retained_rules_match_their_golden_files() {
    let gate = r#"{"service":"gate","image":"gate","annotations":{"bramble.allow":"token:ada/doorbell"}}"#;
    let mut spec = FunctionSpec::check(&serde_json::from_str(gate).unwrap(), "").unwrap();
    spec.require_auth();
    let name = spec.name.clone();
    let deploy = FunctionAction::PutFunction {
        spec: Arc::new(spec),
        expect: Expect::Any,
    };
    let mut state = state_after(
        actions()
            .into_iter()
            .map(|(_, action)| action)
            .chain([deploy.into()]),
    );
    let user = User {
        password_hash: "new".to_owned(),
        role: Role::Admin,
        namespaces: None,
    };
    for (file, action) in [
        ("remove", ProtectionAction::RemoveProtectedFunction { name }),
        (
            "password",
            ProtectionAction::ChangePassword {
                name: "ada".to_owned(),
                user,
            },
        ),
        ("forget", ProtectionAction::ForgetRules { up_to: Revision(1) }),
    ] {
        let command = Command::by_user("ada", AT, action);
        matches_golden(&format!("command-retained-{file}"), &command);
        state.apply(command).into_result().unwrap();
    }
    matches_golden("state-retained", &state);
}

#[test]
fn kept_rules_match_their_golden_files() {
    let deploy = |egress: &str| {
        let gate =
            format!(r#"{{"service":"gate","image":"gate","annotations":{{"bramble.egress":"{egress}"}}}}"#);
        Action::from(FunctionAction::PutFunction {
            spec: Arc::new(FunctionSpec::check(&serde_json::from_str(&gate).unwrap(), "").unwrap()),
            expect: Expect::Any,
        })
    };
    let name: api::FunctionName = "gate.openfaas-fn".parse().unwrap();
    let note = ProtectionAction::NoteKeptRules {
        name: name.clone(),
        kept: ["bramble.egress".to_owned()].into(),
    };
    let remove = ProtectionAction::RemoveRestrictedFunction {
        name,
        forget: vec!["door.openfaas-fn".parse().unwrap()],
    };
    let state = state_after([deploy("none"), note.clone().into(), remove.clone().into()]);
    assert!(state.has_new_data());
    matches_golden("state-rules", &state);
    for (file, action) in [
        ("lift", deploy("default")),
        ("note", note.into()),
        ("remove", remove.into()),
        ("revoke", ProtectionAction::RevokeUnclaimedGrants {}.into()),
    ] {
        let command = Command::by_user("ada", AT, action);
        matches_golden(&format!("command-rules-{file}"), &command);
    }
}
