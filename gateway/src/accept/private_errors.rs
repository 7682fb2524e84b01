//! Hides why a call failed from callers other than the function's owners.
//!
//! A function in the same namespace is an owner. A user proves ownership with an error key, which they get from the
//! management API. Checking a key requires a request to a controller, so it happens only if there is something to hide.
//! Nobody is an owner on the public port.
//!
//! A hidden error stays in the function's [`RecentErrors`](crate::count::recent_errors::RecentErrors), where an owner
//! can look it up by the call's id.

use std::{sync::Arc, time::Duration};

use api::{FunctionName, Message, leader::sync::ERROR_KEY_PREFIX, message};
use bytes::Bytes;
use http::StatusCode;
use http1::{Headers, Name, name::CONTENT_TYPE};
use tokio::time::timeout;

use crate::{
    accept::confine,
    body::read_start,
    caller::Caller,
    controllers::{Controllers, RESPONSE_TIMEOUT, leader_first},
    count::recent_errors::is_call_id,
    headers::{CALL_ID, I18N, NODE, is_explained},
    path,
    responses::{self, BoxedResponse, RETRY_AFTER},
    table::shared::SharedTable,
};

/// The request header with an error key. Functions never receive it.
const ERROR_KEY: Name = Name::new("x-bramble-error-key");

const ACCEPT: Name = Name::new("accept");
const CONTENT_SECURITY_POLICY: Name = Name::new("content-security-policy");

/// The maximum length of an error key, in bytes.
const MAX_KEY_BYTES: usize = 64;

/// The time limit for reading an error that is hidden from the caller.
const READ_TIMEOUT: Duration = Duration::from_secs(1);

/// Removes the error key from a request, and returns it if it is well formed.
pub(crate) fn take_key(request: &mut Headers) -> Option<Box<str>> {
    let is_base64 = |byte: &u8| byte.is_ascii_alphanumeric() || b"+/".contains(byte);
    let key = request.get(ERROR_KEY)?;
    let is_valid = key.len() <= MAX_KEY_BYTES && key.iter().all(is_base64);
    let key = str::from_utf8(key).ok().filter(|_| is_valid).map(Box::from);
    request.remove(&[ERROR_KEY]);
    key
}

/// Returns whether a response might have to be hidden from some caller.
pub(crate) fn is_failure(status: StatusCode, headers: &Headers) -> bool {
    status.is_server_error() || is_explained(status, headers)
}

/// Returns whether a response is only for a function's owners.
///
/// That is always true of Bramble's explanation of a failure. A response that the function has chosen is hidden only if
/// the function is private and reports a server error. The gateway's other errors reveal nothing about a function.
fn is_for_owners(status: StatusCode, headers: &Headers, is_private: bool) -> bool {
    is_explained(status, headers) || is_private && status.is_server_error() && !headers.contains(I18N)
}

/// Returns whether `response` is only for the owners of `function`. A function that has just been removed counts as
/// private.
pub(crate) fn reveals_error(
    table: &SharedTable,
    function: &FunctionName,
    status: StatusCode,
    headers: &Headers,
) -> bool {
    let is_private = (table.load().routes.functions.get(function)).is_none_or(|route| route.private);
    is_for_owners(status, headers, is_private)
}

/// Keeps an error for the owners of `function`, and returns the text that others see instead.
pub(crate) fn withhold(
    table: &SharedTable,
    function: &FunctionName,
    call_id: &[u8],
    (status, headers, body): (StatusCode, &Headers, &[u8]),
) -> Message {
    let call = usable_id(call_id);
    if let Some((call, entry)) = call.zip(table.find(&function.to_string())) {
        entry.counts.recent_errors.record(call, status, headers, body);
    }
    message!(
        "gateway.hidden-error",
        "{function} failed; only its owner can see why, in the portal or with `bramble invoke` (call id: {call})",
        function = function.name(),
        call = call.unwrap_or("-")
    )
}

/// Clients can choose a call's id, so it is used only if it is safe in a page and in a path.
fn usable_id(id: &[u8]) -> Option<&str> {
    str::from_utf8(id).ok().filter(|id| is_call_id(id))
}

/// Decides who may see why a call failed.
#[derive(Debug)]
pub(crate) struct PrivateErrors {
    table: Arc<SharedTable>,
    controllers: Controllers,
}

impl PrivateErrors {
    pub(crate) fn new(table: Arc<SharedTable>, controllers: Controllers) -> Self {
        Self { table, controllers }
    }

    /// Replaces a failed response with a generic error, unless `caller` may see it. `target` and `request` are the
    /// call's path and headers.
    pub(crate) async fn hide_error(
        &self,
        mut response: BoxedResponse,
        (target, request): (&str, &Headers),
        caller: &Caller,
        key: Option<Box<str>>,
    ) -> BoxedResponse {
        let function = path::parse_public(target).and_then(|called| called.function.parse().ok());
        let Some(function) = function else {
            return response;
        };
        let reveals_error = reveals_error(&self.table, &function, response.status, &response.headers);
        let must_hide = if caller.is_outside {
            // The gateway's own errors name nodes and settings.
            reveals_error || response.headers.contains(I18N)
        } else {
            reveals_error && !self.is_owner(target, caller, key.as_deref()).await
        };
        if !must_hide {
            return response;
        }
        let body = read_start(std::mem::take(&mut response.body));
        let body = timeout(READ_TIMEOUT, body).await.unwrap_or_default();
        let call_id = request.get(CALL_ID).unwrap_or_default();
        let error = (response.status, &response.headers, &*body);
        let text = withhold(&self.table, &function, call_id, error);

        let mut hidden = responses::platform_error(response.status, &text);
        if let Some(delay) = (response.headers.get(RETRY_AFTER)).filter(|_| response.headers.contains(I18N)) {
            hidden.headers.append(RETRY_AFTER, delay);
        }
        if !caller.is_outside {
            if let Some(node) = response.headers.get(NODE) {
                hidden.headers.append(NODE, node);
            }
            if let Some(call) = usable_id(call_id).filter(|_| is_from_browser_tab(request)) {
                let base_path = self.table.load().routes.gateway.base_path.clone();
                let page = page(&function, call, &base_path.unwrap_or_default());
                hidden.body = Bytes::from(page).into();
                hidden.headers.insert(CONTENT_TYPE, "text/html; charset=utf-8");
                // A sandbox would make the link cross-site, so that the browser would not send the portal's cookie.
                (hidden.headers).append(CONTENT_SECURITY_POLICY, "default-src 'none'");
                return hidden;
            }
        }
        confine::confine_response(&mut hidden.headers);
        hidden
    }

    /// Returns whether `caller`, who sent `key`, is an owner of the function that the path `target` calls.
    pub(crate) async fn is_owner(&self, target: &str, caller: &Caller, key: Option<&str>) -> bool {
        let function =
            path::parse_public(target).and_then(|called| called.function.parse::<FunctionName>().ok());
        let Some(function) = function else {
            return false;
        };
        caller.function.as_ref().map(FunctionName::namespace) == Some(function.namespace())
            || self.accepts_key(&function, key).await
    }

    /// Asks the leader whether `key` is valid for `function`, or the other controllers if there is no leader.
    async fn accepts_key(&self, function: &FunctionName, key: Option<&str>) -> bool {
        let Some(key) = key else { return false };
        let path = format!("{ERROR_KEY_PREFIX}{function}/{key}");
        let routes = self.table.load().routes.clone();
        let count = routes.leader.map_or(usize::MAX, |_| 1);
        let controllers: Vec<_> = leader_first(&routes).take(count).collect();
        for controller in controllers {
            let query = self.controllers.query_node(controller, &path, 0);
            if matches!(timeout(RESPONSE_TIMEOUT, query).await, Ok(Some(_))) {
                return true;
            }
        }
        false
    }
}

fn is_from_browser_tab(request: &Headers) -> bool {
    (request.get(ACCEPT)).is_some_and(|types| types.starts_with(b"text/html"))
}

/// Returns the page that links to a call's error in the portal. None of the arguments can contain markup.
fn page(function: &FunctionName, call: &str, base_path: &str) -> String {
    let (name, namespace) = (function.name(), function.namespace());
    format!(
        "<!doctype html>\n<html lang=\"en\">\n<meta name=\"viewport\" content=\"width=device-width\">\n\
         <meta name=\"color-scheme\" content=\"light dark\">\n<title>{name} failed</title>\n<h1>{name} failed</h1>\n\
         <p>If this is your function, \
         <a href=\"{base_path}/ui/functions/{namespace}/{name}?call={call}\">see the error in the portal</a>.</p>\n\
         <p>Call id: <code>{call}</code></p>\n</html>\n"
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::headers::{FAILED, FUNCTION_ERROR};

    fn headers_with(name: Name, value: &str) -> Headers {
        let mut headers = Headers::default();
        headers.append(name, value);
        headers
    }

    #[test]
    fn response_that_a_function_chose_is_hidden_only_if_it_is_a_private_server_error() {
        for (status, header, expected) in [
            (500, FUNCTION_ERROR, [true, true]),
            (400, FUNCTION_ERROR, [true, true]),
            (302, FAILED, [true, true]),
            (500, NODE, [false, true]),
            (404, NODE, [false, false]),
            (200, FUNCTION_ERROR, [false, false]),
            (503, I18N, [false, false]),
        ] {
            let (status, headers) = (StatusCode::from_u16(status).unwrap(), headers_with(header, "x"));
            let is_hidden = [false, true].map(|is_private| is_for_owners(status, &headers, is_private));
            assert_eq!(is_hidden, expected, "{status} {}", header.as_str());
        }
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
