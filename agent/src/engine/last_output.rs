//! Finds the cause of a failure in the end of a program's output, and shortens it to fit into a message.

use api::{Message, functions::logs::without_date, message};

/// The number of lines to search, which is enough for a long stack trace.
pub(crate) const SEARCHED_LINES: u32 = 100;

/// The maximum numbers of lines and characters.
const MAX_LINES: usize = 3;
const MAX_CHARS: usize = 300;

/// The starts of the lines in which a watchdog reports that it has started the program, and how that has ended.
const FORKING: &str = "Forking: ";
const TERMINATED: &str = "Forked function has terminated: ";

/// The starts of the other lines that watchdogs write whenever they start or stop.
const ROUTINE: [&str; 14] = [
    "Version: ",
    "Started logging: ",
    "Watchdog mode: ",
    "Timeouts: ",
    "Listening on port: ",
    "Metrics listening on port: ",
    "Writing lock-file to: ",
    "Removing lock-file",
    "Error reading stdout: ",
    "Error reading stderr: ",
    "Error scanning std",
    "SIGTERM: no new connections",
    "No new connections allowed",
    "Exiting. Active connections: ",
];

/// The starts of lines that runtimes add to an error, and that say nothing about it.
const TRAILERS: [&str; 4] = ["Node.js v", "(Use `node --trace", "exit status ", "goroutine "];

/// Parts of the paths of files that the function's author has not written.
const LIBRARIES: [&str; 6] = [
    "<",
    "/lib/python",
    "node_modules/",
    "runtime/",
    "log/log.go",
    "/pkg/mod/",
];

/// Returns one line with the last error in `output`, its file and its line, or else with the last lines. A watchdog's
/// own lines are quoted only if they add something.
pub(crate) fn of(output: &[u8]) -> String {
    let text = String::from_utf8_lossy(output);
    let (mut lines, mut forking, mut ending) = (Vec::new(), None, None);
    for line in text.lines() {
        match without_date(line) {
            // A container that was unloaded still has the output of its earlier runs.
            Some(own) if own.starts_with(FORKING) => (lines, forking, ending) = (Vec::new(), Some(own), None),
            Some(own) if own.starts_with(TERMINATED) => ending = Some(own),
            Some(own) if ROUTINE.iter().any(|start| own.starts_with(start)) => {}
            Some(rest) => {
                let relayed = rest.strip_prefix("stderr:").or(rest.strip_prefix("stdout:"));
                lines.push(relayed.map_or(rest, |text| text.strip_prefix(' ').unwrap_or(text)));
            }
            None => lines.push(line),
        }
    }
    lines.retain(|line| !is_noise(line.trim()));
    if lines.is_empty() {
        return last_lines(&Vec::from_iter(forking.into_iter().chain(ending)));
    }
    let mut parts = error(&lines).unwrap_or_else(|| vec![last_lines(&lines)]);
    // The watchdog's own exit code does not show that the program was killed.
    parts.extend(ending.filter(|line| line.contains("signal: ")).map(printable));
    parts.retain(|part| !part.is_empty());
    parts.join(" / ")
}

fn is_noise(line: &str) -> bool {
    line.chars().all(|letter| "^~} ".contains(letter)) || TRAILERS.iter().any(|start| line.starts_with(start))
}

fn is_indented(line: &str) -> bool {
    line.starts_with([' ', '\t'])
}

/// Whether `line` is an entry of a stack trace that follows its error, as in Node.js, Java, Ruby and Go.
fn is_frame(line: &str) -> bool {
    let text = line.trim_start();
    let is_ruby = text.starts_with("from ") && text.contains(":in ");
    is_indented(line) && (text.starts_with("at ") || text.contains(".go:") || is_ruby)
}

/// Whether `line` names an error, as in `KeyError: 'x'` or `panic: x`.
fn is_error(line: &str) -> bool {
    let is_name = |word: &str| word.ends_with("Error") || word.ends_with("Exception");
    let mut words = line.split_whitespace().take(5);
    let has_name = words.any(|word| word.strip_suffix(':').is_some_and(is_name));
    let starts_with_name = line.split(' ').next().is_some_and(is_name);
    let is_go = line.starts_with("panic: ") || line.starts_with("fatal error: ");
    !is_frame(line) && (has_name || starts_with_name || is_go)
}

/// Returns the last error with its place, and the last lines that follow its stack trace. The program may have survived
/// the error, and then those have the cause.
fn error(lines: &[&str]) -> Option<Vec<String>> {
    let (before, rest) = lines.split_at(lines.iter().rposition(|line| is_error(line))?);
    let (error, after) = rest.split_first()?;
    let traceback = before.iter().rev().take_while(|line| is_indented(line));
    // Node.js quotes the line of code above the error, below its place.
    let quoted = before.iter().rev().nth(1).filter(|line| !line.contains(' '));
    let frames = after.iter().filter(|line| is_frame(line));
    let place = traceback
        .filter_map(|line| python_place(line))
        .chain(quoted.into_iter().chain(frames).filter_map(|line| place(line)))
        .find(|(file, _)| !LIBRARIES.iter().any(|part| file.contains(part)));
    let place = place.map(|(file, line)| format!("{file}, line {line}: "));
    let mut parts = vec![first_words(
        &(place.unwrap_or_default() + error.trim()),
        MAX_CHARS,
    )];
    let later = after.iter().rev().take_while(|line| !is_frame(line));
    let later = Vec::from_iter(later.filter(|line| !is_indented(line)).take(MAX_LINES - 1));
    parts.extend(later.iter().rev().map(|line| first_words(line, MAX_CHARS / 2)));
    Some(parts)
}

/// Reads `File "app.py", line 3, in f`.
fn python_place(line: &str) -> Option<(&str, u32)> {
    let (file, rest) = line.trim().strip_prefix("File \"")?.split_once("\", line ")?;
    Some((file, rest.split(',').next()?.parse().ok()?))
}

/// Finds a word such as `/home/app/index.js:3:9`.
fn place(line: &str) -> Option<(&str, u32)> {
    line.split([' ', '\t', '(', ')']).find_map(|word| {
        let mut parts = word.trim_start_matches("file://").split(':');
        let file = parts.next().filter(|file| file.contains('.'))?;
        Some((file, parts.next()?.parse().ok()?))
    })
}

fn printable(line: &str) -> String {
    line.replace(char::is_control, "").trim().to_owned()
}

/// Shortens `line` to whole words, because the start of a secret could not be masked.
fn first_words(line: &str, max_chars: usize) -> String {
    let line = printable(line);
    match line.char_indices().nth(max_chars) {
        Some((end, _)) => format!("{} ...", &line[..line[..end].rfind(' ').unwrap_or(0)]),
        None => line,
    }
}

/// Joins the last lines, apart from a stack trace.
fn last_lines(lines: &[&str]) -> String {
    let lines = lines.iter().filter(|line| !is_frame(line));
    let lines = Vec::from_iter(lines.map(|line| printable(line)));
    let text = lines[lines.len().saturating_sub(MAX_LINES)..].join(" / ");
    match text.chars().count().checked_sub(MAX_CHARS) {
        None | Some(0) => text,
        Some(excess) => std::iter::once('…').chain(text.chars().skip(excess)).collect(),
    }
}

/// Whether the output shows that the kernel could not run a program. Docker reports such a start as successful.
pub(crate) fn shows_wrong_format(output: &str) -> bool {
    output.to_lowercase().contains("exec format error")
}

/// Returns the cause and the fix for [`shows_wrong_format`].
pub(crate) fn wrong_format_advice() -> Message {
    message!(
        "engine.wrong-format",
        "its program is built for a different processor, whatever the image's label says, or is a script without \
         a `#!` line; use an image that is built for this Pi, or add that line"
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    const DATE: &str = "2027/01/10 01:12:19";

    /// The output of programs that have failed, and its summary.
    const FAILURES: [(&str, &str); 8] = [
        (
            "/home/app/function/handler.js:2
  return context.status(200.succeed()
                        ^^^^

SyntaxError: Invalid or unexpected token
    at wrapSafe (node:internal/modules/cjs/loader:1900:18)
    at Object.<anonymous> (/home/app/index.js:1:9)

Node.js v26.15.1",
            "/home/app/function/handler.js, line 2: SyntaxError: Invalid or unexpected token",
        ),
        (
            "node:internal/modules/cjs/loader:1607
  throw err;
  ^

Error: Cannot find module 'left-pad'
Require stack:
- /home/app/function/handler.js
    at Module._resolveFilename (node:internal/modules/cjs/loader:1603:15)
    at load (/home/app/node_modules/loader/index.js:7:1)
    at Object.<anonymous> (/home/app/function/handler.js:4:1) {
  code: 'MODULE_NOT_FOUND',
}

Node.js v26.15.1",
            "/home/app/function/handler.js, line 4: Error: Cannot find module 'left-pad'",
        ),
        (
            "Error [ERR_MODULE_NOT_FOUND]: Cannot find package 'x' imported from /home/app/index.mjs
    at packageResolve (node:internal/modules/esm/resolve:751:25)",
            "Error [ERR_MODULE_NOT_FOUND]: Cannot find package 'x' imported from /home/app/index.mjs",
        ),
        (
            r#"Traceback (most recent call last):
  File "/home/app/index.py", line 4, in <module>
    from function import handler
  File "/home/app/function/handler.py", line 3, in <module>
    VERSION = os.environ["VERSION"]
              ~~~~~~~~~~^^^^^^^^^^^
  File "<frozen os>", line 679, in __getitem__
KeyError: 'VERSION'"#,
            "/home/app/function/handler.py, line 3: KeyError: 'VERSION'",
        ),
        (
            r#"  File "/home/app/function/handler.py", line 1
    def handle(req)
                   ^
SyntaxError: expected ':'"#,
            "/home/app/function/handler.py, line 1: SyntaxError: expected ':'",
        ),
        (
            "panic: no database

goroutine 1 [running]:
log.Panicln({0x12e3d5273ee8?})
\tlog/log.go:469 +0x6e
handler/function.init.0()
\t/go/src/handler/function/handler.go:12 +0x25
exit status 2",
            "/go/src/handler/function/handler.go, line 12: panic: no database",
        ),
        (
            "ConnectionError: retrying\nconnected\nlistening\nthe licence has expired",
            "ConnectionError: retrying / listening / the licence has expired",
        ),
        ("set VERSION first", "set VERSION first"),
    ];

    /// Returns the log of a watchdog whose program writes `output`, and then ends with `status`.
    fn behind_watchdog(output: &str, prefix: &str, status: &str) -> String {
        let relayed = String::from_iter(output.lines().map(|line| format!("{prefix}{line}\n")));
        format!(
            "{DATE} Forking: app, arguments: []\n{relayed}{DATE} Listening on port: 8080\n\
             {DATE} Error reading stdout: read |0: file already closed\n\
             {DATE} Forked function has terminated: {status}\n"
        )
    }

    #[test]
    fn last_output_lines_are_joined_into_one_line() {
        assert_eq!(of(b"one\ntwo\n\n  three\x1b[0m\nfour\n"), "two / three[0m / four");
        assert_eq!(of(b""), "");
        assert_eq!(of(&[b'x'; 1000]).chars().count(), MAX_CHARS + 1);
    }

    #[test]
    fn error_is_quoted_with_its_place_and_without_the_watchdogs_lines() {
        for (output, expected) in FAILURES {
            assert_eq!(of(output.as_bytes()), expected);
            for prefix in ["", &format!("{DATE} stderr: ")] {
                let log = behind_watchdog(output, prefix, "exit status 1");
                assert_eq!(of(log.as_bytes()), expected);
            }
        }
    }

    #[test]
    fn watchdog_is_quoted_if_the_program_is_silent_or_was_killed() {
        assert_eq!(
            of(behind_watchdog("", "", "exec: not started").as_bytes()),
            "Forking: app, arguments: [] / Forked function has terminated: exec: not started"
        );
        assert_eq!(
            of(behind_watchdog("loading", "", "signal: killed").as_bytes()),
            "loading / Forked function has terminated: signal: killed"
        );
    }

    #[test]
    fn long_error_is_never_cut_inside_a_word() {
        let output = format!("ValueError: bad key {}", "ü".repeat(MAX_CHARS));
        assert_eq!(of(output.as_bytes()), "ValueError: bad key ...");
    }
}
