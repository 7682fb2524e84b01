//! A value that all replicas of a function share, in the key-value store of the bramble (docs/functions/key-value-store.md).

use std::env;
use std::time::Duration;

use bytes::Bytes;
use hyper::header::{ETAG, HeaderName, HeaderValue, IF_MATCH, IF_NONE_MATCH};
use hyper::{HeaderMap, Method, Response, StatusCode};
use tokio::time::timeout;

use crate::builtin::call::Refusal;
use crate::builtin::network::exchange::ask;

/// The size limit for responses from the store, which must fit a whole guestbook.
const LONGEST: usize = 1024 * 1024;

/// How long to wait for the store, which may itself be waiting for a new leader.
const TIME: Duration = Duration::from_secs(20);

/// A stored value, with the ETag that it had when it was read.
#[derive(Debug)]
pub(super) struct Kept {
    address: String,
    pub(super) value: Bytes,
    tag: HeaderValue,
}

/// Reads the value under `key`, creating it with `initial` if it is missing. Returns `None` if there is no store, such
/// as outside a bramble or during an update.
///
/// # Errors
/// If the store does not respond or rejects the request.
pub(super) async fn open(key: &str, first: &'static str) -> Result<Option<Kept>, Refusal> {
    let Ok(store) = env::var("kv_url") else {
        return Ok(None);
    };
    let address = format!("{}/{key}", store.trim_end_matches('/'));
    let read = || send(Method::GET, &address, None, Bytes::new());
    let mut answer = read().await?;
    if answer.status() == StatusCode::NOT_FOUND {
        let unless_any = Some((IF_NONE_MATCH, HeaderValue::from_static("*")));
        answer = send(Method::PUT, &address, unless_any, first.into()).await?;
        if let StatusCode::NO_CONTENT | StatusCode::PRECONDITION_FAILED = answer.status() {
            answer = read().await?;
        }
    }
    match answer.status() {
        StatusCode::OK => {
            let tag = answer.headers_mut().remove(ETAG);
            let tag = tag.unwrap_or(HeaderValue::from_static("*"));
            let value = answer.into_body();
            Ok(Some(Kept { address, value, tag }))
        }
        StatusCode::NOT_FOUND | StatusCode::METHOD_NOT_ALLOWED | StatusCode::NOT_IMPLEMENTED => Ok(None),
        _ => Err(refused(&answer)),
    }
}

impl Kept {
    /// Replaces the value, or returns `false` if it has changed since it was read.
    ///
    /// # Errors
    /// If the store does not respond or rejects the value.
    pub(super) async fn replace(self, value: Vec<u8>) -> Result<bool, Refusal> {
        let answer = send(
            Method::PUT,
            &self.address,
            Some((IF_MATCH, self.tag)),
            value.into(),
        )
        .await?;
        match answer.status() {
            StatusCode::NO_CONTENT => Ok(true),
            StatusCode::PRECONDITION_FAILED => Ok(false),
            _ => Err(refused(&answer)),
        }
    }
}

async fn send(
    method: Method,
    address: &str,
    condition: Option<(HeaderName, HeaderValue)>,
    body: Bytes,
) -> Result<Response<Bytes>, Refusal> {
    let headers: HeaderMap = condition.into_iter().collect();
    let answer = timeout(TIME, ask(method, address, &headers, body, LONGEST)).await;
    answer.unwrap_or_else(|_| {
        Err(Refusal::with_status(
            504,
            "The key-value store is not responding.",
        ))
    })
}

/// Builds an error that quotes the store's message.
fn refused(answer: &Response<Bytes>) -> Refusal {
    let words = String::from_utf8_lossy(answer.body());
    Refusal::with_status(
        503,
        format!("The key-value store refused the request: {}.", words.trim()),
    )
}
