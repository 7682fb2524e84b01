//! The runtime for shell scripts. `handler.sh` runs once per call, with the request in its standard input and environment, as if a
//! watchdog had started it. Its output is the response.

mod explain;
mod folders;
pub(super) mod interactive;
mod log;
mod output;
mod trial;
mod writes;

use std::collections::HashMap;
use std::io::{self, Read, Write};
use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::thread::{self, Builder};
use std::{env, fs, mem};

use parking_lot::{Mutex, MutexGuard};
use percent_encoding::percent_decode_str;

use self::explain::Response;
use self::folders::Folders;
use self::log::Log;
use self::output::Output;
use super::TEXT;
use super::channel::{self, ASK, CALL, Frame, Outbox, STOP};
use crate::failure::Failure;

const SCRIPT: &str = "handler.sh";

/// The shell's path. The image contains the host's shell there, or the built-in shell if the host has none.
const SHELL: &str = "/bin/sh";

/// The maximum number of concurrent scripts. Each script uses several processes and threads, and a replica may have
/// only a few hundred of those in total.
const MAX_CALLS: usize = 16;

/// The stack size of each thread. The default 2 MiB would count against the process's memory limit.
const STACK: usize = 256 << 10;

/// One byte more than the response limit, so that the watchdog detects and reports an oversized response.
const MAX_OUTPUT_BYTES: u64 = (16 << 20) + 1;

/// The maximum number of bytes of a failed script's output that are logged.
const LOGGED_OUTPUT: usize = 64 << 10;

const HTML: &str = "text/html; charset=utf-8";

/// The elements that an HTML fragment can start with. The list includes `svg`, because browsers draw an SVG that has no
/// namespace only when it is served as HTML.
const ELEMENTS: &str = "a article audio b blockquote body br button canvas center code details div dl em fieldset figure font \
    footer form h1 h2 h3 h4 h5 h6 head header hr html i iframe img input label li link main marquee meta nav ol p pre script \
    section select small span strong style svg table textarea title u ul video";

const BASH_NOTICE: &str =
    "handler.sh asks for Bash, but functions run in a POSIX shell, which does not support Bash syntax.";

/// The calls in progress, and the channel for their responses.
struct Calls {
    outbox: Outbox,
    state: Mutex<State>,
    folders: Folders,
}

#[derive(Default)]
struct State {
    open: HashMap<u32, (Log, Output)>,
    /// Whether the watchdog is waiting for a notification that it can send another call.
    is_watchdog_waiting: bool,
}

impl Calls {
    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }

    /// Sends a call's response, unless one has already been sent.
    fn finish(&self, call: u32, response: io::Result<Response>) {
        let open = self.state().open.remove(&call);
        if let Some((log, output)) = open {
            let (head, body) = response.unwrap_or_else(|error| cannot_run(&error));
            // Output is left over only if the call failed, because a successful call uses its output as the response.
            let unsent = output.take();
            if log.is_marked() {
                log.relay(&unsent[unsent.len().saturating_sub(LOGGED_OUTPUT)..], |_| ());
            }
            log.finish();
            self.outbox.respond(call, &head, &body);
        }
        self.notify_if_free();
    }

    fn notify_if_free(&self) {
        let mut state = self.state();
        if state.open.len() < MAX_CALLS && mem::take(&mut state.is_watchdog_waiting) {
            self.outbox.report_free();
        }
    }
}

/// Serves calls until the watchdog exits.
///
/// # Errors
/// If standard input cannot be used.
pub(super) fn run() -> Result<u8, Failure> {
    let (mut inbox, outbox) = channel::open()?;
    super::working_folder::remove_abandoned();
    let calls = Arc::new(Calls {
        outbox,
        state: Mutex::default(),
        folders: Folders::default(),
    });
    if fs::read_to_string(SCRIPT).is_ok_and(|script| explain::asks_for_bash(&script)) {
        _ = writeln!(io::stderr(), "{BASH_NOTICE}");
    }
    loop {
        let frame = inbox.receive();
        let call = frame.call;
        match frame.kind {
            CALL => {
                let (log, output) = (Log::for_request(&frame.head), Output::default());
                calls.state().open.insert(call, (log.clone(), output.clone()));
                let shared = calls.clone();
                let spawned = small_thread()
                    .spawn(move || shared.finish(call, run_script(&frame, &shared, &log, &output)));
                if let Err(error) = spawned {
                    calls.finish(call, Err(error));
                }
            }
            ASK => {
                calls.state().is_watchdog_waiting = true;
                calls.notify_if_free();
            }
            STOP => {
                let limit = String::from_utf8_lossy(&frame.body);
                // The watchdog then kills this process, along with everything that the script started.
                calls.finish(
                    call,
                    Ok(explain::failure(504, None, "timeout", &[("limit", &limit)])),
                );
            }
            _ if frame.is_trial() => {
                let (head, body) = trial::respond().unwrap_or_else(|error| cannot_run(&error));
                calls.outbox.respond(call, &head, &body);
            }
            _ => calls.outbox.respond(call, "", b""),
        }
    }
}

fn small_thread() -> Builder {
    Builder::new().stack_size(STACK)
}

fn read_script() -> io::Result<String> {
    // A shell would treat the carriage return of a Windows line ending as part of the last word.
    Ok(fs::read_to_string(SCRIPT)?.replace("\r\n", "\n"))
}

fn shell() -> Command {
    Command::new(if Path::new(SHELL).exists() { SHELL } else { "sh" })
}

fn cannot_run(error: &io::Error) -> Response {
    explain::failure(500, None, "cannot-run", &[("error", &error.to_string())])
}

fn unknown_template() -> Option<Response> {
    let template = env::var("handler_template").unwrap_or_default();
    (!matches!(template.as_str(), "" | "bramble"))
        .then(|| explain::failure(500, None, "unknown-template", &[("value", &template)]))
}

/// Runs the script for one call and builds its response.
fn run_script(frame: &Frame, calls: &Calls, log: &Log, mut output: &Output) -> io::Result<Response> {
    if let Some(response) = unknown_template() {
        return Ok(response);
    }
    let script = read_script()?;
    if log.is_marked() && explain::asks_for_bash(&script) {
        log.relay(BASH_NOTICE.as_bytes(), |_| ());
    }
    let mut command = shell();
    let folder = writes::may_write(&script).then(|| calls.folders.lend());
    match &folder {
        Some(Ok(folder)) => _ = command.current_dir(folder.path()),
        // Only log the problem, because this call may not need to write any files.
        Some(Err(reason)) => log.relay(
            format!("The function's files are read-only, because they could not be copied: {reason}")
                .as_bytes(),
            |_| (),
        ),
        None => {}
    }
    let mut child = command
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
    let (mut error, mut refused_write) = (String::new(), None);
    let note_error = |line: &str| {
        if line.contains("Read-only file system") {
            refused_write = Some(line.to_owned());
        }
        if !explain::is_bash_condition(&error) {
            line.clone_into(&mut error);
        }
    };
    let read = thread::scope(|scope| {
        // A script may exit without reading all its input.
        small_thread().spawn_scoped(scope, move || _ = stdin.write_all(&frame.body))?;
        small_thread().spawn_scoped(scope, || log.relay(stderr, note_error))?;
        io::copy(&mut stdout.take(MAX_OUTPUT_BYTES), &mut output)
    });
    if read.is_err() {
        _ = child.kill();
    }
    let status = child.wait()?;
    if let Some(Ok(folder)) = folder {
        // A script that was killed may have been in the middle of a file.
        let is_killed = status.code().is_none();
        let unfinished = folder.unfinished_file(&script);
        let changed = calls.folders.take_back(folder, &script)?.filter(|_| !is_killed);
        if let Some(name) = unfinished {
            // The script's own error matters more.
            if status.success() {
                return Ok(explain::failure(
                    500,
                    None,
                    "still-writing",
                    &[("name", &name.to_string_lossy())],
                ));
            }
        } else if let Some(changed) = changed {
            changed.hand_over(&calls.outbox, frame.call);
        }
    } else if let Some(error) = refused_write {
        // A shell continues after a failed write, and its script may then report success.
        return Ok(explain::failure(500, None, "read-only", &[("error", &error)]));
    }
    // A script that hit the output limit was killed by the closed pipe, so ignore its exit status.
    if read? == MAX_OUTPUT_BYTES || status.success() && !explain::is_bash_condition(&error) {
        let output = output.take();
        let kind = detect_content_type(&output);
        return Ok((format!("200\ncontent-type: {kind}"), output));
    }
    Ok(explain::failed(&script, &status.to_string(), &error))
}

/// Tells a whole page from plain text.
fn page_or_text(output: &[u8]) -> &'static str {
    let start = output.trim_ascii_start();
    let is_page = ["<!doctype html", "<html"].iter().any(|prefix| {
        let found = start.get(..prefix.len());
        found.is_some_and(|found| found.eq_ignore_ascii_case(prefix.as_bytes()))
    });
    if is_page { HTML } else { TEXT }
}

/// Returns the content type of a script's output, recognising pictures and HTML fragments.
fn detect_content_type(output: &[u8]) -> &'static str {
    match output {
        [0x89, b'P', b'N', b'G', ..] => return "image/png",
        [0xff, 0xd8, 0xff, ..] => return "image/jpeg",
        [b'G', b'I', b'F', b'8', b'7' | b'9', b'a', ..] => return "image/gif",
        [b'R', b'I', b'F', b'F', _, _, _, _, b'W', b'E', b'B', b'P', ..] => return "image/webp",
        _ => {}
    }
    let start = output.trim_ascii_start();
    let start = String::from_utf8_lossy(&start[..start.len().min(1024)]).to_lowercase();
    // The first element, after any XML declaration, document type and comments.
    let mut tags = start
        .strip_prefix('<')
        .into_iter()
        .flat_map(|rest| rest.split('<'));
    let first = tags.find(|tag| !tag.starts_with(['?', '!']));
    let name = first.and_then(|tag| tag.split_once([' ', '\t', '\r', '\n', '/', '>']));
    match name {
        Some(("svg", _)) if !start.starts_with("<!doctype html") && start.contains("xmlns") => {
            "image/svg+xml"
        }
        Some((name, _)) if !start.starts_with("<?xml") && ELEMENTS.split(' ').any(|known| known == name) => {
            HTML
        }
        _ => page_or_text(output),
    }
}

/// Returns the variables that a watchdog would set: `Http_Method`, `Http_Path`, `Http_Query` and one per header, such
/// as `Http_Content_Type`.
fn variables(head: &str) -> Vec<(String, String)> {
    let mut lines = head.lines();
    let mut next = || lines.next().unwrap_or_default();
    let (method, target) = (next(), next());
    let (path, query) = target.split_once('?').unwrap_or((target, ""));
    let decoded = percent_decode_str(path).decode_utf8_lossy();
    // A variable cannot contain a null byte.
    let path = if decoded.contains('\0') { path } else { &decoded }.to_owned();
    let headers = lines.filter_map(|line| {
        let (name, value) = line.split_once(": ")?;
        let words = name.split('-').map(|word| {
            let (first, rest) = word.split_at_checked(1).unwrap_or_default();
            first.to_ascii_uppercase() + rest
        });
        let words: Vec<_> = words.collect();
        Some((words.join("_"), value.to_owned()))
    });
    let request_line = [
        ("Method", method.to_owned()),
        ("Path", path),
        ("Query", query.to_owned()),
    ];
    headers
        .chain(request_line.map(|(name, value)| (name.to_owned(), value)))
        .map(|(name, value)| (format!("Http_{name}"), value))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn request_is_converted_to_watchdog_variables() {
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
    fn detection_of_images_and_html_fragments_is_opt_in() {
        let rows: [(&[u8], &str, &str); 9] = [
            (b"\n<!DOCTYPE html><p>", HTML, HTML),
            (b"<b>bold</b>", TEXT, HTML),
            (b"<!-- note -->\n<H1 id=a>", TEXT, HTML),
            (b"<svg><circle/></svg>", TEXT, HTML),
            (
                b"<?xml version='1.0'?>\n<svg xmlns='http://www.w3.org/2000/svg'/>",
                TEXT,
                "image/svg+xml",
            ),
            (b"\x89PNG\r\n\x1a\n", TEXT, "image/png"),
            (b"<?xml version='1.0'?><a/>", TEXT, TEXT),
            (b"<name> is missing", TEXT, TEXT),
            (b"a <b>", TEXT, TEXT),
        ];
        for (output, unset, selected) in rows {
            assert_eq!(
                (page_or_text(output), detect_content_type(output)),
                (unset, selected),
                "{}",
                output.escape_ascii()
            );
        }
    }
}
