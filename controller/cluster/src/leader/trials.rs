//! What the replicas' reports say about a function's latest version.

use api::FunctionName;

use super::memory::LeaderMemory;
use crate::{
    functions::{fallback::has_worked, versions::Evidence},
    state::State,
};

impl LeaderMemory {
    /// Returns whether the latest version of the function `name` is worth keeping when another replaces it.
    pub fn evidence(&self, state: &State, name: &FunctionName) -> Option<Evidence> {
        let function = state.function(name)?;
        let replicas = state.replicas_of(name);
        let replicas = replicas.filter(|(_, replica)| replica.version == function.version);
        let tried = replicas.filter_map(|(id, replica)| self.report(replica.node, id)?.tried.as_ref());
        let tried = tried.filter(|tried| Some(tried.version) >= function.code_number());
        let has_loaded = tried.map(|tried| tried.error.is_none()).min();
        let works = if function.fallback_code().is_some() {
            has_loaded == Some(true) && function.active_fallback().is_none()
        } else {
            has_loaded != Some(false) && has_worked(state, function)
        };
        let number = function.number();
        Some(Evidence { number, works })
    }
}
