//! Describes how a program ended. The error texts come from user programs and browsers, so their size is limited.

use std::collections::HashMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{Message, MessageId, i18n, message, message::Argument};

/// Size limits for an error's text, message id and file name.
const MAX_ERROR_CHARS: usize = 400;
const MAX_ID_BYTES: usize = 1024;
const MAX_FILE_BYTES: usize = 200;

/// The outcome of a run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct RunOutcome {
    /// Whether the program ended without an error.
    pub ok: bool,
    /// The program's error, if any.
    #[serde(flatten)]
    pub error: Option<RunError>,
}

impl From<Option<RunError>> for RunOutcome {
    fn from(error: Option<RunError>) -> Self {
        let ok = error.is_none();
        Self { ok, error }
    }
}

/// A program's error.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct RunError {
    /// The explanation, in one line.
    #[serde(flatten, with = "i18n::error")]
    #[schemars(!flatten, with = "Message")]
    pub error: Message,
    /// The file in which the error occurred.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub file: Option<String>,
    /// The error's line number, counting from 1.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub line: Option<u32>,
}

impl From<Message> for RunError {
    fn from(message: Message) -> Self {
        Self {
            error: message,
            ..Self::default()
        }
    }
}

/// The event that a runtime sends for an uncaught error. Its headers and body are the same as in the response to a
/// failed call.
#[derive(Clone, Debug, Default, Deserialize)]
pub struct FailureEvent {
    /// The headers, with their names in lower case.
    pub headers: HashMap<String, String>,
    /// The explanation, which starts with the file and line if they are known.
    pub body: String,
}

impl RunError {
    /// The exit code of a program that was killed.
    pub const KILLED: u16 = 137;

    /// Returns the error for a program's exit code, or `None` if the code is 0.
    pub fn from_exit(code: u16, failure: Option<&FailureEvent>) -> Option<Self> {
        match (code, failure) {
            (0, _) => None,
            (Self::KILLED, _) => Some(super::killed().into()),
            (_, Some(failure)) => Some(Self::from_event(failure)),
            (_, None) => {
                Some(message!("runs.exit-code", "the program exited with status {code}", code).into())
            }
        }
    }

    fn from_event(FailureEvent { headers, body }: &FailureEvent) -> Self {
        let location = headers.get("x-function-error");
        let location = location.and_then(|location| location.rsplit_once(':'));
        let rest = location.and_then(|(file, line)| body.strip_prefix(&format!("{file}, line {line}: ")));
        let id = headers.get("x-function-error-i18n");
        let id = id.and_then(|id| MessageId::from_header(id.as_bytes()));
        let error = Self {
            error: Message::from_parts(rest.unwrap_or(body), id),
            file: location.map(|(file, _)| file.to_owned()),
            line: location.and_then(|(_, line)| line.parse().ok()),
        };
        error.shortened()
    }

    /// Reduces the error to one short line. Drops the translation id if it is too large or contains nested messages.
    #[must_use]
    pub fn shortened(self) -> Self {
        let line = self.error.trim().lines().next().unwrap_or_default();
        let line: String = line.chars().take(MAX_ERROR_CHARS).collect();
        let is_small = |id: &MessageId| {
            id.args.values().all(|value| matches!(value, Argument::Text(_)))
                && id.to_header().is_some_and(|json| json.len() <= MAX_ID_BYTES)
        };
        let id = self.error.id().cloned().filter(is_small);
        Self {
            error: Message::from_parts(line.replace(char::is_control, " "), id),
            file: self.file.filter(|file| file.len() <= MAX_FILE_BYTES),
            line: self.line,
        }
    }

    /// Formats Bramble's explanation of the error as a sentence. An error from the language's interpreter has no
    /// translation id and is left unchanged.
    #[must_use]
    pub fn sentence(self) -> Self {
        if self.error.id().is_none() {
            return self;
        }
        Self {
            error: self.error.sentence(),
            ..self
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn failure(id: &str, body: &str) -> FailureEvent {
        let headers = [("x-function-error", "dice.py:3"), ("x-function-error-i18n", id)];
        FailureEvent {
            headers: headers.map(|(name, value)| (name.into(), value.into())).into(),
            body: body.to_owned(),
        }
    }

    #[test]
    fn file_and_line_are_split_from_the_error_text() {
        let event = failure(r#"{"id": "python.memory"}"#, "dice.py, line 3: no memory.\n");
        assert_eq!(RunError::from_exit(0, Some(&event)), None);
        let error = RunError::from_exit(1, Some(&event)).unwrap();
        assert_eq!((error.file.as_deref(), error.line), (Some("dice.py"), Some(3)));
        assert_eq!(error.error.id().unwrap().id, "python.memory");
        assert_eq!(error.sentence().error, "No memory.");
    }

    #[test]
    fn oversized_program_errors_are_truncated() {
        let long = "ü".repeat(5000);
        for id in [
            format!(r#"{{"id": "{long}"}}"#),
            r#"{"id": "a", "args": {"b": {"id": "c"}}}"#.to_owned(),
        ] {
            let error = RunError::from_exit(1, Some(&failure(&id, &long))).unwrap();
            assert_eq!(error.error.chars().count(), MAX_ERROR_CHARS);
            assert_eq!(error.error.id(), None);
        }
    }
}
