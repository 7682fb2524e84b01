//! Collects a function's log from all nodes. Nodes without a replica are included, because they keep the lines of
//! earlier replicas, and the function may move there.

use std::{
    collections::BTreeMap,
    io,
    time::{Duration, Instant, SystemTime},
};

use api::{
    NodeId, Timestamp,
    encoding::versioned::encode,
    functions::logs::{FunctionIdentity, LOGS_PATH, LogsRequest, MAX_LINE_BYTES},
};
use axum::body::Bytes;
use cluster::{access::visibility::manages_namespace, nodes::NodePhase};
use futures_util::{
    StreamExt, TryStreamExt,
    stream::{self, BoxStream, SelectAll},
};
use http::Request;
use http_body_util::BodyExt;
use serde::Deserialize;
use tokio::time::{Interval, MissedTickBehavior, interval, sleep_until, timeout};
use tokio_util::{
    codec::{FramedRead, LinesCodec},
    io::StreamReader,
};
use transport::{Client, Peer};

use super::log_order::ReorderBuffer;
use crate::leader::Bramble;

/// The maximum length of a JSON line, which allows for a fully escaped log line and the other fields.
const MAX_JSON_BYTES: usize = 6 * MAX_LINE_BYTES + 1024;

/// How often a log stream in follow mode checks for nodes that have joined or come back online.
const CHECK_INTERVAL: Duration = Duration::from_secs(2);

/// How long a node may take to accept a request.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(4);

/// How long a node may pause between existing lines. This is longer than a node waits for Docker.
const LINE_TIMEOUT: Duration = Duration::from_secs(10);

/// Nodes accept only small requests, so a request names at most this many replicas.
const MAX_NAMED_REPLICAS: usize = 128;

/// A line that is less than this much older than the newest one counts as repeated when a stream is resumed.
const OVERLAP: Duration = Duration::from_secs(1);

/// Collects the lines of all nodes.
pub(super) struct LogCollector {
    bramble: Bramble,
    bulk: Client,
    user: String,
    request: LogsRequest,
    started: Timestamp,
    /// When the function was first deployed. `None` until the first streams are opened.
    created: Option<Timestamp>,
    streams: SelectAll<BoxStream<'static, (NodeId, Event)>>,
    nodes: BTreeMap<NodeId, Progress>,
    /// Lines that are held back in case another replica sends earlier ones.
    buffer: ReorderBuffer,
    check_interval: Interval,
}

/// An item from a node's stream.
enum Event {
    Opened,
    Line(String),
    Ended,
    Failed,
}

#[derive(Clone, Copy, Default, PartialEq)]
enum Link {
    #[default]
    Closed,
    Opening,
    Open,
}

/// The state of one node's stream.
#[derive(Default)]
struct Progress {
    link: Link,
    /// The time of the newest line, by the node's own clock.
    newest: Option<Timestamp>,
    /// The value of `newest` when the stream was last opened.
    resumed_after: Option<Timestamp>,
    /// Whether the log already mentions the current interruption.
    is_gap_marked: bool,
}

impl Progress {
    /// Records a line's time, and returns whether the line is new.
    fn advance(&mut self, written: Timestamp) -> bool {
        // A much earlier time means that the node's clock was set back.
        let is_just_before = |time: Timestamp| written <= time && time.since(written) < OVERLAP;
        if !self.newest.is_some_and(is_just_before) {
            self.newest = Some(written);
        }
        !self.resumed_after.is_some_and(is_just_before)
    }
}

/// The timestamp field of a JSON log line, parsed for sorting.
#[derive(Deserialize)]
struct LineTimestamp<'a> {
    timestamp: &'a str,
}

fn now() -> Timestamp {
    Timestamp::default().after(SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default())
}

impl LogCollector {
    /// Requests the log for `user`. If only new lines are wanted, this waits for the nodes to accept, so that a call
    /// made after the response has started is in the log.
    pub(super) async fn open(bramble: Bramble, bulk: Client, user: String, request: LogsRequest) -> Self {
        let mut check_interval = interval(CHECK_INTERVAL);
        check_interval.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut collector = Self {
            bramble,
            bulk,
            user,
            request,
            started: now(),
            created: None,
            streams: SelectAll::new(),
            nodes: BTreeMap::new(),
            buffer: ReorderBuffer::default(),
            check_interval,
        };
        collector.open_streams();
        while collector.request.tail == Some(0)
            && collector.nodes.values().any(|node| node.link == Link::Opening)
            && !collector.buffer.is_full()
            && let Some((id, event)) = collector.streams.next().await
        {
            collector.handle(id, event);
        }
        collector
    }

    /// Opens a stream from every running node that does not have one.
    fn open_streams(&mut self) {
        let state = self.bramble.state();
        let name = &self.request.function;
        let Some(created) = state.function(name).map(|function| function.created) else {
            return;
        };
        let previous = self.created.replace(created);
        if previous != self.created {
            // The streams belong to a removed function with the same name.
            self.streams.clear();
            self.nodes.clear();
        }
        for (id, node) in state.nodes() {
            let id = *id;
            let progress = self.nodes.entry(id).or_default();
            if node.phase != NodePhase::Up || progress.link != Link::Closed {
                continue;
            }
            progress.link = Link::Opening;
            progress.resumed_after = progress.newest;
            let mut request = self.request.clone();
            if previous.is_some() {
                // A stream that opens late has to deliver everything since the client's request.
                let start = request.tail.take().map(|_| self.started).max(request.since);
                let resume_at = progress
                    .newest
                    .map(|newest| newest.after(Duration::from_millis(1)));
                request.since = resume_at.or(start);
            }
            // A draining replica may belong to a removed namesake.
            let replicas = state
                .replicas_of(name)
                .filter(|(_, replica)| replica.node == id && !replica.is_draining());
            request.identity = Some(FunctionIdentity {
                created,
                replicas: replicas.map(|(id, _)| id).take(MAX_NAMED_REPLICAS).collect(),
                may_read_tasks: manages_namespace(&state, &self.user, name.namespace()),
            });
            let peer = Peer {
                id,
                address: node.facts.address,
            };
            let events = stream::once(fetch(self.bulk.clone(), peer, request)).flatten();
            self.streams.push(events.map(move |event| (id, event)).boxed());
        }
    }

    /// Returns the next line, or `None` after the last one.
    pub(super) async fn next(&mut self) -> Option<String> {
        let follows = self.request.follow;
        loop {
            let due = if follows { self.buffer.due() } else { None };
            if self.buffer.is_full() || due.is_some_and(|due| due <= Instant::now()) {
                return self.buffer.pop();
            }
            tokio::select! {
                Some((id, event)) = self.streams.next(), if !self.streams.is_empty() => self.handle(id, event),
                () = sleep_until(due.unwrap_or_else(Instant::now).into()), if due.is_some() => {}
                _ = self.check_interval.tick(), if follows => self.open_streams(),
                // All streams have ended.
                else => return self.buffer.pop(),
            }
        }
    }

    fn handle(&mut self, id: NodeId, event: Event) {
        let progress = self.nodes.entry(id).or_default();
        match event {
            Event::Opened => {
                progress.link = Link::Open;
                progress.is_gap_marked = false;
            }
            Event::Line(line) => {
                let written = serde_json::from_str(&line)
                    .ok()
                    .and_then(|LineTimestamp { timestamp }| Timestamp::from_rfc3339(timestamp))
                    .or(progress.newest)
                    .unwrap_or_default();
                if progress.advance(written) {
                    self.buffer.push(line, written, Instant::now());
                }
            }
            Event::Ended if !self.request.follow => {}
            Event::Ended | Event::Failed => {
                progress.link = Link::Closed;
                self.mark_gap(id);
            }
        }
    }

    /// Adds a notice about a lost node, if the function is known to have run there.
    fn mark_gap(&mut self, id: NodeId) {
        let state = self.bramble.state();
        let progress = self.nodes.entry(id).or_default();
        let replica = state
            .replicas_of(&self.request.function)
            .find_map(|(replica, placed)| {
                let is_wanted = self.request.instance.is_none_or(|only| only == replica);
                (placed.node == id && is_wanted).then_some(replica)
            });
        if progress.is_gap_marked || (replica.is_none() && progress.newest.is_none()) {
            return;
        }
        progress.is_gap_marked = true;
        let node = state.node(id).map_or("a Pi", |node| node.facts.name.as_str());
        let text = format!("bramble: some lines may be missing, because {node} is not responding");
        let time = now();
        if let Ok(line) = serde_json::to_string(&self.request.line(replica, time.to_rfc3339(), text)) {
            self.buffer.push(line, time, Instant::now());
        }
    }
}

/// Requests one node's lines. The last event is [`Event::Ended`] or [`Event::Failed`].
async fn fetch(bulk: Client, peer: Peer, request: LogsRequest) -> BoxStream<'static, Event> {
    let patience = if request.follow {
        Duration::MAX
    } else {
        LINE_TIMEOUT
    };
    let request = Request::post(LOGS_PATH)
        .body(transport::Body::from(Bytes::from(encode(&request))))
        .expect("a constant path");
    let response = match timeout(CONNECT_TIMEOUT, bulk.request(peer, request)).await {
        Ok(Ok(response)) if response.status().is_success() => response,
        _ => return stream::iter([Event::Failed]).boxed(),
    };
    let bytes = response.into_body().into_data_stream().map_err(io::Error::other);
    let codec = LinesCodec::new_with_max_length(MAX_JSON_BYTES);
    let lines = FramedRead::new(StreamReader::new(bytes), codec).boxed();
    let events = stream::unfold(Some(lines), move |lines| async move {
        let mut lines = lines?;
        Some(match timeout(patience, lines.next()).await {
            Ok(Some(Ok(line))) => (Event::Line(line), Some(lines)),
            Ok(None) => (Event::Ended, None),
            _ => (Event::Failed, None),
        })
    });
    stream::iter([Event::Opened]).chain(events).boxed()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reopened_stream_repeats_no_line() {
        let mut progress = Progress::default();
        for millis in [5100, 5300, 5200] {
            assert!(progress.advance(Timestamp::from_millis(millis)));
        }
        progress.resumed_after = progress.newest;
        let is_new = [5100, 5300, 5200, 5301].map(|millis| progress.advance(Timestamp::from_millis(millis)));
        assert_eq!(is_new, [false, false, false, true]);
    }
}
