//! Connects an API client to a [stream](api::streams) from a process on any node.

use api::{message, streams::CONTENT_TYPE};
use axum::{
    body::Body,
    response::{IntoResponse, Response},
};
use futures_util::StreamExt as _;
use http::{HeaderMap, StatusCode, header};
use hyper::upgrade::OnUpgrade;
use hyper_util::rt::TokioIo;
use tokio_util::io::ReaderStream;
use transport::frames;

use super::ApiError;

/// A client that is waiting for a stream. Without an HTTP upgrade, the client can receive output but cannot send input.
#[derive(Debug)]
pub(crate) struct StreamClient(Option<OnUpgrade>);

impl StreamClient {
    /// Creates a client. Fails if `sends_input` is set but the connection cannot be upgraded.
    pub(crate) fn new(
        upgrade: Option<OnUpgrade>,
        headers: &HeaderMap,
        sends_input: bool,
    ) -> Result<Self, ApiError> {
        let upgrade = upgrade.filter(|_| frames::is_requested(headers));
        if sends_input && upgrade.is_none() {
            let message = message!(
                "http.upgrade-required",
                "input needs the header \"Upgrade: bramble-stream\", which did not arrive; let your proxy pass upgrades"
            );
            return Err(ApiError::with_status(StatusCode::UPGRADE_REQUIRED, message));
        }
        Ok(Self(upgrade))
    }

    /// Returns the response that connects the client to `process`. The connection lasts until one side disconnects or
    /// `cancelled` completes.
    pub(crate) async fn connect(
        self,
        process: OnUpgrade,
        cancelled: impl Future<Output = ()> + Send + 'static,
    ) -> Response {
        let Some(client) = self.0 else {
            let Ok(process) = process.await else {
                return StatusCode::BAD_GATEWAY.into_response();
            };
            let output = ReaderStream::new(TokioIo::new(process)).take_until(cancelled);
            return ([(header::CONTENT_TYPE, CONTENT_TYPE)], Body::from_stream(output)).into_response();
        };
        tokio::spawn(async move {
            tokio::select! {
                () = frames::splice(client, process) => {}
                () = cancelled => {}
            }
        });
        frames::accept(Body::empty())
    }
}
