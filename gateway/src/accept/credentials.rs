//! Removes Bramble's credentials from requests, so that they reach neither a function nor the queue's files.
//!
//! Tokens are recognised by their form, because a gateway knows none while no function is protected.

use api::{FunctionName, access::tokens::holds_token};
use http::HeaderMap;
use http1::{Headers, Name};

use crate::accept::cookies::{self, Marks};

pub(crate) const AUTHORIZATION: Name = Name::new("authorization");
const CALLBACK_URL: Name = Name::new("x-callback-url");
const SESSION_KEY: Name = Name::new("x-bramble-session-key");

#[inline]
fn remove_senders(request: &mut Headers) {
    request.remove_if(AUTHORIZATION, holds_token);
    request.remove(&[SESSION_KEY]);
}

/// Removes tokens and the portal's session key from a request that goes to a function. A callback URL may have a token
/// as its password.
#[inline]
pub(crate) fn withhold(request: &mut Headers) {
    remove_senders(request);
    request.remove_if(CALLBACK_URL, holds_token);
}

/// Removes the credentials and cookies that `function` will not receive, before its call is stored in the queue.
pub fn withhold_from_queue(function: &FunctionName, request: &mut HeaderMap) {
    let mut headers = Headers::from(&*request);
    remove_senders(&mut headers);
    cookies::filter(function, &mut headers, Marks::Keep);
    *request = headers.into();
}
