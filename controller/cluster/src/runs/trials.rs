//! Decides whether a function that was woken only to try its latest version goes back to zero replicas.

use api::{FunctionName, message};

use crate::{Action, LeaderMemory, PlacementAction, State, placement::FunctionPrecondition};

/// A function that had no replicas before a trial, and that does not fall asleep by itself.
#[derive(Clone, Debug)]
pub struct AtZero {
    name: FunctionName,
    version: u64,
    calls: u64,
}

impl AtZero {
    /// Notes the function `name` before it is woken. Returns `None` if there will be nothing to undo.
    pub fn of(state: &State, memory: &LeaderMemory, name: &FunctionName) -> Option<Self> {
        let function = state.function(name)?;
        (function.wanted == 0 && state.idle_limit(&function.spec).is_none()).then(|| Self {
            name: name.clone(),
            version: function.version,
            calls: memory.totals.total(state, name),
        })
    }

    /// Returns the action that scales the function to zero again, unless a call, a job or a user has wanted replicas since.
    pub fn restore(self, state: &State, memory: &LeaderMemory) -> Option<Action> {
        let function = state.function(&self.name)?;
        let is_wanted = memory.totals.total(state, &self.name) != self.calls
            || memory.jobs.crews.contains(&self.name)
            || function.wanted != function.replicas_when_woken()
            || (function.version != self.version && function.spec.scale_min().is_some());
        (!is_wanted).then(|| {
            Action::from(PlacementAction::Rescale {
                name: self.name,
                relies_on: FunctionPrecondition::of(function),
                scaled_by_load: function.scaled_by_load,
                replicas: 0,
                reason: message!("scaling.tried", "it was started only to try its latest version"),
            })
        })
    }
}
