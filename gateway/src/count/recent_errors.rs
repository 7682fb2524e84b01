//! Keeps the errors that this gateway has hidden from callers, so that a function's owners can look them up.

use std::collections::VecDeque;

use bytes::Bytes;
use http::{HeaderMap, Response, StatusCode};
use http1::{Headers, Name};
use parking_lot::Mutex;

use crate::headers::{FAILED, FUNCTION_ERROR, FUNCTION_ERROR_I18N, FUNCTION_ERROR_TYPE, I18N};

/// The path prefix at which a node gives controllers a hidden error. Append `FUNCTION/CALL-ID`. The response has the
/// error's headers and text, or status 404.
pub const CALL_ERROR_PREFIX: &str = "/v1/call-error/";

/// The header with the call's own status, in a response from [`CALL_ERROR_PREFIX`].
pub const CALL_ERROR_HEADER: &str = "x-bramble-call-error";

/// The memory for one function's errors, which is enough for about a hundred typical ones.
const FUNCTION_BYTES: usize = 32 << 10;

/// The maximum stored size of an error's text, and of each of its headers.
const MAX_TEXT_BYTES: usize = 4 << 10;

/// The memory that an error takes in addition to its id, headers and text.
const OVERHEAD_BYTES: usize = 160;

/// Whether `id` can be used to look up a call.
pub fn is_call_id(id: &str) -> bool {
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-_".contains(&byte);
    (1..=64).contains(&id.len()) && id.bytes().all(is_plain)
}

/// One function's hidden errors, oldest first. They disappear with the function.
#[derive(Debug, Default)]
pub(crate) struct RecentErrors(Mutex<VecDeque<FailedCall>>);

#[derive(Debug)]
struct FailedCall {
    id: Box<str>,
    status: StatusCode,
    headers: Vec<(Name, Box<[u8]>)>,
    text: Bytes,
}

impl FailedCall {
    fn bytes(&self) -> usize {
        let headers: usize = self.headers.iter().map(|(_, value)| value.len()).sum();
        OVERHEAD_BYTES + self.id.len() + headers + self.text.len()
    }
}

impl RecentErrors {
    pub(crate) fn record(&self, id: &str, status: StatusCode, headers: &Headers, body: &[u8]) {
        let names = [
            FAILED,
            FUNCTION_ERROR,
            FUNCTION_ERROR_I18N,
            FUNCTION_ERROR_TYPE,
            I18N,
        ]
        .into_iter();
        let kept = names.filter_map(|name| Some((name, Box::<[u8]>::from(headers.get(name)?))));
        let call = FailedCall {
            id: id.into(),
            status,
            headers: kept.filter(|(_, value)| value.len() <= MAX_TEXT_BYTES).collect(),
            text: Bytes::copy_from_slice(&body[..body.len().min(MAX_TEXT_BYTES)]),
        };
        let mut calls = self.0.lock();
        calls.push_back(call);
        let mut bytes: usize = calls.iter().map(FailedCall::bytes).sum();
        while bytes > FUNCTION_BYTES
            && let Some(oldest) = calls.pop_front()
        {
            bytes -= oldest.bytes();
        }
    }

    /// Returns the response of the latest call with this `id`.
    pub(crate) fn find(&self, id: &str) -> Option<Response<Bytes>> {
        let calls = self.0.lock();
        let call = calls.iter().rfind(|call| &*call.id == id)?;
        let mut headers = Headers::default();
        for (name, value) in &call.headers {
            headers.append(*name, value);
        }
        let mut response = Response::new(call.text.clone());
        *response.headers_mut() = HeaderMap::from(headers);
        (response.headers_mut()).insert(CALL_ERROR_HEADER, call.status.as_u16().into());
        Some(response)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn flood_of_errors_displaces_the_oldest() {
        let errors = RecentErrors::default();
        for number in 0..1000 {
            let (id, body) = (number.to_string(), vec![b'x'; number * 10]);
            errors.record(&id, StatusCode::BAD_GATEWAY, &Headers::default(), &body);
        }
        assert!(errors.0.lock().iter().map(FailedCall::bytes).sum::<usize>() <= FUNCTION_BYTES);
        assert!(errors.find("0").is_none());
        assert_eq!(errors.find("999").unwrap().headers()[CALL_ERROR_HEADER], "502");
    }
}
