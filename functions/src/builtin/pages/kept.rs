//! A value that all replicas of a function share, in the key-value store of the bramble (docs/functions/key-value-store.md).

use std::env;
use std::time::Duration;

use bytes::Bytes;
use hyper::header::{ETAG, HeaderName, HeaderValue, IF_MATCH, IF_NONE_MATCH};
use hyper::{HeaderMap, Method, Response, StatusCode};
use tokio::time::timeout;

use crate::builtin::call::Refusal;
use crate::builtin::network::exchange::ask;

/// The longest answer of the store: that of the whole book.
const LONGEST: usize = 1024 * 1024;

/// How long the store may take. It waits for a new leader itself.
const TIME: Duration = Duration::from_secs(20);

/// A value as it was read.
#[derive(Debug)]
pub(super) struct Kept {
    address: String,
    pub(super) value: Bytes,
    tag: HeaderValue,
}

/// Reads the value under `key`, which is `first` if there has never been one. `None` where nothing can be kept: outside of a
/// bramble, or while it is updated.
///
/// # Errors
/// When the store does not answer.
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
    /// Replaces the value; returns `false` if another writer has changed it since it was read.
    ///
    /// # Errors
    /// Why the store does not take it.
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

/// The store's own sentence.
fn refused(answer: &Response<Bytes>) -> Refusal {
    let words = String::from_utf8_lossy(answer.body());
    Refusal::with_status(
        503,
        format!("The key-value store refused the request: {}.", words.trim()),
    )
}
