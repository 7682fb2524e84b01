//! Copies the start of a failed response as it streams through, to record it as the function's last error. Other
//! responses are not inspected.

use std::{
    pin::Pin,
    sync::Arc,
    task::{Context, Poll},
};

use bytes::Bytes;
use http_body::{Body as HttpBody, Frame, SizeHint};
use http1::Response;
use transport::BoxError;

use crate::{
    body::Body,
    count::{counters::FunctionCounts, last_error::Head},
};

/// Records the start of `response` in `counts` if the call failed.
pub(crate) fn capture(response: &mut Response<Body>, counts: &Arc<FunctionCounts>) {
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

    use api::{leader::sync::CallError, message::Argument};
    use http::StatusCode;
    use http_body_util::BodyExt;
    use http1::Name;

    use super::*;
    use crate::{
        count::{counters::Call, last_error::MAX_TEXT_BYTES},
        headers::{FUNCTION_ERROR, FUNCTION_ERROR_I18N},
        responses::{self, BoxedResponse},
    };

    fn build_response(status: u16, headers: &[(Name, &str)], body: impl Into<Bytes>) -> BoxedResponse {
        let status = StatusCode::from_u16(status).unwrap();
        let mut response = Box::new(Response::new(status, Body::from(body.into())));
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
