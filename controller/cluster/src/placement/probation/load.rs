//! What a replica's report says about a function's latest code.

use api::{Message, leader::sync::ReplicaReport};

use crate::{functions::Function, placement::Replica, state::State};

/// The result of loading a function's latest code.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Load<'a> {
    /// It has not been tried.
    Pending,
    /// It has loaded, or the function runs an image.
    Done,
    /// It cannot be loaded, for this reason.
    Failed(&'a Message),
}

impl<'a> Load<'a> {
    /// Reads the `report` about a `replica` that has the function's latest settings.
    pub(crate) fn of(
        state: &State,
        function: &Function,
        replica: &Replica,
        report: Option<&'a ReplicaReport>,
    ) -> Self {
        if function.source.is_none() {
            return Self::Done;
        }
        let Some(report) = report else {
            return Self::Pending;
        };
        // A node of the previous release tries nothing.
        let tries = || {
            state
                .node(replica.node)
                .is_none_or(|node| node.facts.is_current())
        };
        match &report.tried {
            Some(tried) if function.is_latest_code(tried.version) => {
                let error = tried.error.as_ref();
                error.map_or(Self::Done, |error| Self::Failed(&error.text))
            }
            None if report.source.is_some_and(|code| function.is_latest_code(code)) && !tries() => Self::Done,
            _ => Self::Pending,
        }
    }

    /// Returns the reason if the code cannot be loaded.
    pub(crate) fn error(self) -> Option<&'a Message> {
        match self {
            Self::Failed(error) => Some(error),
            Self::Pending | Self::Done => None,
        }
    }
}

/// Returns the reason why a replica could not load the code that it tried last, whichever version that was.
pub(crate) fn last_error(report: Option<&ReplicaReport>) -> Option<&Message> {
    Some(&report?.tried.as_ref()?.error.as_ref()?.text)
}
