//! A function's request and response, independent of the transport.

use std::env;
use std::fmt::Display;
use std::io::{self, Read};
use std::ops::RangeInclusive;
use std::str::FromStr;

use hyper::HeaderMap;
use hyper::http::request::Parts;

/// One request, with its whole body.
#[derive(Debug, Default)]
pub(crate) struct Call {
    pub(crate) method: String,
    /// The path after the function's own URL.
    pub(crate) path: String,
    query: Vec<(String, String)>,
    /// Header names are in lower case.
    headers: Vec<(String, String)>,
    pub(crate) body: Vec<u8>,
}

/// The result of a function's call.
pub(crate) type Reply = Result<CallResponse, CallError>;

/// A function's response.
#[derive(Debug)]
pub(crate) struct CallResponse {
    pub(crate) status: u16,
    pub(crate) content_type: String,
    /// Headers other than `Content-Type`.
    pub(crate) headers: Vec<(&'static str, String)>,
    pub(crate) body: Vec<u8>,
}

/// A failed call's HTTP status and its message for the caller.
#[derive(Debug, thiserror::Error)]
#[error("{sentence}")]
pub(crate) struct CallError {
    pub(crate) status: u16,
    pub(crate) sentence: String,
}

/// The content type of text.
pub(crate) const TEXT: &str = "text/plain; charset=utf-8";

impl Call {
    /// Builds a call from an HTTP request.
    pub(crate) fn from_http(head: &Parts, body: Vec<u8>) -> Self {
        Self {
            method: head.method.as_str().to_owned(),
            path: head.uri.path().to_owned(),
            query: pairs(head.uri.query().unwrap_or_default()),
            headers: headers(&head.headers),
            body: decode_bom(body),
        }
    }

    /// Reads a call as the watchdog passes it, in `Http_*` variables and on standard input. Rejects a body larger than
    /// `limit` bytes.
    ///
    /// # Errors
    /// If standard input cannot be read.
    pub(crate) fn from_process(limit: usize) -> io::Result<Result<Self, CallError>> {
        let mut call = Self::default();
        for (name, value) in env::vars() {
            match name.strip_prefix("Http_") {
                Some("Method") => call.method = value,
                Some("Path") => call.path = value,
                Some("Query") => call.query = pairs(&value),
                Some(header) => call
                    .headers
                    .push((header.replace('_', "-").to_ascii_lowercase(), value)),
                None => {}
            }
        }
        let read_limit = u64::try_from(limit).unwrap_or(u64::MAX).saturating_add(1);
        io::stdin().lock().take(read_limit).read_to_end(&mut call.body)?;
        if call.body.len() > limit {
            return Ok(Err(CallError::too_large(limit)));
        }
        call.body = decode_bom(call.body);
        Ok(Ok(call))
    }

    /// Encodes `head` as the variables that [`Self::from_process`] reads.
    pub(crate) fn variables(head: &Parts) -> Vec<(String, String)> {
        let mut variables = vec![
            ("Http_Method".to_owned(), head.method.as_str().to_owned()),
            ("Http_Path".to_owned(), head.uri.path().to_owned()),
            (
                "Http_Query".to_owned(),
                head.uri.query().unwrap_or_default().to_owned(),
            ),
        ];
        let headers = headers(&head.headers).into_iter();
        variables.extend(headers.map(|(name, value)| (format!("Http_{}", name.replace('-', "_")), value)));
        variables
    }

    /// Returns an option from `?name=…`, or else from the header `X-Name`.
    pub(crate) fn option(&self, name: &str) -> Option<&str> {
        let in_query = self.query.iter().find(|(known, _)| known == name);
        let found = in_query.or_else(|| {
            let header = format!("x-{name}");
            self.headers.iter().find(|(known, _)| *known == header)
        });
        found.map(|(_, value)| value.as_str())
    }

    pub(crate) fn header(&self, name: &str) -> Option<&str> {
        let found = self.headers.iter().find(|(known, _)| known == name);
        found.map(|(_, value)| value.as_str())
    }

    /// Adds the fields of a submitted form as options. Query parameters take precedence.
    pub(crate) fn with_form(mut self) -> Self {
        let fields = self.form();
        self.query.extend(fields);
        self
    }

    /// Parses an option as a number within `range`.
    pub(crate) fn number<T>(&self, name: &str, range: RangeInclusive<T>, default: T) -> Result<T, CallError>
    where
        T: FromStr + PartialOrd + Display,
    {
        let Some(text) = self.option(name) else {
            return Ok(default);
        };
        match text.trim().parse() {
            Ok(number) if range.contains(&number) => Ok(number),
            _ => Err(CallError::new(format!(
                "{name} is `{text}`, but it must be a number from {} to {}.",
                range.start(),
                range.end()
            ))),
        }
    }

    /// Parses an option as one of `choices`, ignoring case.
    pub(crate) fn choice<T: Copy>(
        &self,
        name: &str,
        choices: &[(&str, T)],
        default: T,
    ) -> Result<T, CallError> {
        let Some(text) = self.option(name) else {
            return Ok(default);
        };
        let found = choices.iter().find(|(word, _)| word.eq_ignore_ascii_case(text));
        found.map(|(_, value)| *value).ok_or_else(|| {
            let words: Vec<_> = choices.iter().map(|(word, _)| *word).collect();
            CallError::new(format!(
                "{name} is `{text}`, but it must be one of: {}.",
                words.join(", ")
            ))
        })
    }

    /// Returns the body as text. Falls back to `?text=…`, so that the function can be called from a browser's address
    /// bar. `expected` describes the required input, for the error message.
    pub(crate) fn text(&self, expected: &str) -> Result<&str, CallError> {
        let text = if self.body.is_empty() {
            self.option("text").unwrap_or_default()
        } else {
            str::from_utf8(&self.body).map_err(|_| {
                CallError::new("The body is not valid UTF-8 text. Save it as UTF-8 and try again.".to_owned())
            })?
        };
        if text.trim().is_empty() {
            return Err(CallError::new(format!(
                "Send {expected} as the body, or as ?text=… in the URL."
            )));
        }
        Ok(text)
    }

    /// Returns the call's text without the final newline that `echo` and editors add.
    pub(crate) fn line(&self, expected: &str) -> Result<&str, CallError> {
        Ok(self.text(expected)?.trim_end_matches(['\n', '\r']))
    }

    /// Parses the body as form fields.
    pub(crate) fn form(&self) -> Vec<(String, String)> {
        form_urlencoded::parse(&self.body).into_owned().collect()
    }
}

/// Converts a text with a byte order mark to plain UTF-8; any other body stays unchanged.
fn decode_bom(body: Vec<u8>) -> Vec<u8> {
    text::decode_with_bom(&body).map_or(body, String::into_bytes)
}

fn pairs(query: &str) -> Vec<(String, String)> {
    form_urlencoded::parse(query.as_bytes()).into_owned().collect()
}

fn headers(headers: &HeaderMap) -> Vec<(String, String)> {
    let text = |value: &hyper::header::HeaderValue| String::from_utf8_lossy(value.as_bytes()).into_owned();
    headers
        .iter()
        .map(|(name, value)| (name.as_str().to_owned(), text(value)))
        .collect()
}

impl CallResponse {
    pub(crate) fn new(content_type: &str, body: impl Into<Vec<u8>>) -> Self {
        Self {
            status: 200,
            content_type: content_type.to_owned(),
            headers: Vec::new(),
            body: body.into(),
        }
    }

    /// Creates a plain-text response.
    pub(crate) fn text(body: impl Into<Vec<u8>>) -> Self {
        Self::new(TEXT, body)
    }

    pub(crate) fn html(body: impl Into<Vec<u8>>) -> Self {
        Self::new("text/html; charset=utf-8", body)
    }

    pub(crate) fn with_header(mut self, name: &'static str, value: impl Into<String>) -> Self {
        self.headers.push((name, value.into()));
        self
    }
}

impl From<CallError> for CallResponse {
    fn from(error: CallError) -> Self {
        Self {
            status: error.status,
            ..Self::text(format!("{}\n", error.sentence))
        }
    }
}

impl CallError {
    /// Creates a 400 error, for a mistake that the caller can correct.
    pub(crate) fn new(sentence: String) -> Self {
        Self::with_status(400, sentence)
    }

    pub(crate) fn with_status(status: u16, sentence: impl Into<String>) -> Self {
        let mut sentence = sentence.into();
        // Messages from libraries may already end with punctuation.
        if ["..", "?.", "!."].iter().any(|twice| sentence.ends_with(twice)) {
            sentence.pop();
        }
        Self { status, sentence }
    }

    pub(crate) fn too_large(limit: usize) -> Self {
        let limit = match limit / 1024 {
            kib if kib >= 1024 => format!("{} MiB", kib / 1024),
            kib => format!("{kib} KiB"),
        };
        Self::with_status(
            413,
            format!("The request is too large: this function accepts up to {limit}."),
        )
    }
}

#[cfg(test)]
impl Call {
    /// Creates a POST call with a body and a query such as `a=1&b=2`.
    pub(crate) fn post(body: &[u8], query: &str) -> Self {
        Self {
            method: "POST".to_owned(),
            path: "/".to_owned(),
            query: pairs(query),
            body: decode_bom(body.to_owned()),
            ..Self::default()
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn options_come_from_the_query_or_a_header() {
        let mut call = Call::post(b"", "width=20&name=a%20b");
        call.headers.push(("x-height".to_owned(), "30".to_owned()));
        assert_eq!(call.number("width", 1..=100, 5).unwrap(), 20);
        assert_eq!(call.number("height", 1..=100, 5).unwrap(), 30);
        assert_eq!(call.number("depth", 1..=100, 5).unwrap(), 5);
        assert_eq!(call.option("name"), Some("a b"));
    }

    #[test]
    fn out_of_range_error_states_the_allowed_range() {
        let error = Call::post(b"", "width=200")
            .number("width", 1..=100, 5)
            .unwrap_err();
        assert_eq!(
            error.sentence,
            "width is `200`, but it must be a number from 1 to 100."
        );
    }

    #[test]
    fn text_parameter_is_used_if_the_body_is_empty() {
        assert_eq!(Call::post(b"", "text=hi").text("a text").unwrap(), "hi");
        assert_eq!(Call::post(b"ho\n", "text=hi").line("a text").unwrap(), "ho");
        assert!(
            Call::post(b"", "")
                .text("a text")
                .unwrap_err()
                .sentence
                .contains("Send a text")
        );
    }

    #[test]
    fn byte_order_mark_is_stripped_from_the_body() {
        let notepad: Vec<u8> = "\u{feff}Äpfel\r\n"
            .encode_utf16()
            .flat_map(u16::to_le_bytes)
            .collect();
        for saved in ["Äpfel\r\n".as_bytes(), "\u{feff}Äpfel\r\n".as_bytes(), &notepad] {
            assert_eq!(
                Call::post(saved, "").line("a text").unwrap(),
                "Äpfel",
                "{saved:?}"
            );
        }
        let error = Call::post(b"\xc4pfel", "").text("a text").unwrap_err();
        assert!(error.sentence.contains("Save it as UTF-8"), "{error}");
    }
}
