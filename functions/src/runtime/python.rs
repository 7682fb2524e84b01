//! The runtime for Python: `python3`, whichever version of 3.9 or later `PATH` has, running a small script (python/serve.py).

use std::io::{self, Write};
use std::os::unix::process::CommandExt;
use std::process::Command;

use super::channel::{self, ASK, CALL};
use crate::tools::Failure;

/// Compiles the next one apart, which keeps a replica small.
const START: &str = include_str!("python/start.py");
const SERVE: &str = include_str!("python/serve.py");
/// Compiled when something fails.
const EXPLAIN: &str = include_str!("python/explain.py");
/// Compiled when the function imports it.
const BRAMBLE: &str = include_str!("python/bramble.py");

/// Its own standard library alone, whatever the environment says; no compiled files, since the folder is read-only; texts in UTF-8.
const OPTIONS: [&str; 6] = ["-I", "-S", "-B", "-X", "utf8", "-c"];

/// Becomes the interpreter. Without one, explains that to callers.
///
/// # Errors
/// When standard input cannot be used.
pub(super) fn run(folder: &str) -> Result<u8, Failure> {
    let why = Command::new("python3")
        .args(OPTIONS)
        .args([START, SERVE, folder, EXPLAIN, BRAMBLE])
        .exec();
    let sentence = match why.kind() {
        io::ErrorKind::NotFound => {
            "Python is not installed on this node. On Debian, run: apt install python3.".to_owned()
        }
        _ => format!("Python cannot be started on this node: {why}."),
    };
    writeln!(io::stderr(), "{sentence}")?;
    let (mut inbox, outbox) = channel::open()?;
    loop {
        let frame = inbox.receive();
        match frame.kind {
            CALL => {
                let (head, body) = channel::failure(500, None, &sentence);
                outbox.answer(frame.call, &head, &body);
            }
            ASK => outbox.say_free(),
            _ => outbox.answer(frame.call, "", b""),
        }
    }
}
