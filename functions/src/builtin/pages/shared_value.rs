//! A value that all replicas of a function share, in the key-value store of the bramble (docs/functions/key-value-store.md).

use std::env;
use std::time::Duration;

use bytes::Bytes;
use hyper::header::{ETAG, HeaderName, HeaderValue, IF_MATCH, IF_NONE_MATCH};
use hyper::{HeaderMap, Method, Response, StatusCode};
use tokio::time::timeout;

use crate::builtin::call::CallError;
use crate::builtin::network::exchange::send_request;

/// The size limit for responses from the key-value store. It must be large enough for a whole guestbook.
const MAX_RESPONSE_BYTES: usize = 1024 * 1024;

/// How long to wait for the store, which may itself be waiting for a new leader.
const TIMEOUT: Duration = Duration::from_secs(20);

/// A stored value, with the ETag that it had when it was read.
#[derive(Debug)]
pub(super) struct StoredValue {
    address: String,
    pub(super) value: Bytes,
    tag: HeaderValue,
}

/// Reads the value under `key`, creating it with `initial` if it is missing. Returns `None` if there is no store, such
/// as outside a bramble or during an update.
///
/// # Errors
/// If the store does not respond or rejects the request.
pub(super) async fn open(key: &str, initial: &'static str) -> Result<Option<StoredValue>, CallError> {
    let Ok(store) = env::var("kv_url") else {
        return Ok(None);
    };
    let address = format!("{}/{key}", store.trim_end_matches('/'));
    let read = || send(Method::GET, &address, None, Bytes::new());
    let mut response = read().await?;
    if response.status() == StatusCode::NOT_FOUND {
        let if_absent = Some((IF_NONE_MATCH, HeaderValue::from_static("*")));
        response = send(Method::PUT, &address, if_absent, initial.into()).await?;
        if let StatusCode::NO_CONTENT | StatusCode::PRECONDITION_FAILED = response.status() {
            response = read().await?;
        }
    }
    match response.status() {
        StatusCode::OK => {
            let tag = response.headers_mut().remove(ETAG);
            let tag = tag.unwrap_or(HeaderValue::from_static("*"));
            let value = response.into_body();
            Ok(Some(StoredValue { address, value, tag }))
        }
        StatusCode::NOT_FOUND | StatusCode::METHOD_NOT_ALLOWED | StatusCode::NOT_IMPLEMENTED => Ok(None),
        _ => Err(store_error(&response)),
    }
}

impl StoredValue {
    /// Replaces the value, or returns `false` if it has changed since it was read.
    ///
    /// # Errors
    /// If the store does not respond or rejects the value.
    pub(super) async fn replace(self, value: Vec<u8>) -> Result<bool, CallError> {
        let response = send(
            Method::PUT,
            &self.address,
            Some((IF_MATCH, self.tag)),
            value.into(),
        )
        .await?;
        match response.status() {
            StatusCode::NO_CONTENT => Ok(true),
            StatusCode::PRECONDITION_FAILED => Ok(false),
            _ => Err(store_error(&response)),
        }
    }
}

async fn send(
    method: Method,
    address: &str,
    condition: Option<(HeaderName, HeaderValue)>,
    body: Bytes,
) -> Result<Response<Bytes>, CallError> {
    let headers: HeaderMap = condition.into_iter().collect();
    let response = timeout(
        TIMEOUT,
        send_request(method, address, &headers, body, MAX_RESPONSE_BYTES),
    )
    .await;
    response.unwrap_or_else(|_| {
        Err(CallError::with_status(
            504,
            "The key-value store is not responding.",
        ))
    })
}

/// Builds an error that quotes the store's message.
fn store_error(response: &Response<Bytes>) -> CallError {
    let message = String::from_utf8_lossy(response.body());
    CallError::with_status(
        503,
        format!("The key-value store refused the request: {}.", message.trim()),
    )
}
