//! The conversions that change the outcome of later commands. The leader proposes them, so that every controller makes
//! them at the same point in the log.

use std::sync::Arc;

use api::ids::DEFAULT_NAMESPACE;

use crate::{
    AccessAction, Action, AppAction, LessonAction, State, TaskAction, access::namespaces::default_namespace,
    lessons::ClassChange, state::command::Expect,
};

/// Returns the conversions that are due. Do not propose them while a user's change is in progress, because they could
/// overwrite it.
pub fn conversions(state: &State) -> Vec<Action> {
    let mut actions = switches(state);
    actions.extend(make_private(state).map(Action::from));
    actions.extend(enforce_default_egress(state));
    actions
}

/// Returns the actions that switch `apply` from the rules of 0.8 to today's. Every log starts with the old rules, so a
/// new bramble needs these too. They must precede any change by a user.
pub fn switches(state: &State) -> Vec<Action> {
    let exempt = state.is_founded() && !state.exempts_handouts;
    // A snapshot omits this switch until the first app is deployed.
    let label = state.apps().have_existed() && !state.apps().labels_copies();
    let actions = [
        exempt.then(|| Action::from(TaskAction::ExemptHandouts {})),
        label.then(|| Action::from(AppAction::LabelCopies)),
    ];
    actions.into_iter().flatten().collect()
}

/// Returns an action that makes a class from before 0.11 private. Those releases did not record whether the
/// teacher had chosen to share the pupils' work.
pub(crate) fn make_private(state: &State) -> Option<LessonAction> {
    let mut classes = state.lessons().iter();
    let (code, _) = classes.find(|(_, class)| !class.is_private && !class.is_shared)?;
    Some(LessonAction::ChangeClass {
        code: code.clone(),
        change: ClassChange {
            is_private: Some(true),
            ..ClassChange::default()
        },
    })
}

/// Returns the action that stores the default namespace in the state, if one of its functions has restricted egress.
///
/// Releases 0.6 and 0.7 ignored a function's egress rules until its namespace was stored. Storing it makes nodes restart
/// the replicas that were started without restrictions.
pub(crate) fn enforce_default_egress(state: &State) -> Option<Action> {
    if state.namespaces.contains_key(DEFAULT_NAMESPACE) {
        return None;
    }
    let functions = state.functions().values();
    let mut specs = functions
        .filter(|function| function.spec.name.namespace() == DEFAULT_NAMESPACE)
        .flat_map(|function| function.older.values().chain([&function.spec]));
    specs.find(|spec| state.egress_limit(spec).is_some())?;
    Some(Action::Access(AccessAction::PutNamespace {
        name: DEFAULT_NAMESPACE.to_owned(),
        namespace: Arc::unwrap_or_clone(default_namespace()),
        expect: Expect::Present,
    }))
}

#[cfg(test)]
mod tests {
    use api::encoding::versioned::decode;

    use super::*;
    use crate::{Command, testing::bramble};

    #[test]
    fn new_bramble_needs_only_the_exemption_of_handouts() {
        assert!(conversions(&State::default()).is_empty());
        let exempt = Action::from(TaskAction::ExemptHandouts {});
        let world = bramble();
        assert_eq!(conversions(&world.state), std::slice::from_ref(&exempt));
        assert!(conversions(&world.does(exempt).state).is_empty());
    }

    #[test]
    fn stored_states_are_converted_once_and_stay_readable_for_the_previous_release() {
        let with_class = bramble().lesson(&["ada"]).build();
        let with_apps: State = decode(include_bytes!("../../tests/golden/state-app-updates.json")).unwrap();
        assert!(switches(&with_apps).contains(&AppAction::LabelCopies.into()));
        assert!(make_private(&with_class).is_some());
        for mut state in [with_class, with_apps] {
            for action in conversions(&state) {
                assert!(!action.is_new());
                let command = Command::by_bramble(api::Timestamp::default(), action);
                state.apply(command).into_result().unwrap();
            }
            assert!(conversions(&state).is_empty() && !state.has_new_data());
        }
    }
}
