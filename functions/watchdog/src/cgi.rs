//! Builds the `Http_*` variables that describe a request to a forked function (docs/reference/openfaas.md).
//!
//! Header names use Go's canonical spelling, because functions look for exactly `Http_Content_Type`.

use std::ffi::{OsStr, OsString};
use std::os::unix::ffi::{OsStrExt, OsStringExt};

use hyper::header::{self, HeaderMap, HeaderName};

use crate::request::Head;

/// Returns the variables for a request. They must be applied in order, so that later entries override earlier ones.
pub(crate) fn variables(head: &Head) -> Vec<(String, OsString)> {
    let headers = HeaderMap::from(head.headers.clone());
    let mut variables = Vec::with_capacity(headers.len() + 3);
    for name in headers.keys().filter(|name| **name != header::HOST) {
        if let Some(first) = headers.get(name) {
            variables.push((
                variable_name(name),
                OsStr::from_bytes(first.as_bytes()).to_owned(),
            ));
        }
    }
    variables.push(("Http_Method".to_owned(), head.method.as_str().into()));
    if let Some(query) = head.query().filter(|query| !query.is_empty()) {
        variables.push(("Http_Query".to_owned(), query.into()));
    }
    if !head.path().is_empty() {
        variables.push((
            "Http_Path".to_owned(),
            OsString::from_vec(decode_path(head.path())),
        ));
    }
    variables
}

/// Converts a header name such as `x-call-id` to `Http_X_Call_Id`.
fn variable_name(header: &HeaderName) -> String {
    let mut name = String::with_capacity(5 + header.as_str().len());
    name.push_str("Http_");
    let mut starts_word = true;
    for letter in header.as_str().chars() {
        match letter {
            '-' => name.push('_'),
            _ if starts_word => name.push(letter.to_ascii_uppercase()),
            _ => name.push(letter),
        }
        starts_word = letter == '-';
    }
    name
}

/// Percent-decodes a path. Returns it unchanged if it is malformed or encodes a NUL, which environment variables cannot
/// contain.
pub(crate) fn decode_path(path: &str) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(path.len());
    let mut rest = path.as_bytes().iter();
    while let Some(&byte) = rest.next() {
        if byte != b'%' {
            bytes.push(byte);
            continue;
        }
        let pair = (rest.next().and_then(hex), rest.next().and_then(hex));
        match pair {
            (Some(high), Some(low)) if high | low != 0 => bytes.push(high << 4 | low),
            _ => return path.as_bytes().to_vec(),
        }
    }
    bytes
}

fn hex(digit: &u8) -> Option<u8> {
    char::from(*digit)
        .to_digit(16)
        .and_then(|value| u8::try_from(value).ok())
}

#[cfg(test)]
mod tests {
    use super::*;
    use hyper::Request;
    use hyper::http::request;

    fn variables_of(request: request::Builder) -> Vec<(String, OsString)> {
        variables(&request.body(()).unwrap().into_parts().0.into())
    }

    fn value(variables: &[(String, OsString)], name: &str) -> Option<String> {
        let found = variables.iter().rfind(|(key, _)| key == name)?;
        Some(found.1.to_str().unwrap().to_owned())
    }

    #[test]
    fn headers_become_environment_variables() {
        let variables = variables_of(
            Request::post("/")
                .header("content-type", "text/plain")
                .header("X-CALL-ID", "7")
                .header("x-twice", "first")
                .header("x-twice", "second")
                .header("host", "pi"),
        );

        assert_eq!(
            value(&variables, "Http_Content_Type").as_deref(),
            Some("text/plain")
        );
        assert_eq!(value(&variables, "Http_X_Call_Id").as_deref(), Some("7"));
        assert_eq!(value(&variables, "Http_X_Twice").as_deref(), Some("first"));
        assert_eq!(value(&variables, "Http_Method").as_deref(), Some("POST"));
        assert_eq!(value(&variables, "Http_Host"), None);
    }

    #[test]
    fn path_is_percent_decoded_but_query_string_is_not() {
        let variables = variables_of(Request::get("/a%20b/%C3%A9?q=a%20b&r"));

        assert_eq!(value(&variables, "Http_Query").as_deref(), Some("q=a%20b&r"));
        assert_eq!(value(&variables, "Http_Path").as_deref(), Some("/a b/é"));
    }

    #[test]
    fn empty_query_string_leaves_http_query_unset() {
        assert_eq!(value(&variables_of(Request::get("/?")), "Http_Query"), None);
    }

    #[test]
    fn undecodable_path_is_left_unchanged() {
        for path in ["/100%", "/%zz", "/%00"] {
            assert_eq!(
                value(&variables_of(Request::get(path)), "Http_Path").as_deref(),
                Some(path)
            );
        }
    }

    #[test]
    fn header_cannot_override_http_method() {
        let variables = variables_of(Request::get("/").header("method", "POST"));

        assert_eq!(value(&variables, "Http_Method").as_deref(), Some("GET"));
    }
}
