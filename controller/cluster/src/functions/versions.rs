//! A function's versions. A version is its code, deployed files, packages and settings together. Its access rules and the
//! files that runs write belong to the function instead.
//!
//! Every change that a user makes is wrapped in [`VersionAction::PutVersion`], which keeps the replaced version as the
//! [fallback](super::fallback) and in the [`History`].

mod action;
mod apply;
pub mod history;
mod kept;
pub mod rollback;

pub use action::{DeployedFiles, Evidence, Extras, Origin, VersionAction, changed_function};
pub use history::History;
pub use kept::KeptVersion;

use crate::functions::Function;

impl Function {
    /// Returns the number of the latest version, which is the revision that created it. Runs do not change it.
    pub fn number(&self) -> u64 {
        let saved = self.source.iter().filter(|source| !source.by_run);
        let saved = saved.map(|source| source.first_version());
        saved.fold(self.version.max(self.history.number), u64::max)
    }

    /// Returns the lowest version of the source code that has the latest version's code and deployed files.
    pub fn code_number(&self) -> Option<u64> {
        Some(self.source.as_ref()?.version.min(self.number()))
    }

    /// Whether a replica with the latest settings runs the latest version if its source code has the version `code`.
    pub(crate) fn is_latest_code(&self, code: u64) -> bool {
        // Such a replica never had code from before its settings.
        self.number() == self.version || Some(code) >= self.code_number()
    }
}
