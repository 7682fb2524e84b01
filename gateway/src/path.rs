//! Parses the invocation paths that clients and other nodes send.
//!
//! The part after the function's name is forwarded unchanged, without decoding or normalising it.

use api::{FunctionName, ReplicaId};
use http::uri::PathAndQuery;

/// Path prefix of all invocations by clients.
pub(crate) const PUBLIC_PREFIX: &str = "/function/";

/// Path prefix of invocations that another node's gateway forwards: `/v1/invoke/{replica}/{name.namespace}{path and
/// query for the function}`.
pub const HOP_PREFIX: &str = "/v1/invoke/";

/// The prefix that is used instead of [`HOP_PREFIX`] once the sending gateway has checked the caller of a protected
/// function. Unlike a header, the prefix cannot come from a client.
pub(crate) const CHECKED_HOP_PREFIX: &str = "/v1/invoke/checked/";

/// The parts of an invocation's path.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct InvocationPath<'a> {
    /// The function as the client wrote it: `name` or `name.namespace`.
    pub(crate) function: &'a str,
    /// The remaining path and query. It is empty or starts with `/` or `?`.
    pub(crate) rest: &'a str,
}

/// Parses the path and query of a client's call. Returns `None` if the path contains no valid function name.
pub(crate) fn parse_public(path: &str) -> Option<InvocationPath<'_>> {
    split_function(path.strip_prefix(PUBLIC_PREFIX)?)
}

/// Parses the path and query of a call that another gateway forwarded.
pub(crate) fn parse_hop(path: &str) -> Option<(ReplicaId, InvocationPath<'_>)> {
    let (replica, rest) = path
        .strip_prefix(CHECKED_HOP_PREFIX)
        .or_else(|| path.strip_prefix(HOP_PREFIX))?
        .split_once('/')?;
    Some((replica.parse().ok()?, split_function(rest)?))
}

/// Returns the path for forwarding a call to `replica` of `function` on another node.
pub(crate) fn to_hop(replica: ReplicaId, function: &FunctionName, rest: &str, is_checked: bool) -> String {
    let mut number = itoa::Buffer::new();
    // Concatenating gives the same text as formatting `replica` and `function` with `Display`, but is five times
    // faster.
    let (replica, name) = (number.format(replica.0), function.name());
    [
        if is_checked {
            CHECKED_HOP_PREFIX
        } else {
            HOP_PREFIX
        },
        "r",
        replica,
        "/",
        name,
        ".",
        function.namespace(),
        rest,
    ]
    .concat()
}

/// Returns the path that the function receives. It always starts with `/`.
pub(crate) fn to_replica(rest: &str) -> PathAndQuery {
    let parsed = match rest.as_bytes().first() {
        None => return PathAndQuery::from_static("/"),
        Some(b'/') => rest.try_into(),
        Some(_) => format!("/{rest}").try_into(),
    };
    parsed.expect("the end of an address that was read is a path")
}

fn split_function(text: &str) -> Option<InvocationPath<'_>> {
    let is_name_byte = |b: u8| b.is_ascii_alphanumeric() || matches!(b, b'-' | b'_' | b'.');
    let (function, rest) = text.split_at(text.bytes().position(|b| !is_name_byte(b)).unwrap_or(text.len()));
    let is_whole = matches!(rest.as_bytes().first(), None | Some(b'/' | b'?'));
    (!function.is_empty() && is_whole).then_some(InvocationPath { function, rest })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parts(path: &str) -> Option<(&str, String)> {
        parse_public(path).map(|called| (called.function, to_replica(called.rest).to_string()))
    }

    #[test]
    fn path_after_the_function_name_is_left_unchanged() {
        assert_eq!(
            parts("/function/env/a%2Fb//../%25%zz?q=%2f"),
            Some(("env", "/a%2Fb//../%25%zz?q=%2f".into()))
        );
    }

    #[test]
    fn path_without_a_valid_function_name_is_rejected() {
        for path in [
            "/function/",
            "/function",
            "/function//a",
            "/function/a%20b",
            "/function/a~b",
            "/x/env",
        ] {
            assert_eq!(parse_public(path), None, "{path}");
        }
    }

    #[test]
    fn forwarded_call_path_round_trips() {
        let function: FunctionName = "env".parse().unwrap();
        for rest in ["", "/", "/a%2Fb?x=1", "?x=1"] {
            let path = to_hop(ReplicaId(7), &function, rest, false);
            let (replica, called) = parse_hop(&path).unwrap();
            assert_eq!(
                (replica, called.function, called.rest),
                (ReplicaId(7), "env.openfaas-fn", rest)
            );
        }
        assert_eq!(parse_hop("/v1/invoke/7/env"), None);
        assert_eq!(parse_hop("/v1/invoke/r7"), None);
    }
}
