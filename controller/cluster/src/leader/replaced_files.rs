//! Decides which changes must keep the files that they replace.

use crate::{Action, EarlierFilesAction, FunctionAction, LeaderAction, state::State};

/// Wraps `action` in [`EarlierFilesAction::KeepReplacedFiles`] if it might replace files.
pub fn keep_replaced(state: &State, action: Action) -> Action {
    if !may_replace(state, &action) {
        return action;
    }
    let action = Box::new(action);
    EarlierFilesAction::KeepReplacedFiles { action }.into()
}

/// Whether an action might replace files. A run may still save some before the action is applied.
fn may_replace(state: &State, action: &Action) -> bool {
    let (name, source) = match action {
        Action::Leader(LeaderAction::Admitted { action, .. }) => return may_replace(state, action),
        Action::Task(action) => return action.may_replace_files() && state.data_in_use().next().is_some(),
        Action::Function(FunctionAction::PutFunction { spec, .. })
            if state
                .function(&spec.name)
                .is_some_and(|old| old.spec.image != spec.image) =>
        {
            (&spec.name, None)
        }
        Action::Function(FunctionAction::DeploySource { spec, source, .. }) => (&spec.name, Some(source)),
        Action::Function(FunctionAction::ChangeSource { name, source, .. }) => (name, Some(source)),
        _ => return false,
    };
    let (Some(function), Ok(current)) = (state.function(name), state.current_source(name)) else {
        return false;
    };
    // Runs cannot write the handler, so code that only ever has a handler replaces nothing.
    let only_handler = source.is_some_and(|new| new.files.len().max(current.source.files.len()) == 1);
    let is_replaced = |path: &String| source.is_none_or(|new| new.files.contains_key(path));
    !only_handler || !function.earlier_files.is_unused() || current.data.keys().any(is_replaced)
}
