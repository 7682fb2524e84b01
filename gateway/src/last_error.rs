//! Records the last error from each function's source code, for users who monitor many functions at once.
//!
//! Runtimes mark error responses with a header. The start of such a response is copied as it streams through, and other
//! responses are not inspected.

use std::{
    pin::Pin,
    sync::{Arc, Mutex, PoisonError},
    task::{Context, Poll},
    time::SystemTime,
};

use api::{Timestamp, sync::CodeError};
use bytes::Bytes;
use http_body::{Body as HttpBody, Frame, SizeHint};
use http1::Name;
use transport::BoxError;

use crate::{Body, answers::Answer, counters::FunctionCounts};

/// File and line of what failed in the source code of a function.
const FUNCTION_ERROR: Name = Name::new("x-function-error");

/// The maximum stored length of an error, in bytes.
const MOST_BYTES: usize = 300;

/// The last error of one function, with the number of calls that had succeeded before.
#[derive(Debug, Default)]
pub(crate) struct LastError(Mutex<Option<(CodeError, u64)>>);

impl LastError {
    fn keep(&self, text: &[u8], succeeded: u64) {
        let text = String::from_utf8_lossy(&text[..text.len().min(MOST_BYTES)]);
        // The last letter may have been cut.
        let line = text.trim_end_matches('\u{fffd}').lines().next();
        let now = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH);
        let millis = now.unwrap_or_default().as_millis();
        let error = CodeError {
            at: Timestamp::from_millis(u64::try_from(millis).unwrap_or(u64::MAX)),
            text: line.unwrap_or_default().to_owned(),
        };
        *self.0.lock().unwrap_or_else(PoisonError::into_inner) = Some((error, succeeded));
    }

    /// Returns the error, unless more calls have succeeded since it occurred, which means that the code was fixed.
    pub(crate) fn report(&self, succeeded: u64) -> Option<CodeError> {
        let kept = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let (error, before) = kept.as_ref()?;
        (*before == succeeded).then(|| error.clone())
    }
}

/// Records the start of `answer` in `counts` if it reports an error in the function's source code.
pub(crate) fn capture(answer: &mut Answer, counts: &Arc<FunctionCounts>) {
    if answer.status.is_server_error() && answer.headers.contains(FUNCTION_ERROR) {
        answer.body = Body::other(CapturedBody {
            body: std::mem::take(&mut answer.body),
            counts: Some(Arc::clone(counts)),
        });
    }
}

/// A response body that records its first bytes.
struct CapturedBody {
    body: Body,
    /// `None` once the error has been recorded.
    counts: Option<Arc<FunctionCounts>>,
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
            && let Some(counts) = self.counts.take()
        {
            counts.last_error.keep(data, counts.succeeded());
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
    use http::StatusCode;
    use http_body_util::BodyExt;

    use super::*;
    use crate::counters::Call;

    fn answer(status: StatusCode, marked: bool, text: &str) -> Answer {
        let body = Body::from(Bytes::from(text.to_owned()));
        let mut answer = Box::new(http1::Response::new(status, body));
        if marked {
            answer.headers.append(FUNCTION_ERROR, "handler.py:3");
        }
        answer
    }

    async fn told(counts: &Arc<FunctionCounts>, mut answer: Answer) -> Option<String> {
        capture(&mut answer, counts);
        let body = answer.body.collect().await.unwrap().to_bytes();
        assert!(!body.is_empty(), "the client gets all of it");
        let error = counts.last_error.report(counts.succeeded());
        error.map(|error| error.text)
    }

    #[tokio::test]
    async fn a_code_error_is_reported_until_a_call_succeeds() {
        let counts = Arc::<FunctionCounts>::default();
        let sentence = "handler.py, line 3: there is nothing called `nmae`.";
        let failed = answer(
            StatusCode::INTERNAL_SERVER_ERROR,
            true,
            &format!("{sentence}\nmore\n"),
        );
        assert_eq!(told(&counts, failed).await.as_deref(), Some(sentence));
        let mut call = Call::begin(Arc::clone(&counts));
        call.answered(StatusCode::OK);
        drop(call);
        assert_eq!(counts.last_error.report(counts.succeeded()), None);
    }

    #[tokio::test]
    async fn other_answers_are_not_kept_and_long_errors_are_cut() {
        let counts = Arc::<FunctionCounts>::default();
        for (status, marked) in [(StatusCode::OK, true), (StatusCode::BAD_GATEWAY, false)] {
            let other = answer(status, marked, "words");
            assert_eq!(told(&counts, other).await, None);
        }
        let long = answer(StatusCode::GATEWAY_TIMEOUT, true, &"aä".repeat(1000));
        let text = told(&counts, long).await.unwrap();
        assert_eq!(text, "aä".repeat(MOST_BYTES / 3));
    }
}
