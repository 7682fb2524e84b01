//! The runtime for shell scripts. `handler.sh` runs once per call, with the request in its standard input and environment, as if a
//! watchdog had started it. Its output is the response.

use std::collections::HashSet;
use std::io::{self, BufRead, BufReader, Read, Write};
use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread::{self, Builder};
use std::{fs, mem};

use percent_encoding::percent_decode_str;

use super::TEXT;
use super::channel::{self, ASK, CALL, Frame, Outbox, STOP};
use crate::tools::Failure;

const SCRIPT: &str = "handler.sh";

/// The machine's own shell; in the image of a machine without one, the built-in one.
const SHELL: &str = "/bin/sh";

/// Most scripts at a time. Each takes some processes and threads, of which a replica may have some hundred.
const MOST_CALLS: usize = 16;

/// The stack of a thread. The usual 2 MiB would count against the memory limit of a process.
const STACK: usize = 256 << 10;

/// Most bytes that are read of an answer: one more than it may have, which the watchdog explains.
const MOST_OUTPUT: u64 = (16 << 20) + 1;

/// Longer lines of the log are passed on in pieces.
const LONGEST_LINE: u64 = 64 << 10;

/// The calls under way, and the way to answer them.
struct Calls {
    outbox: Outbox,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    open: HashSet<u32>,
    /// Whether the watchdog is waiting for a notification that it can send another call.
    is_asked: bool,
}

impl Calls {
    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Answers a call, unless that has been done.
    fn end(&self, call: u32, answer: io::Result<(String, Vec<u8>)>) {
        let was_open = self.state().open.remove(&call);
        if was_open {
            let cannot = |why| channel::failure(500, None, &format!("{SCRIPT} cannot run: {why}."));
            let (head, body) = answer.unwrap_or_else(cannot);
            self.outbox.answer(call, &head, &body);
        }
        self.tell_if_free();
    }

    fn tell_if_free(&self) {
        let mut state = self.state();
        if state.open.len() < MOST_CALLS && mem::take(&mut state.is_asked) {
            self.outbox.say_free();
        }
    }
}

/// Answers calls until the watchdog ends.
///
/// # Errors
/// When standard input cannot be used.
pub(super) fn run() -> Result<u8, Failure> {
    let (mut inbox, outbox) = channel::open()?;
    let state = Mutex::default();
    let calls = Arc::new(Calls { outbox, state });
    loop {
        let frame = inbox.receive();
        let call = frame.call;
        match frame.kind {
            CALL => {
                calls.state().open.insert(call);
                let its = calls.clone();
                let begun = small_thread().spawn(move || its.end(call, answer(&frame)));
                if let Err(why) = begun {
                    calls.end(call, Err(why));
                }
            }
            ASK => {
                calls.state().is_asked = true;
                calls.tell_if_free();
            }
            STOP => {
                let limit = String::from_utf8_lossy(&frame.body);
                let sentence = format!("{SCRIPT} was still running after {limit} and was stopped.");
                // The watchdog ends this process next, and with it what the script has started.
                calls.end(call, Ok(channel::failure(504, None, &sentence)));
            }
            _ => calls.outbox.answer(call, "", b""),
        }
    }
}

fn small_thread() -> Builder {
    Builder::new().stack_size(STACK)
}

/// Runs the script.
fn answer(frame: &Frame) -> io::Result<(String, Vec<u8>)> {
    // A shell would take the end of a line from Windows for a part of the last word.
    let script = fs::read_to_string(SCRIPT)?.replace("\r\n", "\n");
    let shell = if Path::new(SHELL).exists() { SHELL } else { "sh" };
    let mut child = Command::new(shell)
        .args(["-c", &script, SCRIPT])
        .envs(variables(&frame.head))
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()?;
    let streams = (child.stdin.take(), child.stdout.take(), child.stderr.take());
    let (Some(mut stdin), Some(stdout), Some(stderr)) = streams else {
        return Err(io::ErrorKind::BrokenPipe.into());
    };
    let (mut output, mut last) = (Vec::new(), String::new());
    let read = thread::scope(|scope| {
        // A script may end before it has read everything.
        small_thread().spawn_scoped(scope, move || _ = stdin.write_all(&frame.body))?;
        small_thread().spawn_scoped(scope, || last = relay(stderr))?;
        stdout.take(MOST_OUTPUT).read_to_end(&mut output)
    });
    if read.is_err() {
        _ = child.kill();
    }
    let status = child.wait()?;
    // One that prints without end was ended by that.
    if read? as u64 == MOST_OUTPUT || status.success() {
        return Ok((format!("200\ncontent-type: {}", kind(&output)), output));
    }
    Ok(match place(&last) {
        Some((line, sentence)) => channel::failure(500, Some((SCRIPT, line)), &format!("{sentence}.")),
        None => channel::failure(500, None, &format!("{SCRIPT} failed ({status}). {last}")),
    })
}

/// Passes on to the log what a script says there, and returns the last line.
fn relay(from: impl Read) -> String {
    let (mut from, mut line, mut last) = (BufReader::new(from), Vec::new(), String::new());
    while let Ok(1..) = from.by_ref().take(LONGEST_LINE).read_until(b'\n', &mut line) {
        _ = io::stderr().write_all(&line);
        last = String::from_utf8_lossy(&line).trim_end().to_owned();
        line.clear();
    }
    last
}

/// Line and sentence of what the shell itself says: `handler.sh: 3: shout: not found`, with more words from some shells. Other
/// programs only say what is wrong.
fn place(last: &str) -> Option<(&str, &str)> {
    let said = last.strip_prefix(SCRIPT)?.strip_prefix(": ")?;
    let said = said.trim_start_matches("-c: ").trim_start_matches("line ");
    let (line, sentence) = said.split_once(": ")?;
    line.parse::<u32>().ok()?;
    Some((line, sentence))
}

fn kind(output: &[u8]) -> &'static str {
    let start = output.trim_ascii_start();
    let is_page = ["<!doctype html", "<html"].iter().any(|begin| {
        let found = start.get(..begin.len());
        found.is_some_and(|found| found.eq_ignore_ascii_case(begin.as_bytes()))
    });
    if is_page { "text/html; charset=utf-8" } else { TEXT }
}

/// The variables that a watchdog sets for a process: `Http_Method`, `Http_Path`, `Http_Query`, and `Http_Content_Type` for a header.
fn variables(head: &str) -> Vec<(String, String)> {
    let mut lines = head.lines();
    let mut next = || lines.next().unwrap_or_default();
    let (method, target) = (next(), next());
    let (path, query) = target.split_once('?').unwrap_or((target, ""));
    let path = percent_decode_str(path).decode_utf8_lossy().into_owned();
    let of_headers = lines.filter_map(|line| {
        let (name, value) = line.split_once(": ")?;
        let words = name.split('-').map(|word| {
            let (first, rest) = word.split_at_checked(1).unwrap_or_default();
            first.to_ascii_uppercase() + rest
        });
        let words: Vec<_> = words.collect();
        Some((words.join("_"), value.to_owned()))
    });
    let own = [
        ("Method", method.to_owned()),
        ("Path", path),
        ("Query", query.to_owned()),
    ];
    of_headers
        .chain(own.map(|(name, value)| (name.to_owned(), value)))
        .map(|(name, value)| (format!("Http_{name}"), value))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_script_finds_the_variables_that_a_watchdog_sets() {
        let found = variables("POST\n/a%20b?c=d\ncontent-type: text/plain\nx-call-id: 7\nmethod: GET");
        let value = |name: &str| {
            let last = found.iter().rfind(|(known, _)| known == name);
            last.map(|(_, value)| value.as_str())
        };
        assert_eq!(value("Http_Method"), Some("POST"));
        assert_eq!(value("Http_Path"), Some("/a b"));
        assert_eq!(value("Http_Query"), Some("c=d"));
        assert_eq!(value("Http_Content_Type"), Some("text/plain"));
        assert_eq!(value("Http_X_Call_Id"), Some("7"));
    }

    #[test]
    fn every_shell_reports_the_line_of_an_error() {
        for (said, line, sentence) in [
            ("handler.sh: 3: shout: not found", "3", "shout: not found"),
            (
                "handler.sh: line 12: shout: command not found",
                "12",
                "shout: command not found",
            ),
            (
                "handler.sh: -c: line 4: syntax error: unexpected end of file",
                "4",
                "syntax error: unexpected end of file",
            ),
        ] {
            assert_eq!(place(said), Some((line, sentence)));
        }
        for said in ["", "cat: handler.sh: 3: no", "handler.sh: no: 3", "handler.sh: 3"] {
            assert_eq!(place(said), None, "{said}");
        }
    }

    #[test]
    fn a_page_is_sent_as_a_page() {
        assert_eq!(kind(b"\n<!DOCTYPE html><p>"), "text/html; charset=utf-8");
        assert_eq!(kind(b"<b>"), TEXT);
    }
}
