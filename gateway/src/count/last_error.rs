//! Records each function's last error, so that the leader can show why it is failing.
//!
//! The start of a failed response is copied as it streams through. Other responses are not inspected.

use std::{
    pin::Pin,
    sync::Arc,
    task::{Context, Poll},
    time::SystemTime,
};

use api::{Message, MessageId, Timestamp, leader::sync::CallError, message, message::Argument};
use bytes::Bytes;
use http::{HeaderMap, StatusCode};
use http_body::{Body as HttpBody, Frame, SizeHint};
use http1::Headers;
use parking_lot::Mutex;
use transport::BoxError;

use crate::{
    body::Body,
    count::counters::FunctionCounts,
    gateway::Gateway,
    headers::{FUNCTION_ERROR, FUNCTION_ERROR_I18N, I18N},
    responses::BoxedResponse,
};

/// The maximum stored length of an error, in bytes.
const MAX_TEXT_BYTES: usize = 300;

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
struct Head {
    status: StatusCode,
    /// Whether the body is an explanation from a gateway or a runtime. Otherwise it is the function's own content.
    is_explained: bool,
    id: Option<MessageId>,
    /// The file and line in the source code.
    location: Option<(String, String)>,
}

impl Head {
    fn new(status: StatusCode, headers: &Headers) -> Self {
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
    fn error(self, body: &[u8]) -> CallError {
        let (message, response) = match first_line(body) {
            Some(line) if self.is_explained => (self.explanation(line), None),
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

impl Gateway {
    /// Describes a response that counts as a failure, given the start of its body.
    pub fn describe_failure(status: StatusCode, headers: &HeaderMap, body: &[u8]) -> CallError {
        Head::new(status, &headers.into()).error(body)
    }
}

/// Records the start of `response` in `counts` if the call failed.
pub(crate) fn capture(response: &mut BoxedResponse, counts: &Arc<FunctionCounts>) {
    if response.status.is_server_error() {
        response.body = Body::other(CapturedBody {
            body: std::mem::take(&mut response.body),
            head: Some(Head::new(response.status, &response.headers)),
            counts: Arc::clone(counts),
        });
    }
}

/// A response body that records its first bytes as the function's last error. If the body is dropped before any bytes
/// arrive, only the status is recorded.
struct CapturedBody {
    body: Body,
    /// `None` once the error has been recorded.
    head: Option<Head>,
    counts: Arc<FunctionCounts>,
}

impl CapturedBody {
    fn record(&mut self, start: &[u8]) {
        if let Some(head) = self.head.take() {
            let succeeded = self.counts.succeeded();
            self.counts.last_error.record(head.error(start), succeeded);
        }
    }
}

impl Drop for CapturedBody {
    fn drop(&mut self) {
        self.record(&[]);
    }
}

impl HttpBody for CapturedBody {
    type Data = Bytes;
    type Error = BoxError;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, BoxError>>> {
        let frame = Pin::new(&mut self.body).poll_frame(context);
        if let Poll::Ready(Some(Ok(frame))) = &frame
            && let Some(data) = frame.data_ref()
        {
            self.record(data);
        }
        frame
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use http_body_util::BodyExt;

    use super::*;
    use crate::{count::counters::Call, responses};

    fn build_response(status: u16, headers: &[(Name, &str)], body: impl Into<Bytes>) -> BoxedResponse {
        let status = StatusCode::from_u16(status).unwrap();
        let mut response = Box::new(http1::Response::new(status, Body::from(body.into())));
        for (name, value) in headers {
            response.headers.append(*name, value);
        }
        response
    }

    async fn reported_error(counts: &Arc<FunctionCounts>, mut response: BoxedResponse) -> Option<CallError> {
        let length = response.body.size_hint().exact();
        capture(&mut response, counts);
        let body = response.body.collect().await.unwrap().to_bytes();
        assert_eq!(
            Some(body.len() as u64),
            length,
            "the client receives the whole body"
        );
        counts.last_error.report(counts.succeeded())
    }

    #[tokio::test]
    async fn error_in_function_code_is_reported_until_a_call_succeeds() {
        let counts = Arc::<FunctionCounts>::default();
        let sentence = "handler.py, line 3: there is nothing called `nmae`.";
        let headers = [
            (FUNCTION_ERROR, "handler.py:3"),
            (
                FUNCTION_ERROR_I18N,
                r#"{"id":"python.name","args":{"name":"nmae"}}"#,
            ),
        ];
        for in_a_row in [1, 2] {
            let failed = build_response(500, &headers, format!("{sentence}\nmore\n"));
            let error = reported_error(&counts, failed).await.unwrap();
            assert_eq!((error.text.as_str(), error.in_a_row), (sentence, in_a_row));
            let id = error.text.id().unwrap();
            assert!(matches!(&id.args["error"], Argument::Message(inner) if inner.id == "python.name"));
        }
        let mut call = Call::start(Arc::clone(&counts));
        call.set_status(StatusCode::NO_CONTENT);
        drop(call);
        assert_eq!(counts.last_error.report(counts.succeeded()), None);
    }

    #[tokio::test]
    async fn response_body_is_recorded_separately_from_the_error_text() {
        let counts = Arc::<FunctionCounts>::default();
        assert_eq!(
            reported_error(&counts, build_response(404, &[], "no")).await,
            None
        );
        let long = "aä".repeat(1000);
        for (body, expected) in [
            (
                &b"\nno \x1b[1mdatabase\nmore"[..],
                Some("no  [1mdatabase".to_owned()),
            ),
            (long.as_bytes(), Some("aä".repeat(MAX_TEXT_BYTES / 3))),
            (b"\x89PNG", None),
            (b"", None),
        ] {
            let error = reported_error(&counts, build_response(503, &[], body.to_vec()))
                .await
                .unwrap();
            assert_eq!(error.text, "the function responded with status 503");
            assert_eq!(error.response, expected);
        }
    }

    #[tokio::test]
    async fn message_id_is_kept_unless_it_has_nested_arguments() {
        let counts = Arc::<FunctionCounts>::default();
        let timed_out = responses::timed_out("env", Duration::from_secs(5));
        let error = reported_error(&counts, timed_out).await.unwrap();
        assert_eq!(error.text.id().unwrap().id, "gateway.timed-out");

        let nested = [(FUNCTION_ERROR_I18N, r#"{"id":"list","args":{"items":[[["a"]]]}}"#)];
        let error = reported_error(&counts, build_response(500, &nested, "oops"))
            .await
            .unwrap();
        assert_eq!((error.text.as_str(), error.text.id()), ("oops", None));
    }
}
