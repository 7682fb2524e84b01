//! The interface through which logs read an engine's history.

use std::time::{Duration, SystemTime};

use api::{ReplicaId, Timestamp};
use futures_util::{future::BoxFuture, stream::BoxStream};

pub(crate) type Output = BoxStream<'static, OutputLine>;

/// The part of an engine that logs need, as a trait object.
pub(crate) trait Source: Send + Sync {
    fn history(&self, replica: ReplicaId, selection: LogSelection) -> BoxFuture<'_, Option<Output>>;
    fn responds(&self) -> BoxFuture<'_, bool>;
    fn notice(&self, namespace: &str) -> Option<String>;
}

/// Selects lines of a replica's output.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LogSelection {
    /// The maximum number of recent lines.
    pub tail: Option<u32>,
    /// Only lines since this time.
    pub since: Option<Timestamp>,
    /// Whether to continue with new lines as they are written. Only the logs of containers can be followed.
    pub follow: bool,
}

/// Returns the time `age` ago on this node's clock, which also timestamps its log lines.
pub(crate) fn ago(age: Duration) -> Timestamp {
    let now = SystemTime::now()
        .duration_since(SystemTime::UNIX_EPOCH)
        .unwrap_or_default();
    let ms = now.saturating_sub(age).as_millis();
    Timestamp::from_millis(u64::try_from(ms).unwrap_or(0))
}

/// One line that a replica wrote.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OutputLine {
    /// When the line was written, in RFC 3339 format.
    pub time: String,
    /// The text, without the line ending.
    pub text: String,
}
