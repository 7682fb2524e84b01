//! Hides the errors of private functions from callers other than their owners.
//!
//! A function in the same namespace is an owner. The portal proves ownership with an error key, which it gets from the
//! management API. Checking a key requires a request to a controller, so it happens only after a call has failed.

use std::{sync::Arc, time::Duration};

use api::{FunctionName, Message, leader::sync::ERROR_KEY_PREFIX, message};
use http::{HeaderMap, StatusCode};
use http1::{Headers, Name};
use tokio::time::timeout;
use transport::read_body;

use crate::{
    caller::Caller,
    controllers::{Controllers, RESPONSE_TIMEOUT},
    headers::{FUNCTION_ERROR, FUNCTION_ERROR_I18N, I18N, NODE},
    path,
    responses::{self, BoxedResponse},
    table::shared::SharedTable,
};

/// The request header with an error key. Functions never receive it.
const ERROR_KEY: Name = Name::new("x-bramble-error-key");

/// The maximum length of an error key, in bytes.
const MAX_KEY_BYTES: usize = 64;

/// The size and time limits for reading a response that is hidden from the caller. The response is read so that it is
/// recorded as the function's last error.
const READ_LIMIT: (usize, Duration) = (64 << 10, Duration::from_secs(1));

/// Removes the error key from a request, and returns it if it is well formed.
pub(crate) fn take_key(request: &mut Headers) -> Option<Box<str>> {
    let is_base64 = |byte: &u8| byte.is_ascii_alphanumeric() || b"+/".contains(byte);
    let key = request.get(ERROR_KEY)?;
    let is_valid = key.len() <= MAX_KEY_BYTES && key.iter().all(is_base64);
    let key = str::from_utf8(key).ok().filter(|_| is_valid).map(Box::from);
    request.remove(&[ERROR_KEY]);
    key
}

/// Returns whether a response may contain a function's code or error text.
///
/// The gateway's own responses never do. A status such as 404 counts as a normal result, unless the runtime has added
/// error headers.
pub(crate) fn reveals_error(status: StatusCode, headers: &Headers) -> bool {
    let is_explained = || headers.contains(FUNCTION_ERROR) || headers.contains(FUNCTION_ERROR_I18N);
    (status.is_server_error() || status.is_client_error() && is_explained()) && !headers.contains(I18N)
}

/// Returns the text that replaces an error of `function`.
pub(crate) fn replacement(function: &FunctionName) -> Message {
    message!(
        "gateway.private-error",
        "{function} ended with an error; only its owner and the teacher can see the details, in the portal",
        function = function.name()
    )
}

/// If this response reveals an error of the private `function`, returns the text that non-owners must see instead.
pub fn hidden_error(function: &FunctionName, status: StatusCode, headers: &HeaderMap) -> Option<Message> {
    reveals_error(status, &headers.into()).then(|| replacement(function))
}

/// Decides who may see the errors of private functions.
#[derive(Debug)]
pub(crate) struct PrivateErrors {
    table: Arc<SharedTable>,
    controllers: Controllers,
}

impl PrivateErrors {
    pub(crate) fn new(table: Arc<SharedTable>, controllers: Controllers) -> Self {
        Self { table, controllers }
    }

    /// Replaces a failed response with a generic error, if the path `target` names a private function that `caller`
    /// does not own.
    pub(crate) async fn hide_error(
        &self,
        response: BoxedResponse,
        target: &str,
        caller: &Caller,
        key: Option<Box<str>>,
    ) -> BoxedResponse {
        let Some(function) = self.private_function(target) else {
            return response;
        };
        let is_owner = caller.function.as_ref().map(FunctionName::namespace) == Some(function.namespace());
        if is_owner || self.accepts_key(&function, key.as_deref()).await {
            return response;
        }
        let mut hidden = responses::platform_error(response.status, &replacement(&function));
        if let Some(node) = response.headers.get(NODE) {
            hidden.headers.append(NODE, node);
        }
        let (bytes, time) = READ_LIMIT;
        _ = timeout(time, read_body(response.body, bytes)).await;
        hidden
    }

    fn private_function(&self, target: &str) -> Option<FunctionName> {
        let table = self.table.load();
        let function = &table.find(path::parse_public(target)?.function)?.function;
        let route = table.routes.functions.get(function)?;
        route.private.then(|| function.clone())
    }

    /// Asks the leader whether `key` is valid for `function`. Without a leader, the error stays hidden.
    async fn accepts_key(&self, function: &FunctionName, key: Option<&str>) -> bool {
        let Some((key, leader)) = key.zip(self.table.load().routes.leader) else {
            return false;
        };
        let path = format!("{ERROR_KEY_PREFIX}{function}/{key}");
        let response = timeout(RESPONSE_TIMEOUT, self.controllers.query_node(leader, &path, 0)).await;
        matches!(response, Ok(Some(_)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn headers_with(name: Name, value: &str) -> Headers {
        let mut headers = Headers::default();
        headers.append(name, value);
        headers
    }

    #[test]
    fn only_errors_from_function_code_are_hidden() {
        let (plain, explained) = (Headers::default(), headers_with(FUNCTION_ERROR, "handler.py:3"));
        assert!(reveals_error(StatusCode::INTERNAL_SERVER_ERROR, &plain));
        assert!(reveals_error(StatusCode::BAD_REQUEST, &explained));
        assert!(!reveals_error(StatusCode::NOT_FOUND, &plain));
        assert!(!reveals_error(StatusCode::OK, &explained));
        assert!(!reveals_error(
            StatusCode::SERVICE_UNAVAILABLE,
            &headers_with(I18N, "{}")
        ));
    }

    #[test]
    fn error_key_is_removed_from_the_request_even_if_malformed() {
        let long = "a".repeat(MAX_KEY_BYTES + 1);
        for (key, is_valid) in [("aB3+/x", true), ("a?b", false), ("../x", false), (&long, false)] {
            let mut request = headers_with(ERROR_KEY, key);
            assert_eq!(take_key(&mut request).is_some(), is_valid, "{key}");
            assert!(!request.contains(ERROR_KEY));
        }
    }
}
