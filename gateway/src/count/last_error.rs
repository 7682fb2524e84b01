//! Records each function's last error, so that the leader can show why it is failing.

use std::time::SystemTime;

use api::{Message, MessageId, Timestamp, leader::sync::CallError, message, message::Argument};
use http::{HeaderMap, StatusCode};
use http1::Headers;
use parking_lot::Mutex;

use crate::headers::{FUNCTION_ERROR, FUNCTION_ERROR_I18N, I18N};

/// The maximum stored length of an error, in bytes.
pub(crate) const MAX_TEXT_BYTES: usize = 300;

/// The maximum length of a message id, in bytes. An error with a longer id is not translated.
const MAX_ID_BYTES: usize = 512;

/// A function's last error, and the count of successful calls at the time of that error.
#[derive(Debug, Default)]
pub(crate) struct LastError(Mutex<Option<(CallError, u64)>>);

impl LastError {
    pub(crate) fn record(&self, error: CallError, succeeded: u64) {
        let mut last = self.0.lock();
        let streak = last.as_ref().filter(|(_, before)| *before == succeeded);
        let in_a_row = streak.map_or(0, |(last, _)| last.in_a_row) + 1;
        *last = Some((CallError { in_a_row, ..error }, succeeded));
    }

    /// Returns the last error, unless a call has succeeded since then.
    pub(crate) fn report(&self, succeeded: u64) -> Option<CallError> {
        let last = self.0.lock();
        let (error, before) = last.as_ref()?;
        (*before == succeeded).then(|| error.clone())
    }
}

/// The error details from a failed response's status and headers.
pub(crate) struct Head {
    status: StatusCode,
    /// Whether the body is an explanation from a gateway or a runtime. Otherwise it is the function's own content.
    is_explained: bool,
    id: Option<MessageId>,
    /// The file and line in the source code.
    location: Option<(String, String)>,
}

impl Head {
    pub(crate) fn new(status: StatusCode, headers: &Headers) -> Self {
        let id = headers.get(I18N).or_else(|| headers.get(FUNCTION_ERROR_I18N));
        let location = headers.get(FUNCTION_ERROR);
        // Accept only message ids without nested arguments. A function can send any id, and deep nesting would make
        // this node's reports impossible to parse.
        let is_flat = |id: &MessageId| id.args.values().all(|value| matches!(value, Argument::Text(_)));
        Self {
            status,
            is_explained: id.is_some() || location.is_some(),
            id: id
                .filter(|id| id.len() <= MAX_ID_BYTES)
                .and_then(MessageId::from_header)
                .filter(is_flat),
            location: location
                .and_then(|location| str::from_utf8(location).ok()?.rsplit_once(':'))
                .map(|(file, line)| (file.to_owned(), line.to_owned())),
        }
    }

    /// Returns the error, given the start of the body.
    pub(crate) fn error(self, body: &[u8]) -> CallError {
        let (message, response) = match first_line(body) {
            Some(line) if self.is_explained => (self.explanation(whole_sentences(line, body)), None),
            line => (CallError::status_message(self.status.as_u16()), line),
        };
        let now = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH);
        let millis = now.unwrap_or_default().as_millis();
        CallError {
            at: Timestamp::from_millis(u64::try_from(millis).unwrap_or(u64::MAX)),
            text: message,
            response,
            in_a_row: 1,
        }
    }

    /// Converts `text` to a translatable message. A runtime prefixes the text with the file and line, but the message
    /// id covers only the rest.
    fn explanation(self, text: String) -> Message {
        if let Some((file, line)) = self.location
            && let Some(rest) = text.strip_prefix(&format!("{file}, line {line}: "))
        {
            let error = Message::from_parts(rest, self.id);
            return message!(
                "gateway.error-in-code",
                "{file}, line {line}: {error}",
                file,
                line,
                error
            );
        }
        Message::from_parts(text, self.id)
    }
}

/// Returns the first line of `body` that is not blank, or `None` if the body is not text.
fn first_line(body: &[u8]) -> Option<String> {
    let text = String::from_utf8_lossy(&body[..body.len().min(MAX_TEXT_BYTES)]);
    // The last character may have been truncated.
    let line = text.trim_end_matches('\u{fffd}').trim().lines().next()?;
    let is_binary = line.contains(['\u{fffd}', '\0']);
    (!is_binary).then(|| line.replace(char::is_control, " "))
}

/// Removes the last sentence of `line` if [`first_line`] has cut it short, unless it is the only one.
fn whole_sentences(mut line: String, body: &[u8]) -> String {
    let is_cut = body
        .get(..MAX_TEXT_BYTES)
        .is_some_and(|start| !start.contains(&b'\n'));
    if is_cut && let Some(end) = line.rfind(". ") {
        line.truncate(end + 1);
    }
    line
}

/// Describes a response that counts as a failure, given the start of its body.
pub fn describe_failure(status: StatusCode, headers: &HeaderMap, body: &[u8]) -> CallError {
    Head::new(status, &headers.into()).error(body)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_explanation_ends_with_a_whole_sentence() {
        let headers = HeaderMap::from_iter([(
            http::HeaderName::from_static("x-function-error"),
            http::HeaderValue::from_static("a.js:1"),
        )]);
        let body = format!("a.js, line 1: it is missing. Use {}.", "this, ".repeat(60));
        let error = describe_failure(StatusCode::INTERNAL_SERVER_ERROR, &headers, body.as_bytes());
        assert_eq!(error.text, "a.js, line 1: it is missing.");
    }
}
