//! Holds the tails, within limits for each function, each namespace and the node. Performs no I/O.

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    sync::{Arc, Weak},
};

use api::{
    FunctionName, ReplicaId, Timestamp,
    access::shares::LOG_SHARE_LABEL,
    functions::logs::LogsRequest,
    leader::sync::{DesiredReplica, Routes},
    tasks::is_task,
};
use tokio::sync::watch;

use super::{Line, Origin};

/// The size of a function's tail: about a thousand lines of average length.
pub(super) const FUNCTION_BYTES: usize = 192 << 10;

/// A namespace's tails hold this many seconds of output at the rate of its `logs` share: 1 MiB for a pupil.
const SHARE_SECONDS: usize = 16;

/// The most for any namespace. A tail may grow to this size while it is being read, so that a burst leaves no gap.
const NAMESPACE_BYTES: usize = NODE_BYTES / 2;

/// The size of all tails together: less than one small function uses.
const NODE_BYTES: usize = 8 << 20;

/// The tails of all functions that have run on this node.
#[derive(Debug, Default)]
pub(super) struct Store {
    tails: BTreeMap<FunctionName, Tail>,
    namespaces: BTreeMap<String, Account>,
    bytes: usize,
    /// Until the first orders arrive, the lines of every existing replica are accepted.
    has_orders: bool,
}

#[derive(Debug, Default)]
struct Account {
    bytes: usize,
    /// The `logs` share in bytes per second, unless it is unlimited.
    share: Option<usize>,
}

impl Account {
    fn limit(&self) -> usize {
        let share = self.share.unwrap_or(usize::MAX);
        share
            .saturating_mul(SHARE_SECONDS)
            .clamp(FUNCTION_BYTES, NAMESPACE_BYTES)
    }
}

#[derive(Debug, Default)]
struct Tail {
    /// When the function was first deployed, which tells it from its namesakes.
    created: Option<Timestamp>,
    /// The replicas in this node's orders.
    ordered: BTreeSet<Origin>,
    /// The replicas that may write. Each is listed for as long as the engine holds its permit.
    permits: BTreeMap<Origin, Weak<Origin>>,
    /// The newest version that was a task. Its lines stay private if the function stops being one.
    task_version: Option<u64>,
    /// The lines and their numbers.
    lines: VecDeque<(u64, Line)>,
    /// The gap that stands for all dropped lines, with the number of the last one.
    dropped: Option<(u64, Line)>,
    next: u64,
    bytes: usize,
    readers: watch::Sender<()>,
}

impl Tail {
    fn has_readers(&self) -> bool {
        self.readers.receiver_count() > 0
    }

    /// Forgets everything that may belong to a removed function.
    fn keep_only_ordered(&mut self) {
        self.permits.retain(|origin, _| self.ordered.contains(origin));
        self.lines.retain(|(_, line)| self.ordered.contains(&line.origin));
        self.lines.shrink_to_fit();
        self.dropped
            .take_if(|(_, gap)| !self.ordered.contains(&gap.origin));
        self.task_version
            .take_if(|version| self.ordered.iter().all(|origin| origin.version != *version));
        self.bytes = self.lines.iter().map(|(_, line)| line.bytes()).sum();
    }

    /// Whether the lines of `origin` belong in the response to `request`.
    fn shows(&self, origin: Origin, request: &LogsRequest) -> bool {
        let is_public = self.task_version < Some(origin.version);
        let is_allowed = match &request.identity {
            Some(identity) => {
                (self.created == Some(identity.created) || identity.replicas.contains(&origin.replica))
                    && (is_public || identity.may_read_tasks)
            }
            None => is_public || self.ordered.contains(&origin),
        };
        is_allowed && request.instance.is_none_or(|only| only == origin.replica)
    }
}

impl Store {
    /// Applies the leader's orders, and drops the tails of removed functions. `desired` is `None` if it is unchanged.
    pub(super) fn order(&mut self, routes: &Routes, desired: Option<&BTreeMap<ReplicaId, DesiredReplica>>) {
        if let Some(desired) = desired {
            self.set_ordered(desired);
        }
        if !self.has_orders {
            return;
        }
        self.tails.retain(|function, tail| {
            let route = routes.functions.get(function);
            let created = route.and_then(|route| route.created);
            if route.is_none() || tail.created != created {
                tail.created = created;
                tail.keep_only_ordered();
            }
            tail.permits.retain(|_, permit| permit.strong_count() > 0);
            tail.bytes > 0 || !tail.ordered.is_empty() || !tail.permits.is_empty() || tail.has_readers()
        });
        let mut used = BTreeMap::<&str, usize>::new();
        for (function, tail) in &self.tails {
            *used.entry(function.namespace()).or_default() += tail.bytes;
        }
        self.bytes = used.values().sum();
        self.namespaces.retain(|namespace, account| {
            let bytes = used.get(namespace.as_str());
            account.bytes = bytes.copied().unwrap_or(0);
            bytes.is_some()
        });
    }

    fn set_ordered(&mut self, desired: &BTreeMap<ReplicaId, DesiredReplica>) {
        self.has_orders = true;
        for tail in self.tails.values_mut() {
            tail.ordered.clear();
        }
        for (replica, DesiredReplica { spec, version, .. }) in desired {
            let tail = self.tails.entry(spec.name.clone()).or_default();
            tail.ordered.insert(Origin {
                replica: *replica,
                version: *version,
            });
            if is_task(spec) {
                tail.task_version = tail.task_version.max(Some(*version));
            }
            let share = spec
                .labels
                .get(LOG_SHARE_LABEL)
                .and_then(|share| share.parse().ok());
            self.account(&spec.name).share = share;
        }
    }

    fn account(&mut self, function: &FunctionName) -> &mut Account {
        self.namespaces
            .entry(function.namespace().to_owned())
            .or_default()
    }

    /// Lets `origin` write until the returned permit is dropped or the function is removed. The permit has no effect
    /// if the replica is not one of the function's.
    pub(super) fn permit(&mut self, function: &FunctionName, origin: Origin) -> Arc<Origin> {
        let tail = self.tails.entry(function.clone()).or_default();
        let existing = tail.permits.get(&origin).and_then(Weak::upgrade);
        let permit = existing.unwrap_or_else(|| Arc::new(origin));
        if !self.has_orders || tail.ordered.contains(&origin) {
            tail.permits.insert(origin, Arc::downgrade(&permit));
        }
        permit
    }

    /// Appends a line. If memory is short, the largest tail of the largest namespace loses its oldest lines, so that
    /// a flood cannot remove a quiet function's log.
    pub(super) fn push(&mut self, function: &FunctionName, line: Line) {
        let tail = self.tails.get_mut(function);
        let Some(tail) = tail.filter(|tail| tail.permits.contains_key(&line.origin)) else {
            return;
        };
        let bytes = line.bytes();
        tail.lines.push_back((tail.next, line));
        tail.next += 1;
        tail.bytes += bytes;
        tail.readers.send_replace(());
        self.bytes += bytes;
        self.account(function).bytes += bytes;
        self.trim(function);
        let limit = self.account(function).limit();
        while self.account(function).bytes > limit {
            self.shrink_largest(function.namespace());
        }
        while self.bytes > NODE_BYTES
            && let Some((namespace, _)) = self.namespaces.iter().max_by_key(|(_, account)| account.bytes)
        {
            self.shrink_largest(&namespace.clone());
        }
    }

    /// Cuts a tail to its usual size, unless it is being read.
    pub(super) fn trim(&mut self, function: &FunctionName) {
        if !self.has_readers(function) {
            self.shrink(function, FUNCTION_BYTES);
        }
    }

    /// Drops an eighth of the largest tail, so that the search is not repeated for every line.
    fn shrink_largest(&mut self, namespace: &str) {
        let tails = self
            .tails
            .iter()
            .filter(|(function, _)| function.namespace() == namespace);
        if let Some((function, tail)) = tails.max_by_key(|(_, tail)| tail.bytes) {
            let size = tail.bytes / 8 * 7;
            self.shrink(&function.clone(), size);
        }
    }

    fn shrink(&mut self, function: &FunctionName, size: usize) {
        let Some(tail) = self.tails.get_mut(function).filter(|tail| tail.bytes > size) else {
            return;
        };
        let before = tail.bytes;
        while tail.bytes > size
            && let Some((number, line)) = tail.lines.pop_front()
        {
            tail.bytes -= line.bytes();
            tail.dropped = Some((number, Line::gap(line.origin, line.time)));
        }
        tail.lines.shrink_to(2 * tail.lines.len());
        let freed = before - tail.bytes;
        self.bytes -= freed;
        self.account(function).bytes -= freed;
    }

    /// Registers a reader, which is notified of new lines. Line numbers stay valid while it exists.
    pub(super) fn subscribe(&mut self, function: &FunctionName) -> watch::Receiver<()> {
        self.tails
            .entry(function.clone())
            .or_default()
            .readers
            .subscribe()
    }

    pub(super) fn has_readers(&self, function: &FunctionName) -> bool {
        self.tails.get(function).is_some_and(Tail::has_readers)
    }

    /// Returns the lines for a new reader, and its cursor. Lines beyond the tail's usual size are left out, because
    /// they are kept only for other readers.
    pub(super) fn recent(&self, request: &LogsRequest) -> (Vec<Line>, u64) {
        let Some(tail) = self.tails.get(&request.function) else {
            return (Vec::new(), 0);
        };
        let mut bytes = 0;
        let left_out = tail.lines.iter().rfind(|(_, line)| {
            bytes += line.bytes();
            bytes > FUNCTION_BYTES
        });
        let left_out = left_out.or(tail.dropped.as_ref());
        let mut cursor = left_out.map_or(0, |(number, _)| number + 1);
        let shown = left_out.filter(|(_, line)| tail.shows(line.origin, request));
        let mut lines = Vec::from_iter(shown.map(|(_, line)| Line::gap(line.origin, line.time)));
        lines.extend(self.read(request, &mut cursor));
        (lines, cursor)
    }

    /// Returns the lines from number `cursor` on, and advances it. Dropped lines are replaced by one gap. At most
    /// [`FUNCTION_BYTES`] are returned at once, so that slow readers hold little memory.
    pub(super) fn read(&self, request: &LogsRequest, cursor: &mut u64) -> Vec<Line> {
        let Some(tail) = self.tails.get(&request.function) else {
            return Vec::new();
        };
        let mut lines = Vec::new();
        if let Some((number, gap)) = &tail.dropped
            && *number >= *cursor
        {
            // The dropped lines may have come from any replica.
            let replica = request.instance.unwrap_or(gap.origin.replica);
            let origin = Origin {
                replica,
                ..gap.origin
            };
            if tail.shows(origin, request) {
                lines.push(Line::gap(origin, gap.time));
            }
            *cursor = number + 1;
        }
        let first = tail.lines.partition_point(|(number, _)| *number < *cursor);
        let mut bytes = 0;
        for (number, line) in tail.lines.range(first..) {
            if tail.shows(line.origin, request) {
                bytes += line.bytes();
                if bytes > FUNCTION_BYTES {
                    break;
                }
                lines.push(line.clone());
            }
            *cursor = number + 1;
        }
        lines
    }

    /// Returns the requested replicas whose output the engine may still have.
    pub(super) fn writers(&self, request: &LogsRequest) -> Vec<Origin> {
        let Some(tail) = self.tails.get(&request.function) else {
            return Vec::new();
        };
        let origins = tail
            .permits
            .values()
            .filter_map(Weak::upgrade)
            .map(|permit| *permit);
        origins.filter(|origin| tail.shows(*origin, request)).collect()
    }

    /// Whether this node's orders include a requested replica.
    pub(super) fn is_ordered(&self, request: &LogsRequest) -> bool {
        let tail = self.tails.get(&request.function);
        tail.is_some_and(|tail| tail.ordered.iter().any(|origin| tail.shows(*origin, request)))
    }
}

#[cfg(test)]
mod tests;
