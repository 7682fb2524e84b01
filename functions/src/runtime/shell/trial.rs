//! Finds the mistakes in a script that show without running it.

use std::io;

use super::explain::{self, Response};
use super::interactive::PRELUDE;
use super::{SCRIPT, read_script, shell, unknown_template};

/// After one of these words, a script may have ended, or may know other commands.
const UNPREDICTABLE: [&str; 9] = [
    ".", "PATH", "alias", "eval", "exec", "exit", "return", "source", "trap",
];

/// Returns the response to a trial, which is empty unless calls are certain to fail.
pub(super) fn respond() -> io::Result<Response> {
    if let Some(response) = unknown_template() {
        return Ok(response);
    }
    let script = read_script()?;
    let failure = match syntax_error(&script) {
        Some(error) => (!exits_before_error(&script)).then_some((2, error)),
        None if always_reaches_last_line(&script) => missing_command(&script).map(|error| (127, error)),
        None => None,
    };
    let explained =
        |(status, error): (u8, String)| explain::failed(&script, &format!("exit status: {status}"), &error);
    Ok(failure.map(explained).unwrap_or_default())
}

pub(super) fn syntax_error(script: &str) -> Option<String> {
    let checked = shell().args(["-n", "-c", script, SCRIPT]).output().ok()?;
    let errors = String::from_utf8_lossy(&checked.stderr);
    let first = errors.lines().next().filter(|_| checked.status.code() == Some(2));
    first.map(str::to_owned)
}

/// A shell reads one command at a time, so it never sees what follows an unconditional `exit`.
fn exits_before_error(script: &str) -> bool {
    let mut end = 0;
    script.split_inclusive('\n').any(|line| {
        end += line.len();
        let is_exit = match line.split_whitespace().collect::<Vec<_>>().as_slice() {
            ["exec", program, ..] => !program.contains(['<', '>']),
            [first, ..] => first.trim_end_matches(';') == "exit",
            [] => false,
        };
        is_exit && syntax_error(&script[..end]).is_none()
    })
}

/// Whether the last line is a command of its own, which determines the exit status of every call.
fn always_reaches_last_line(script: &str) -> bool {
    let (before, last) = script.trim_end().rsplit_once('\n').unwrap_or(("", script));
    let mut words = script.split(|letter: char| letter.is_whitespace() || ";&|()=\"'".contains(letter));
    !last.contains([';', '&', '|'])
        && !before.ends_with('\\')
        && !words.any(|word| UNPREDICTABLE.contains(&word))
        && syntax_error(before).is_none()
}

/// Returns the shell's "not found" error if the script's last line starts with an unknown command. Only that line is
/// checked, because it determines the exit code.
pub(super) fn missing_command(script: &str) -> Option<String> {
    let (number, line) = (1..).zip(script.trim_end().lines()).last()?;
    let name = line.split_whitespace().next()?;
    let is_defined = format!("{PRELUDE}{script}")
        .replace([' ', '\t'], "")
        .contains(&format!("{name}()"));
    if is_defined || script.contains("<<") || !name.chars().all(char::is_alphanumeric) {
        return None;
    }
    let found = shell().args(["-c", "command -v \"$0\"", name]).output().ok()?;
    // The built-in shell has no `command`, and says so.
    (!found.status.success() && found.stderr.is_empty())
        .then(|| format!("{SCRIPT}: {number}: {name}: not found"))
}
