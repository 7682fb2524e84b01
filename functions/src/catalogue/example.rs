//! Example requests and their expected responses.

use std::collections::BTreeMap;

use serde::Serialize;

/// The content type of plain text.
pub(super) const TEXT: &str = "text/plain; charset=utf-8";

/// A request and its expected response.
#[derive(Debug, Serialize)]
pub(super) struct Example {
    method: &'static str,
    /// The path after the function's URL, which is empty or starts with `/`.
    path: &'static str,
    /// The query string, without `?`.
    query: &'static str,
    headers: BTreeMap<&'static str, &'static str>,
    #[serde(flatten)]
    body: Body,
    /// The body's content type, or empty if there is no body.
    content_type: &'static str,
    answer: ExpectedResponse,
}

#[derive(Debug, Serialize)]
enum Body {
    #[serde(rename = "body")]
    Text(&'static str),
    #[serde(rename = "body_base64")]
    Base64(&'static str),
}

#[derive(Debug, Serialize)]
struct ExpectedResponse {
    status: u16,
    content_type: &'static str,
    #[serde(flatten)]
    expected: Expected,
}

/// How a response body is checked.
#[derive(Debug, Serialize)]
pub(super) enum Expected {
    /// The body equals this text.
    #[serde(rename = "body")]
    Exactly(&'static str),
    /// The body has this hexadecimal SHA-256 checksum.
    #[serde(rename = "body_sha256")]
    Sha256(&'static str),
    /// The body contains this text. The rest varies between calls or nodes.
    #[serde(rename = "contains")]
    Contains(&'static str),
}

/// Starts an example with a GET request.
pub(super) fn get(query: &'static str) -> Example {
    Example {
        method: "GET",
        path: "",
        query,
        headers: BTreeMap::new(),
        body: Body::Text(""),
        content_type: "",
        answer: ExpectedResponse {
            status: 200,
            content_type: TEXT,
            expected: Expected::Contains(""),
        },
    }
}

/// Starts an example that posts `text`.
pub(super) fn post(text: &'static str) -> Example {
    Example {
        method: "POST",
        body: Body::Text(text),
        content_type: TEXT,
        ..get("")
    }
}

impl Example {
    pub(super) fn query(mut self, query: &'static str) -> Self {
        self.query = query;
        self
    }

    pub(super) fn header(mut self, name: &'static str, value: &'static str) -> Self {
        self.headers.insert(name, value);
        self
    }

    /// Sets the body's content type, which defaults to plain text.
    pub(super) fn content_type(mut self, content_type: &'static str) -> Self {
        self.content_type = content_type;
        self
    }

    /// Sends bytes, given in base64, instead of text.
    pub(super) fn bytes(mut self, base64: &'static str) -> Self {
        self.body = Body::Base64(base64);
        self
    }

    /// Expects exactly this plain text.
    pub(super) fn expect_text(self, text: &'static str) -> Self {
        self.expect_response(TEXT, Expected::Exactly(text))
    }

    /// Expects plain text that contains `part`.
    pub(super) fn expect_contains(self, part: &'static str) -> Self {
        self.expect_response(TEXT, Expected::Contains(part))
    }

    /// Expects this content type, and this body.
    pub(super) fn expect_response(mut self, content_type: &'static str, expected: Expected) -> Self {
        self.answer.content_type = content_type;
        self.answer.expected = expected;
        self
    }
}
