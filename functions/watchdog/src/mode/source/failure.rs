//! The errors that the watchdog reports when an interpreter gives no usable response.
//!
//! The editor shows them to the code's author, and translates them using `web/texts/de/runtime/watchdog.toml`.

use std::fmt::{self, Write as _};
use std::io;

use super::frame::{Frame, MAX_BODY_BYTES, MAX_HEAD_BYTES};
use super::interpreter::Location;
use super::written::{MAX_BYTES, MAX_FILES, Unkept};
use crate::children::ExitStatus;
use crate::duration::GoDuration;
use crate::scratch::Excess;

/// The maximum length of an argument in `x-function-error-i18n`, in characters.
const MAX_ARGUMENT_LENGTH: usize = 200;

/// The maximum length of the `x-function-error-i18n` value, in bytes.
const MAX_HEADER_LENGTH: usize = 2 << 10;

#[derive(Debug)]
pub(super) enum Failure {
    NoCode(io::Error),
    NotStarted(io::Error),
    IncompleteRequest,
    RequestTooLarge,
    /// The response body exceeds its limit. The value is the body's size in bytes.
    ResponseTooLarge(usize),
    /// The response headers exceed their limit. The value is their size in bytes.
    HeadersTooLarge(usize),
    TimedOut(GoDuration, Option<Location>),
    /// The call timed out while other programs had the processor.
    Starved(GoDuration, Option<Location>),
    /// The call was stopped at its caller's deadline, long before its own.
    CutShort(GoDuration, Option<Location>),
    CallerTimedOut,
    /// The job's version of the code has not arrived yet, or too many other jobs are running.
    NotReadyForItem,
    /// The job's version of the code was replaced, and this Pi does not have it.
    VersionGone,
    Exited(ExitStatus, Option<Location>),
    /// The replica ran out of memory because of its temporary files.
    FilesTooLarge(Excess),
    /// The interpreter was killed within the replica's limit, because the node ran out of memory.
    NodeFull,
    FilesNotKept(Unkept),
    InvalidStatus(String),
    InvalidHeader(String),
}

/// A translatable message: its id, its English text with placeholders, and the placeholders' values.
struct Message(&'static str, &'static str, Vec<(&'static str, String)>);

impl Failure {
    fn status(&self) -> u16 {
        match self {
            Self::NoCode(_) => 503,
            Self::IncompleteRequest => 408,
            Self::RequestTooLarge => 413,
            Self::VersionGone => 410,
            Self::NotReadyForItem => 429,
            Self::TimedOut(..) | Self::Starved(..) | Self::CutShort(..) | Self::CallerTimedOut => 504,
            _ => 500,
        }
    }

    fn location(&self) -> Option<&Location> {
        match self {
            Self::TimedOut(_, place)
            | Self::Starved(_, place)
            | Self::CutShort(_, place)
            | Self::Exited(_, place) => place.as_ref(),
            _ => None,
        }
    }

    fn message(&self) -> Message {
        let mib = |bytes: usize| bytes.div_ceil(1 << 20).to_string();
        match self {
            Self::NoCode(error) => Message(
                "watchdog.no-code",
                "This function's source code is not available yet: {error}.",
                vec![("error", error.to_string())],
            ),
            Self::NotStarted(error) => Message(
                "watchdog.not-started",
                "The function cannot be started: {error}.",
                vec![("error", error.to_string())],
            ),
            Self::IncompleteRequest => Message(
                "watchdog.incomplete-request",
                "The request is incomplete.",
                vec![],
            ),
            Self::RequestTooLarge => Message(
                "watchdog.request-too-large",
                "The request is too large: functions accept up to {limit} MiB.",
                vec![("limit", mib(MAX_BODY_BYTES))],
            ),
            Self::ResponseTooLarge(size) => Message(
                "watchdog.response-too-large",
                "The response is {size} MiB, but the limit is {limit} MiB.",
                vec![("size", mib(*size)), ("limit", mib(MAX_BODY_BYTES))],
            ),
            Self::HeadersTooLarge(size) => Message(
                "watchdog.headers-too-large",
                "The response headers are {size} MiB, but the limit is {limit} MiB.",
                vec![("size", mib(*size)), ("limit", mib(MAX_HEAD_BYTES))],
            ),
            Self::TimedOut(limit, None) => Message(
                "watchdog.timeout",
                "The function was still running after {limit} and was stopped.",
                vec![("limit", limit.to_string())],
            ),
            Self::TimedOut(limit, Some(_)) => Message(
                "watchdog.timeout-here",
                "this was still running after {limit} and was stopped.",
                vec![("limit", limit.to_string())],
            ),
            Self::Starved(limit, _) => Message(
                "watchdog.timeout-starved",
                "this was still running after {limit} and was stopped. It had to wait for the processor, which was \
                 busy with other programs. Try again when the Pi is less busy.",
                vec![("limit", limit.to_string())],
            ),
            Self::CutShort(limit, _) => Message(
                "watchdog.timeout-inherited",
                "this was still running after {limit} and was stopped, because its caller had run out of time.",
                vec![("limit", limit.to_string())],
            ),
            Self::CallerTimedOut => Message(
                "watchdog.caller-timed-out",
                "The function was not started, because its caller has run out of time.",
                vec![],
            ),
            Self::NotReadyForItem | Self::VersionGone => Message(
                "watchdog.item-refused",
                "This replica cannot run the job's item at the moment.",
                vec![],
            ),
            Self::Exited(reason, None) => Message(
                "watchdog.exited",
                "The function exited during this call ({reason}). This can happen when it exceeds its memory limit, \
                 which includes the files that it writes; check its log for details.",
                vec![("reason", reason.to_string())],
            ),
            Self::Exited(reason, Some(_)) => Message(
                "watchdog.exited-here",
                "the interpreter exited here ({reason}).",
                vec![("reason", reason.to_string())],
            ),
            Self::NodeFull => Message(
                "watchdog.node-full",
                "The function was killed during this call, because its Pi ran out of memory. It was within its own \
                 limit. Try again, run less on that Pi, or add another.",
                vec![],
            ),
            Self::FilesTooLarge(excess) => Message(
                "watchdog.files-too-large",
                "The function ran out of memory, because the files that it wrote took about {size} of its {limit} \
                 MiB. They have been deleted from /tmp. Write fewer or smaller files, or raise the memory limit.",
                vec![
                    ("size", (excess.bytes >> 20).to_string()),
                    ("limit", (excess.limit_bytes >> 20).to_string()),
                ],
            ),
            Self::FilesNotKept(reason) => not_kept(reason),
            Self::InvalidStatus(status) => Message(
                "watchdog.invalid-status",
                "The function returned `{status}` as its status, but a status must be a number such as 200 or 404. \
                 To respond with several values, join them into one string.",
                vec![("status", status.clone())],
            ),
            Self::InvalidHeader(header) => Message(
                "watchdog.invalid-header",
                "The function returned `{header}`, which is not a valid header. Use only letters, digits and \
                 hyphens in its name, and no control characters in its value.",
                vec![("header", header.clone())],
            ),
        }
    }

    /// Converts this failure to a response frame, as if an interpreter had sent it.
    pub(super) fn frame(&self) -> Frame {
        let mut head = format!(
            "{}\ncontent-type: text/plain; charset=utf-8\nx-function-failed: true",
            self.status()
        );
        if matches!(self, Self::NotReadyForItem | Self::VersionGone) {
            // This header signals to the job's coordinator that the item has not run.
            head.push_str("\nx-openfaas-internal: faas-middleware");
        }
        // Omit the location if the file name contains control characters, which are not allowed in a header.
        if let Some((file, line)) = self
            .location()
            .filter(|(file, _)| !file.contains(char::is_control))
        {
            _ = write!(head, "\nx-function-error: {file}:{line}");
        }
        let Message(id, _, arguments) = self.message();
        let arguments: Vec<String> = arguments
            .iter()
            .map(|(name, value)| match self {
                // The only argument is the node's message, which has its own translation.
                Self::FilesNotKept(Unkept::Other(_, Some(id))) => format!(r#""{name}":{id}"#),
                _ => format!(r#""{name}":"{}""#, escaped(value)),
            })
            .collect();
        let json = format!(r#"{{"id":"{id}","args":{{{}}}}}"#, arguments.join(","));
        if json.len() <= MAX_HEADER_LENGTH {
            _ = write!(head, "\nx-function-error-i18n: {json}");
        }
        Frame::response(head, format!("{self}\n"))
    }
}

fn not_kept(reason: &Unkept) -> Message {
    macro_rules! because {
        ($reason:literal) => {
            concat!(
                "The files that this call wrote could not be kept: ",
                $reason,
                ". Write temporary files to /tmp, and keep data that changes often in the key-value store."
            )
        };
    }
    match reason {
        Unkept::TooLarge => Message(
            "watchdog.written-too-large",
            because!("there are more than {files}, or they exceed {size} MiB"),
            vec![
                ("files", MAX_FILES.to_string()),
                ("size", (MAX_BYTES >> 20).to_string()),
            ],
        ),
        Unkept::Special(name) => Message(
            "watchdog.written-special",
            because!("`{name}` is not an ordinary file"),
            vec![("name", name.replace(char::is_control, "?"))],
        ),
        Unkept::Image => Message(
            "watchdog.written-in-image",
            because!("this function runs an image, which has no data files"),
            vec![],
        ),
        Unkept::Other(reason, _) => Message(
            "watchdog.written-not-kept",
            because!("{reason}"),
            vec![("reason", reason.clone())],
        ),
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some((file, line)) = self.location() {
            write!(f, "{file}, line {line}: ")?;
        }
        let Message(_, text, arguments) = self.message();
        let fill = |text: String, (name, value): &(&str, String)| text.replace(&format!("{{{name}}}"), value);
        f.write_str(&arguments.iter().fold(text.to_owned(), fill))
    }
}

/// Truncates `text` and escapes it for an ASCII-only JSON string.
fn escaped(text: &str) -> String {
    let mut json = String::new();
    for letter in text.chars().take(MAX_ARGUMENT_LENGTH) {
        if matches!(letter, ' '..='~') && !matches!(letter, '"' | '\\') {
            json.push(letter);
        } else {
            for unit in letter.encode_utf16(&mut [0; 2]) {
                _ = write!(json, "\\u{unit:04x}");
            }
        }
    }
    json
}

#[cfg(test)]
mod tests {
    use std::collections::{BTreeMap, BTreeSet};
    use std::time::Duration;

    use super::*;

    fn placeholders(text: &str) -> BTreeSet<&str> {
        text.split('{')
            .skip(1)
            .filter_map(|rest| rest.split('}').next())
            .collect()
    }

    #[test]
    fn every_message_is_translated_with_the_same_placeholders() {
        let location = || Some(("handler.py".to_owned(), "3".to_owned()));
        let failures = [
            Failure::NoCode(io::ErrorKind::NotFound.into()),
            Failure::NotStarted(io::ErrorKind::NotFound.into()),
            Failure::IncompleteRequest,
            Failure::RequestTooLarge,
            Failure::CallerTimedOut,
            Failure::Starved(GoDuration(Duration::ZERO), None),
            Failure::CutShort(GoDuration(Duration::ZERO), None),
            Failure::NotReadyForItem,
            Failure::ResponseTooLarge(1),
            Failure::HeadersTooLarge(1),
            Failure::TimedOut(GoDuration(Duration::ZERO), None),
            Failure::TimedOut(GoDuration(Duration::ZERO), location()),
            Failure::Exited(ExitStatus::Exited(1), None),
            Failure::Exited(ExitStatus::Exited(1), location()),
            Failure::FilesTooLarge(Excess::default()),
            Failure::NodeFull,
            Failure::FilesNotKept(Unkept::TooLarge),
            Failure::FilesNotKept(Unkept::Special(String::new())),
            Failure::FilesNotKept(Unkept::Image),
            Failure::FilesNotKept(Unkept::Other(String::new(), None)),
            Failure::InvalidStatus(String::new()),
            Failure::InvalidHeader(String::new()),
        ];
        let mut english = BTreeMap::new();
        for Message(id, text, arguments) in failures.iter().map(Failure::message) {
            assert_eq!(
                placeholders(text),
                arguments.iter().map(|(name, _)| *name).collect(),
                "{id}"
            );
            english.insert(id, placeholders(text));
        }
        let german = include_str!("../../../../../web/texts/de/runtime/watchdog.toml").lines();
        let german = german.filter_map(|line| line.strip_prefix('"')?.split_once("\" = "));
        assert_eq!(
            english,
            german.map(|(id, text)| (id, placeholders(text))).collect()
        );
    }

    #[test]
    fn error_translation_header_is_ascii_json_of_limited_length() {
        let head =
            |status: &str| String::from_utf8(Failure::InvalidStatus(status.to_owned()).frame().head).unwrap();
        let json = r#"{"id":"watchdog.invalid-status","args":{"status":"\u0022\u00fc\ud83c\udf53\u000d"}}"#;
        assert!(head("\"ü🍓\r").ends_with(&format!("\nx-function-error-i18n: {json}")));
        assert!(head(&"x".repeat(5000)).contains(&format!("\"{}\"", "x".repeat(200))));
        assert!(!head(&"🍓".repeat(200)).contains("i18n"));
    }
}
