//! Answers a controller's request for a function's log.

use std::{
    collections::BTreeMap,
    fmt,
    sync::{Arc, OnceLock},
    time::Duration,
};

use api::{
    ReplicaId,
    functions::logs::{LogLine, LogsRequest, RECENT},
};
use futures_util::{
    StreamExt,
    future::join_all,
    stream::{self, BoxStream},
};
use gateway::Masks;
use jiff::Timestamp;
use tokio::{
    sync::{mpsc, watch},
    time::timeout,
};

use super::{
    Line, Origin, Tails,
    masking::{LOOK_AHEAD, Masking},
    merge::Merge,
    source::{LogSelection, Output, Source, ago},
    store::FUNCTION_BYTES,
};

/// The number of lines buffered for a slow client.
const BUFFERED_LINES: usize = 64;

/// How long the engine may stay silent before a request is answered from the tail alone.
const ENGINE_TIMEOUT: Duration = Duration::from_secs(4);

const GAP: &str = "bramble: some lines are missing here, because a Pi keeps only the end of each log";
const ENGINE_SILENT: &str =
    "bramble: Docker is not responding, so this log shows only the lines that the Pi has in memory";

/// Serves the logs of the functions that have run on this node. Clones share them.
#[derive(Clone)]
pub struct Logs {
    tails: Tails,
    masks: Masks,
    engine: Arc<OnceLock<Arc<dyn Source>>>,
}

impl fmt::Debug for Logs {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Logs").finish_non_exhaustive()
    }
}

impl Logs {
    /// Serves the lines in `tails`.
    pub fn new(tails: Tails) -> Self {
        Self {
            tails,
            masks: Masks::default(),
            engine: Arc::default(),
        }
    }

    /// Masks each function's secrets in its lines.
    #[must_use]
    pub(crate) fn with_masks(self, masks: Masks) -> Self {
        Self { masks, ..self }
    }

    /// Also serves the longer history that `engine` has of its replicas.
    pub(crate) fn read_from(&self, engine: Arc<impl Source + 'static>) {
        _ = self.engine.set(engine);
    }

    /// Streams the requested lines. In follow mode, the stream has every line from now on, or marks the gap.
    pub fn read(&self, mut request: LogsRequest) -> BoxStream<'static, LogLine> {
        if request.tail.is_none() && request.since.is_none() {
            request.since = Some(ago(RECENT));
        }
        let since = i64::try_from(request.since.unwrap_or_default().millis()).ok();
        let since = since.and_then(|ms| Timestamp::from_millisecond(ms).ok());
        let limit = request.tail.and_then(|tail| usize::try_from(tail).ok());
        let changes = self.tails.subscribe(&request.function);
        let (kept, cursor) = self.tails.lock().recent(&request);
        let (sender, mut lines) = mpsc::channel(BUFFERED_LINES);
        let mut reader = Reader {
            logs: self.clone(),
            merge: Merge::new(Timestamp::now(), since.unwrap_or(Timestamp::MAX), limit),
            masking: Masking::default(),
            request,
            sender: sender.clone(),
        };
        tokio::spawn(async move {
            tokio::select! {
                () = reader.run(kept, cursor, changes) => {}
                () = sender.closed() => {}
            }
            reader.logs.tails.lock().trim(&reader.request.function);
        });
        stream::poll_fn(move |context| lines.poll_recv(context)).boxed()
    }
}

/// The engine's history of one replica.
struct History {
    first_lines: Vec<Line>,
    /// The remaining lines, if the history is longer than a tail. They are streamed to limit memory use.
    rest: Option<Output>,
}

struct Reader {
    logs: Logs,
    request: LogsRequest,
    merge: Merge,
    masking: Masking,
    sender: mpsc::Sender<LogLine>,
}

impl Reader {
    async fn run(&mut self, kept: Vec<Line>, mut cursor: u64, mut changes: watch::Receiver<()>) {
        if self.request.tail != Some(0) {
            self.send_earlier(kept).await;
        }
        if !self.request.follow {
            return;
        }
        loop {
            let lines = self.logs.tails.lock().read(&self.request, &mut cursor);
            if lines.is_empty() && changes.changed().await.is_err() {
                return;
            }
            self.send_admitted(lines).await;
        }
    }

    async fn send_earlier(&mut self, kept: Vec<Line>) {
        let origins = self.logs.tails.lock().writers(&self.request);
        let mut fetches = Vec::new();
        for origin in &origins {
            fetches.push(self.fetch(*origin));
        }
        let histories = join_all(fetches).await;
        let mut is_silent = origins.is_empty() && self.is_engine_silent().await;
        let mut by_origin = BTreeMap::<Origin, Vec<Line>>::new();
        for line in kept {
            by_origin.entry(line.origin).or_default().push(line);
        }
        let mut lines = Vec::new();
        let mut unfinished = Vec::new();
        for (&origin, history) in origins.iter().zip(histories) {
            let Some(History {
                mut first_lines,
                rest,
            }) = history
            else {
                is_silent = true;
                continue;
            };
            let kept = by_origin.remove(&origin).unwrap_or_default();
            if let Some(rest) = rest {
                self.merge.cut_off(&first_lines[0]);
                let start = first_lines[0].time;
                let (mut earlier, kept): (Vec<_>, Vec<_>) =
                    kept.into_iter().partition(|line| line.time < start);
                first_lines.retain(|line| self.merge.record(line));
                earlier.retain(|line| self.merge.admits(line, Timestamp::now()));
                lines.append(&mut earlier);
                lines.append(&mut first_lines);
                unfinished.push((origin, rest, kept));
            } else {
                lines.extend(self.merge.combine(kept, first_lines));
            }
        }
        for kept in by_origin.into_values() {
            lines.extend(self.merge.combine(kept, Vec::new()));
        }
        lines.sort_by_key(|line| line.time);
        self.send_all(&lines).await;
        for (origin, rest, kept) in unfinished {
            is_silent = is_silent || self.send_rest(origin, rest).await.is_none();
            self.send_admitted(kept).await;
        }
        let notice = match self.logs.engine.get() {
            _ if is_silent => Some(ENGINE_SILENT.to_owned()),
            Some(engine) if !origins.is_empty() => engine.notice(self.request.function.namespace()),
            _ => None,
        };
        if let Some(notice) = notice {
            let replica = origins.last().map(|origin| origin.replica);
            self.send_text(replica, Timestamp::now(), &notice).await;
        }
    }

    /// Starts to read a replica's history. Returns `None` if the engine does not respond.
    async fn fetch(&self, origin: Origin) -> Option<History> {
        let selection = LogSelection {
            tail: self.request.tail,
            since: self.request.since,
            follow: false,
        };
        let mut output = match self.logs.engine.get() {
            Some(engine) => timeout(ENGINE_TIMEOUT, engine.history(origin.replica, selection))
                .await
                .ok()??,
            None => stream::empty().boxed(),
        };
        let mut first_lines = Vec::new();
        let mut bytes = 0;
        while bytes <= FUNCTION_BYTES
            && let Some(line) = timeout(ENGINE_TIMEOUT, output.next()).await.ok()?
        {
            let line = Line::from_engine(origin, &line);
            bytes += line.bytes();
            first_lines.push(line);
        }
        let rest = (bytes > FUNCTION_BYTES).then_some(output);
        Some(History { first_lines, rest })
    }

    /// Sends the rest of a long history. Returns `None` if the engine stops responding.
    async fn send_rest(&mut self, origin: Origin, mut rest: Output) -> Option<()> {
        let mut held = Vec::new();
        let outcome = loop {
            let line = match timeout(ENGINE_TIMEOUT, rest.next()).await {
                Ok(Some(line)) => Line::from_engine(origin, &line),
                Ok(None) => break Some(()),
                Err(_) => break None,
            };
            if self.merge.record(&line) {
                held.push(line);
            }
            if held.len() > LOOK_AHEAD {
                let first = held.remove(0);
                self.send(&first, &held).await;
            }
        };
        self.send_all(&held).await;
        outcome
    }

    /// Whether the function has a replica here, and the engine does not respond.
    async fn is_engine_silent(&self) -> bool {
        let is_ordered = self.logs.tails.lock().is_ordered(&self.request);
        match self.logs.engine.get() {
            Some(engine) if is_ordered => timeout(ENGINE_TIMEOUT, engine.responds()).await != Ok(true),
            _ => false,
        }
    }

    async fn send_admitted(&mut self, mut lines: Vec<Line>) {
        lines.retain(|line| self.merge.admits(line, Timestamp::now()));
        self.send_all(&lines).await;
    }

    async fn send_all(&mut self, lines: &[Line]) {
        for (at, line) in lines.iter().enumerate() {
            self.send(line, &lines[at + 1..]).await;
        }
    }

    async fn send(&mut self, line: &Line, later: &[Line]) {
        let text = line.text.as_deref().unwrap_or(GAP);
        let text = match self.logs.masks.get(&self.request.function) {
            Some(mask) if line.text.is_some() => self.masking.line(&mask, line.origin, text, later),
            _ => text.into(),
        };
        self.send_text(Some(line.origin.replica), line.time, &text).await;
    }

    async fn send_text(&self, replica: Option<ReplicaId>, time: Timestamp, text: &str) {
        let line = self.request.line(replica, format!("{time:.9}"), text.to_owned());
        // If the client has left, this task is about to be cancelled.
        _ = self.sender.send(line).await;
    }
}

#[cfg(test)]
mod tests {
    use api::FunctionName;
    use futures_util::{FutureExt, future::BoxFuture};

    use super::*;
    use crate::logs::OutputLine;

    /// An engine whose history has this many lines, or that hangs.
    struct Stub(Option<i64>);

    fn at(second: i64) -> Timestamp {
        Timestamp::from_second(second).unwrap()
    }

    impl Source for Stub {
        fn history(&self, _: ReplicaId, _: LogSelection) -> BoxFuture<'_, Option<Output>> {
            let line = |number: i64| OutputLine {
                time: at(number).to_string(),
                text: number.to_string(),
            };
            match self.0 {
                Some(count) => std::future::ready(Some(stream::iter(0..count).map(line).boxed())).boxed(),
                None => std::future::pending().boxed(),
            }
        }

        fn responds(&self) -> BoxFuture<'_, bool> {
            std::future::pending().boxed()
        }

        fn notice(&self, _: &str) -> Option<String> {
            None
        }
    }

    /// Writes `count` lines, and reads the log.
    async fn read(engine: Stub, count: i64) -> Vec<String> {
        let logs = Logs::new(Tails::default());
        _ = logs.engine.set(Arc::new(engine));
        let function = FunctionName::new("env", "").unwrap();
        let writer = logs.tails.writer(
            &function,
            Origin {
                replica: ReplicaId(1),
                version: 1,
            },
        );
        for number in 0..count {
            writer.write(at(number), &number.to_string());
        }
        let request = LogsRequest {
            function,
            instance: None,
            tail: None,
            since: Some(api::Timestamp::default()),
            follow: false,
            identity: None,
        };
        logs.read(request).map(|line| line.text).collect().await
    }

    #[tokio::test(start_paused = true)]
    async fn hung_engine_is_named_after_the_kept_lines() {
        assert_eq!(read(Stub(None), 2).await, ["0", "1", ENGINE_SILENT]);
    }

    #[tokio::test(start_paused = true)]
    async fn existing_replica_has_more_history_than_the_tail() {
        let all: Vec<_> = (0..5000).map(|number| number.to_string()).collect();
        assert_eq!(read(Stub(Some(4990)), 5000).await, all);
        let kept = read(Stub(Some(0)), 5000).await;
        assert_eq!(kept[0], GAP);
        assert!(all.ends_with(&kept[1..]) && kept.len() > 1000);
    }
}
