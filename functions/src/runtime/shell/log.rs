//! Logs one call's output. If the request has an `X-Function-Run` header, each line is prefixed with that run id.

use std::io::{self, BufRead, BufReader, Read, Write};

/// Lines longer than this are logged in chunks. The value leaves room for the run id prefix within the watchdog's line
/// limit.
const MAX_LINE_BYTES: u64 = 60 << 10;

/// The log of one call.
#[derive(Clone, Debug)]
pub(super) struct Log {
    run: Option<String>,
}

impl Log {
    /// Returns the log for the request with this head.
    pub(super) fn for_request(head: &str) -> Self {
        let run = head
            .lines()
            .find_map(|line| line.strip_prefix("x-function-run: "));
        let is_valid =
            |id: &&str| (8..=32).contains(&id.len()) && id.bytes().all(|byte| byte.is_ascii_hexdigit());
        Self {
            run: run.filter(is_valid).map(str::to_owned),
        }
    }

    /// Whether the call has a run id, which means that the portal's code editor is waiting for its log lines.
    pub(super) fn is_marked(&self) -> bool {
        self.run.is_some()
    }

    /// Logs each line of `from`, including an unfinished last one, and passes it to `inspect`.
    pub(super) fn relay(&self, from: impl Read, mut inspect: impl FnMut(&str)) {
        let mark = self
            .run
            .as_ref()
            .map(|id| format!("[run {id}] "))
            .unwrap_or_default();
        let (mut from, mut line) = (BufReader::new(from), Vec::new());
        while let Ok(1..) = from.by_ref().take(MAX_LINE_BYTES).read_until(b'\n', &mut line) {
            let text = line.strip_suffix(b"\n").unwrap_or(&line);
            _ = io::stderr().write_all(&[mark.as_bytes(), text, b"\n"].concat());
            inspect(String::from_utf8_lossy(text).trim_end());
            line.clear();
        }
    }

    /// Logs the end of the call.
    pub(super) fn finish(&self) {
        if let Some(id) = &self.run {
            _ = io::stderr().write_all(format!("[run {id}]\n").as_bytes());
        }
    }
}
