//! Runs each expensive call in a child process of this executable.
//!
//! The child has memory and CPU time limits, and is killed when it times out or the caller disconnects. Its memory is
//! then returned to the system.

use std::process::Stdio;
use std::time::Duration;

use hyper::http::request::Parts;
use rustix::process::{Resource, Rlimit, setrlimit};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::process::{ChildStdin, ChildStdout, Command};
use tokio::sync::Semaphore;
use tokio::time::timeout;

use super::Builtin;
use super::call::{Call, CallError, CallResponse};
use crate::args::THIS_PROGRAM;

/// The limits of one call.
#[derive(Debug)]
pub(super) struct Limits {
    /// The address space limit in bytes.
    pub(super) memory: u64,
    pub(super) time: Duration,
    /// Limits the number of concurrent calls. Further calls wait.
    pub(super) concurrency: &'static Semaphore,
}

/// The maximum number of bytes read from a child process's output.
const MAX_RESPONSE_BYTES: u64 = 32 * 1024 * 1024;

/// The maximum length of the first line, which holds the status and content type.
const MAX_HEAD_BYTES: usize = 200;

/// Handles a call in a child process.
pub(super) async fn handle(
    builtin: &Builtin,
    limits: &Limits,
    head: &Parts,
    body: &[u8],
) -> Result<CallResponse, CallError> {
    let spawn_failed = |_| {
        CallError::with_status(
            500,
            "The function could not be started because the node is out of resources.",
        )
    };
    let permit = limits.concurrency.acquire().await;
    let mut child = Command::new(THIS_PROGRAM)
        .args(["apart", builtin.name])
        .envs(Call::variables(head))
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::null())
        .kill_on_drop(true)
        .spawn()
        .map_err(spawn_failed)?;
    let (stdin, stdout) = (child.stdin.take(), child.stdout.take());
    let work = async {
        let ((), output) = tokio::join!(feed(stdin, body), read(stdout));
        output
    };
    let output = timeout(limits.time, work).await;
    // The child has finished or timed out. Wait for it to exit, so that its memory is free for the next call.
    _ = child.kill().await;
    drop(permit);
    let timed_out = |_| {
        let seconds = limits.time.as_secs();
        CallError::with_status(
            504,
            format!("The call took longer than {seconds} seconds; send a smaller request."),
        )
    };
    parse(&output.map_err(timed_out)?).ok_or_else(|| {
        let mib = limits.memory / 1024 / 1024;
        CallError::with_status(
            422,
            format!("The call needs too much memory: this function is limited to {mib} MiB."),
        )
    })
}

async fn feed(stdin: Option<ChildStdin>, body: &[u8]) {
    if let Some(mut stdin) = stdin {
        // Ignore write errors. If the child exits early, its output gives the reason.
        _ = stdin.write_all(body).await;
    }
}

async fn read(stdout: Option<ChildStdout>) -> Vec<u8> {
    let mut output = Vec::new();
    if let Some(stdout) = stdout {
        // After a read error, use whatever output has arrived.
        _ = stdout.take(MAX_RESPONSE_BYTES).read_to_end(&mut output).await;
    }
    output
}

/// Parses a line with the status and content type, followed by the body. Returns `None` if the child exited before
/// writing that line.
fn parse(output: &[u8]) -> Option<CallResponse> {
    let end = output
        .iter()
        .take(MAX_HEAD_BYTES)
        .position(|byte| *byte == b'\n')?;
    let (status, content_type) = str::from_utf8(&output[..end]).ok()?.split_once(' ')?;
    Some(CallResponse {
        status: status.parse().ok()?,
        ..CallResponse::new(content_type, &output[end + 1..])
    })
}

/// Applies the memory and CPU time limits to this process. If setting one limit fails, the other limit and the parent's
/// timeout still apply.
pub(super) fn apply_limits(limits: &Limits) {
    let at_most = |limit| Rlimit {
        current: Some(limit),
        maximum: Some(limit),
    };
    _ = setrlimit(Resource::As, at_most(limits.memory));
    _ = setrlimit(Resource::Cpu, at_most(limits.time.as_secs() + 1));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn status_and_content_type_are_parsed_from_the_first_line() {
        let response = parse(b"400 text/plain\nno\nand why").unwrap();
        assert_eq!(
            (
                response.status,
                response.content_type.as_str(),
                response.body.as_slice()
            ),
            (400, "text/plain", b"no\nand why".as_slice())
        );
        assert!(parse(b"").is_none());
        assert!(parse(b"200 text/pl").is_none());
    }
}
