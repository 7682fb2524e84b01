//! Stores the records of scheduled runs, within limits for each namespace and for the bramble.

use std::{collections::BTreeMap, sync::Arc};

use api::{FunctionName, Revision, Timestamp, message, queue::events::EventKind};
use serde::{Deserialize, Serialize};

use super::{Bookmark, Run, RunHistory, put};
use crate::state::{
    activity::{About, Kind},
    apply::Change,
    outcome::{Refusal, Stale},
};

/// The limits of the histories. They must not change, because the results of stored commands depend on them.
pub(super) const NAMESPACE_BYTES: usize = 512 << 10;
pub(super) const TOTAL_BYTES: usize = 2 << 20;

/// The size of a record without its texts.
const RECORD_BYTES: usize = 128;

/// New and changed records of one function.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct RunChanges {
    /// When the function was first deployed, if it has no history yet. This tells it from its namesakes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) created: Option<Timestamp>,
    /// The time up to which the schedule has been dealt with, if that has changed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) fired: Option<Timestamp>,
    /// The bookmark for that time, if it differs from the stored one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) bookmark: Option<Bookmark>,
    pub(super) runs: Vec<Run>,
}

impl Change<'_> {
    /// Stores `changes`, unless one of their histories has changed after the revision `seen`.
    pub(crate) fn record_runs(
        &mut self,
        seen: Revision,
        changes: BTreeMap<FunctionName, RunChanges>,
    ) -> Result<(), Refusal> {
        for (name, changes) in &changes {
            let is_current = match (self.state.queue.runs.get(name), self.state.function(name)) {
                (Some(history), _) => history.revision <= seen.0,
                (None, function) => {
                    function.is_some_and(|function| Some(function.created) == changes.created)
                }
            };
            if !is_current {
                return Err(Refusal::Stale(Stale::Function(name.clone())));
            }
        }
        let revision = self.revision;
        for (name, changes) in changes {
            let queue = self.queue();
            queue
                .fired
                .extend(changes.fired.map(|fired| (name.clone(), fired)));
            let history = Arc::make_mut(queue.runs.entry(name.clone()).or_default());
            history.revision = revision;
            if changes.bookmark.is_some() {
                history.bookmark = changes.bookmark;
            }
            let mut reasons = Vec::new();
            for run in changes.runs {
                let was_settled = history.runs.iter().any(|old| old.id == run.id && !old.is_live());
                if run.result.is_failure() && !run.is_live() && !was_settled {
                    reasons.extend(run.reason());
                }
                put(&mut history.runs, run);
            }
            for reason in reasons {
                let text = message!(
                    "scheduled.failed",
                    "A scheduled run of {name} failed: {reason}.",
                    name,
                    reason
                );
                self.emit(EventKind::CallFailed, Some(&name), None, &text);
                self.record(Kind::CallFailed, About::function(name.clone()), text);
            }
        }
        trim(&mut self.queue().runs);
        Ok(())
    }
}

/// Shrinks the largest history of the largest namespace until the limits hold, so that one user's output cannot displace
/// another's.
fn trim(histories: &mut BTreeMap<FunctionName, Arc<RunHistory>>) {
    type Members<'a> = Vec<(usize, &'a mut Arc<RunHistory>)>;
    let mut namespaces = BTreeMap::<&str, (usize, Members<'_>)>::new();
    for (name, history) in histories {
        let (sum, members) = namespaces.entry(name.namespace()).or_default();
        let bytes = history.spare_bytes();
        *sum += bytes;
        members.push((bytes, history));
    }
    let mut total: usize = namespaces.values().map(|(sum, _)| sum).sum();
    while let Some((sum, members)) = namespaces.values_mut().max_by_key(|(sum, _)| *sum)
        && (total > TOTAL_BYTES || *sum > NAMESPACE_BYTES)
        && let Some((bytes, history)) = members.iter_mut().max_by_key(|(bytes, _)| *bytes)
    {
        Arc::make_mut(&mut **history).shrink();
        let freed = *bytes - history.spare_bytes();
        *bytes -= freed;
        *sum -= freed;
        total -= freed;
    }
}

impl Run {
    pub(super) fn text_bytes(&self) -> usize {
        // The id of a message repeats its arguments.
        let error = self.error.as_ref().map_or(0, |error| 2 * error.as_str().len());
        error + self.log.len() + self.response.len()
    }
}

impl RunHistory {
    /// Returns the positions of the records that may be dropped.
    fn droppable(&self) -> impl Iterator<Item = usize> {
        let earlier = self
            .runs
            .iter()
            .enumerate()
            .take(self.runs.len().saturating_sub(1));
        earlier.filter(|(_, run)| !run.is_live()).map(|(at, _)| at)
    }

    /// Returns the size that [`Self::shrink`] can free. The latest record and the live ones always stay, and are bounded
    /// by the number of functions.
    pub(super) fn spare_bytes(&self) -> usize {
        self.droppable().count() * RECORD_BYTES + self.runs.iter().map(Run::text_bytes).sum::<usize>()
    }

    /// Drops the oldest texts, or the oldest record if there are none.
    fn shrink(&mut self) {
        let oldest = self.droppable().next();
        if let Some(run) = self.runs.iter_mut().find(|run| run.text_bytes() > 0) {
            (run.error, run.log, run.response) = Default::default();
        } else if let Some(oldest) = oldest {
            self.runs.remove(oldest);
        }
    }
}
