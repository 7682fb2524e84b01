//! A streaming response, such as log lines or live events.

use std::{
    cell::RefCell,
    collections::BTreeMap,
    sync::mpsc::{self, RecvTimeoutError},
    time::{Duration, Instant},
};

use http::{HeaderMap, Response, StatusCode};
use http_body_util::BodyExt;
use hyper::body::Incoming;
use serde_json::Value;
use tokio::task::JoinHandle;

/// A response that is read line by line in the background. Dropping it closes the connection.
#[derive(Debug)]
pub struct StreamingResponse {
    pub status: StatusCode,
    pub headers: HeaderMap,
    pub(crate) lines: mpsc::Receiver<String>,
    /// The lines read so far, for the failure message if a wait times out.
    read: RefCell<Vec<String>>,
    reader: JoinHandle<()>,
}

impl Drop for StreamingResponse {
    fn drop(&mut self) {
        self.reader.abort();
    }
}

impl StreamingResponse {
    /// Starts to read `response` on the current runtime.
    pub(crate) fn new(response: Response<Incoming>) -> Self {
        let (parts, mut body) = response.into_parts();
        let (sender, lines) = mpsc::channel();
        let reader = tokio::spawn(async move {
            let mut buffer = Vec::new();
            while let Some(Ok(frame)) = body.frame().await {
                buffer.extend_from_slice(frame.data_ref().map_or(&[][..], |data| data));
                while let Some(end) = buffer.iter().position(|byte| *byte == b'\n') {
                    let line: Vec<u8> = buffer.drain(..=end).collect();
                    let line = String::from_utf8_lossy(&line[..end]).into_owned();
                    if sender.send(line).is_err() {
                        return;
                    }
                }
            }
        });
        Self {
            status: parts.status,
            headers: parts.headers,
            lines,
            read: RefCell::default(),
            reader,
        }
    }

    /// Returns the next line, or `None` at the end of the stream.
    pub fn line(&self) -> Option<String> {
        match self.lines.recv_timeout(wait::LIMIT) {
            Ok(line) => {
                self.read.borrow_mut().push(line.clone());
                Some(line)
            }
            Err(RecvTimeoutError::Disconnected) => None,
            Err(RecvTimeoutError::Timeout) => panic!(
                "timed out waiting for a line. Received so far:\n{}",
                self.read.borrow().join("\n")
            ),
        }
    }

    /// Returns the next line that matches `predicate`, or `None` if the stream ends first.
    pub fn find(&self, predicate: impl Fn(&str) -> bool) -> Option<String> {
        std::iter::from_fn(|| self.line()).find(|line| predicate(line))
    }

    /// Reads all remaining lines.
    pub fn rest(&self) -> Vec<String> {
        std::iter::from_fn(|| self.line()).collect()
    }

    /// Returns the total size in bytes of the complete lines received so far. This consumes any unread lines.
    pub fn received(&self) -> usize {
        let mut read = self.read.borrow_mut();
        read.extend(self.lines.try_iter());
        read.iter().map(|line| line.len() + 1).sum()
    }

    /// Returns whether the stream stays open for `time` without sending a line.
    pub fn is_silent_for(&self, time: Duration) -> bool {
        self.lines.recv_timeout(time) == Err(RecvTimeoutError::Timeout)
    }

    /// Returns the name and data of the next server-sent event, or `None` at the end of the stream.
    pub fn event(&self) -> Option<(String, Value)> {
        next_event(|| self.line())
    }

    /// Reads until each of `kinds` has arrived, and returns the first event of every kind that was read. A portal
    /// sends its kinds in no fixed order, and other events can come between them.
    pub fn first_events(&self, kinds: &[&str]) -> BTreeMap<String, Value> {
        let deadline = Instant::now() + wait::LIMIT;
        let mut first = BTreeMap::new();
        while let Some(missing) = kinds.iter().find(|kind| !first.contains_key(**kind)) {
            let event = self.event().filter(|_| Instant::now() < deadline);
            let (kind, data) = event.unwrap_or_else(|| panic!("no {missing} event arrived, only {first:?}"));
            first.entry(kind).or_insert(data);
        }
        first
    }
}

/// Reads lines until it has the name and data of a server-sent event. Returns `None` at the end of the stream.
pub(crate) fn next_event(mut next_line: impl FnMut() -> Option<String>) -> Option<(String, Value)> {
    let mut kind = String::new();
    loop {
        let line = next_line()?;
        if let Some(name) = line.strip_prefix("event: ") {
            kind = name.to_owned();
        } else if let Some(data) = line.strip_prefix("data: ") {
            return Some((kind, serde_json::from_str(data).expect("events carry JSON")));
        }
    }
}
