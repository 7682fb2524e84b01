//! Reads streaming responses, such as live events, while simulated time advances.

use std::sync::mpsc::TryRecvError;

use serde_json::Value;

use super::{Nodes, TIMEOUT};
use crate::{
    following::{StreamingResponse, next_event},
    http_client::Client,
};

impl Nodes {
    /// Sends a GET request, and returns the response once its head has arrived. Read it with the methods below, because
    /// its own methods do not advance time.
    pub fn follow(&mut self, client: &Client, path: &str) -> StreamingResponse {
        self.run(client.start_following(path))
    }

    /// Returns the next line, or `None` at the end of the stream.
    fn line(&mut self, stream: &StreamingResponse) -> Option<String> {
        self.wait("a line", |_| match stream.lines.try_recv() {
            Err(TryRecvError::Empty) => None,
            received => Some(received.ok()),
        })
    }

    /// Returns the data of the next server-sent event of this kind that satisfies `is_wanted`.
    pub fn event(
        &mut self,
        stream: &StreamingResponse,
        kind: &str,
        mut is_wanted: impl FnMut(&Value) -> bool,
    ) -> Value {
        let until = self.now + TIMEOUT;
        loop {
            let event = next_event(|| self.line(stream));
            let (name, data) = event.unwrap_or_else(|| panic!("the stream ended before the {kind} event"));
            if name == kind && is_wanted(&data) {
                return data;
            }
            assert!(self.now < until, "timed out waiting for the {kind} event: {data}");
        }
    }

    /// Waits for the end of the stream, and returns its unread lines.
    pub fn rest(&mut self, stream: &StreamingResponse) -> Vec<String> {
        let until = self.now + TIMEOUT;
        let mut lines = Vec::new();
        while let Some(line) = self.line(stream) {
            assert!(self.now < until, "the stream does not end: {line}");
            lines.push(line);
        }
        lines
    }
}
