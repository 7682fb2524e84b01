//! Streams the logs of this node's replicas to the controller that requests them for a user.
//!
//! The lines come from the engine. This module selects, labels and merges them, and stores nothing.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
    sync::{Arc, OnceLock},
    time::Duration,
};

use api::{
    FunctionName, ReplicaId,
    functions::logs::{LogLine, LogsRequest, RECENT},
};
use futures_util::{FutureExt, StreamExt, future::BoxFuture, stream, stream::BoxStream};
use tokio::{
    sync::mpsc,
    time::{MissedTickBehavior, interval},
};

use crate::engine::{Engine, LogSelection, ObservedReplica, OutputLine, State, ago};

/// The number of lines buffered for a slow reader. When the buffer is full, the engine waits.
const BUFFERED_LINES: usize = 64;

/// How often a log stream in follow mode checks for newly started replicas.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// A source of replica logs. Every engine implements it.
trait Source: Send + Sync {
    /// Returns the local replicas of `function`, each with the id of its run.
    fn runs(&self, function: &FunctionName) -> BoxFuture<'_, BTreeSet<(ReplicaId, String)>>;
    fn read(
        &self,
        replica: ReplicaId,
        selection: LogSelection,
    ) -> BoxFuture<'_, BoxStream<'static, OutputLine>>;
}

impl<E: Engine> Source for E {
    fn runs(&self, function: &FunctionName) -> BoxFuture<'_, BTreeSet<(ReplicaId, String)>> {
        let function = function.clone();
        async move { runs_of(&function, self.list().await.unwrap_or_else(|_| BTreeMap::new())) }.boxed()
    }

    fn read(
        &self,
        replica: ReplicaId,
        selection: LogSelection,
    ) -> BoxFuture<'_, BoxStream<'static, OutputLine>> {
        async move {
            let lines = self.logs(replica, selection).await;
            lines.unwrap_or_else(|_| stream::empty().boxed())
        }
        .boxed()
    }
}

/// Returns the started replicas of `function` with their run ids. Replicas that are created but not started are
/// omitted, because the engine would close their log streams immediately.
fn runs_of(
    function: &FunctionName,
    replicas: BTreeMap<ReplicaId, ObservedReplica>,
) -> BTreeSet<(ReplicaId, String)> {
    replicas
        .into_iter()
        .filter(|(_, seen)| seen.function == *function && seen.state != State::Created)
        .map(|(id, seen)| (id, seen.run))
        .collect()
}

/// Serves the logs of this node's replicas. Clones share the same log source.
#[derive(Clone, Default)]
pub struct Logs(Arc<OnceLock<Arc<dyn Source>>>);

impl fmt::Debug for Logs {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Logs").finish_non_exhaustive()
    }
}

impl Logs {
    /// Starts reading logs from the replicas of `engine`.
    pub(crate) fn read_from(&self, engine: Arc<impl Engine>) {
        _ = self.0.set(engine);
    }

    /// Streams the requested log lines. In follow mode, the stream continues until it is dropped.
    pub fn read(&self, request: LogsRequest) -> BoxStream<'static, LogLine> {
        let Some(source) = self.0.get().cloned() else {
            return stream::empty().boxed();
        };
        let (sender, lines) = mpsc::channel(BUFFERED_LINES);
        tokio::spawn(async move {
            tokio::select! {
                () = read_all(source, &request, &sender) => {}
                () = sender.closed() => {}
            }
        });
        stream::unfold(lines, |mut lines| async {
            let line = lines.recv().await?;
            Some((line, lines))
        })
        .boxed()
    }
}

async fn read_all(source: Arc<dyn Source>, request: &LogsRequest, sender: &mpsc::Sender<LogLine>) {
    let mut selection = LogSelection {
        tail: request.tail,
        since: request.since,
        follow: request.follow,
    };
    if selection.tail.is_none() && selection.since.is_none() {
        selection.since = Some(ago(RECENT));
    }
    let is_wanted = |replica: ReplicaId| request.instance.is_none_or(|only| only == replica);
    let mut streams = stream::SelectAll::new();
    let mut known = BTreeSet::new();
    let mut poll = interval(POLL_INTERVAL);
    poll.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        tokio::select! {
            Some((replica, line)) = streams.next() => {
                let line = to_log_line(&request.function, replica, line);
                if sender.send(line).await.is_err() {
                    return;
                }
            }
            _ = poll.tick(), if request.follow || known.is_empty() => {
                let runs = source.runs(&request.function).await;
                let new: Vec<_> = runs.difference(&known).filter(|(id, _)| is_wanted(*id)).cloned().collect();
                for (replica, _) in &new {
                    let lines = source.read(*replica, selection).await;
                    streams.push(lines.map({ let replica = *replica; move |line| (replica, line) }).boxed());
                }
                if new.is_empty() && !request.follow {
                    return;
                }
                known.extend(new);
                // For replicas that start later, read the whole log instead of only its tail.
                selection.tail = None;
            }
            else => return,
        }
    }
}

fn to_log_line(function: &FunctionName, replica: ReplicaId, line: OutputLine) -> LogLine {
    LogLine {
        name: function.name().to_owned(),
        namespace: function.namespace().to_owned(),
        instance: replica.to_string(),
        timestamp: line.time,
        text: line.text,
    }
}

#[cfg(test)]
mod tests {
    use api::{Generation, access::namespaces::Egress};

    use super::*;
    use crate::engine::ExitInfo;

    #[test]
    fn logs_are_read_from_started_and_exited_replicas() {
        let function = FunctionName::new("env", "").unwrap();
        let seen = |state| ObservedReplica {
            function: function.clone(),
            version: 1,
            generation: Generation::default(),
            grace: Duration::ZERO,
            memory: api::Memory::ZERO,
            egress: Egress::ALL,
            run: "a".to_owned(),
            state,
        };
        let is_read = |state| !runs_of(&function, [(ReplicaId(1), seen(state))].into()).is_empty();
        let address = ([127, 0, 0, 1], 8080).into();
        assert!(
            !is_read(State::Created),
            "the replica should be picked up later without losing lines"
        );
        assert!(is_read(State::Running { address }) && is_read(State::Frozen { address }));
        assert!(is_read(State::Exited(ExitInfo::default())));
        let other = FunctionName::new("other", "").unwrap();
        assert!(runs_of(&other, [(ReplicaId(1), seen(State::Running { address }))].into()).is_empty());
    }
}
