//! Decides which changes must keep the files that they replace.

use crate::{Action, EarlierFilesAction, FunctionAction, LeaderAction, state::State};

/// Wraps `action` in [`EarlierFilesAction::KeepReplacedFiles`] if it might replace files and the controllers support
/// that. An action that would certainly delete data files is always wrapped, so that it is refused until they do.
pub fn keep_replaced(state: &State, action: Action, is_supported: impl FnOnce() -> bool) -> Action {
    match risk(state, &action) {
        Risk::None => action,
        Risk::Possible if !is_supported() => action,
        Risk::Possible | Risk::Certain => EarlierFilesAction::KeepReplacedFiles {
            action: Box::new(action),
        }
        .into(),
    }
}

/// Whether an action replaces files. A run may still save some before the action is applied.
enum Risk {
    None,
    Possible,
    Certain,
}

fn risk(state: &State, action: &Action) -> Risk {
    let (name, source) = match action {
        Action::Leader(LeaderAction::Admitted { action, .. }) => return risk(state, action),
        Action::Task(action) if action.may_replace_files() && state.data_in_use().next().is_some() => {
            return Risk::Possible;
        }
        Action::Function(FunctionAction::PutFunction { spec, .. })
            if state
                .function(&spec.name)
                .is_some_and(|old| old.spec.image != spec.image) =>
        {
            (&spec.name, None)
        }
        Action::Function(FunctionAction::DeploySource { spec, source, .. }) => (&spec.name, Some(source)),
        Action::Function(FunctionAction::ChangeSource { name, source, .. }) => (name, Some(source)),
        _ => return Risk::None,
    };
    let (Some(function), Ok(current)) = (state.function(name), state.current_source(name)) else {
        return Risk::None;
    };
    // Runs cannot write the handler, so code that only ever has a handler replaces nothing.
    let only_handler = source.is_some_and(|new| new.files.len().max(current.source.files.len()) == 1);
    if current
        .data
        .keys()
        .any(|path| source.is_none_or(|new| new.files.contains_key(path)))
    {
        Risk::Certain
    } else if only_handler && function.earlier_files.is_unused() {
        Risk::None
    } else {
        Risk::Possible
    }
}
