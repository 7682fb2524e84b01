//! Recognises copies whose code is unchanged, but whose settings a new handout would overwrite.

use api::{Egress, queue::schedule};

use super::Task;
use crate::{Actor, functions::Function, state::State};

/// Whether `copy` has variables, secrets, rules or a schedule that did not come from `original`. Settings have no history, so
/// a difference counts if the copy's settings are the newer ones, or if the activity list credits them to the pupil.
pub fn has_own_settings(state: &State, copy: &Function, original: &Function) -> bool {
    let (own, model) = (&copy.spec, &original.spec);
    let would_lose_rules = || {
        let mut next = state.spec_for_copy(model, own.name.clone());
        !next.keep_rules(own, &Egress::ALL).is_empty()
    };
    let differs = own.env != model.env
        || (own.has_rules() && would_lose_rules())
        || own.annotations.get(schedule::ANNOTATION) != model.annotations.get(schedule::ANNOTATION);
    let pupil = Actor::User(own.name.namespace().to_owned());
    let is_by_pupil = || {
        state.activity().any(|event| {
            event.actor == pupil && event.function.as_ref() == Some(&own.name) && event.time == copy.updated
        })
    };
    !own.secrets.is_empty() || (differs && (copy.version > original.version || is_by_pupil()))
}

/// Whether the pupil's copy of `task` has its own settings.
pub(super) fn is_customised(state: &State, task: Task<'_>, pupil: &str) -> bool {
    let copy = state.function(&task.copy_name(pupil));
    copy.is_some_and(|copy| has_own_settings(state, copy, task.function))
}
