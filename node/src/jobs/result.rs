//! Formats the result of one job item as a line of JSON.

use api::jobs::JobSpan;
use base64::prelude::{BASE64_STANDARD, Engine as _};
use gateway::ItemResponse;
use serde_json::{Value, value::RawValue};

/// Returns a content type without its parameters, in lower case.
pub(super) fn media_type(content_type: &str) -> String {
    content_type
        .split(';')
        .next()
        .unwrap_or_default()
        .trim()
        .to_ascii_lowercase()
}

/// A response body as a JSON value on one line.
pub(super) struct Encoded {
    pub(super) json: String,
    is_base64: bool,
}

impl Encoded {
    pub(super) fn of(response: &ItemResponse) -> Self {
        let media_type = media_type(&response.content_type);
        let is_json = media_type == "application/json" || media_type.ends_with("+json");
        let text = str::from_utf8(&response.body);
        let json = match text {
            // Removing line breaks is safe, because valid JSON has them only between tokens. Reusing the original text
            // instead of re-serialising it preserves large numbers.
            Ok(text) if is_json && serde_json::from_str::<&RawValue>(text).is_ok() => {
                text.replace(['\n', '\r'], "")
            }
            Ok(text) => Value::from(text).to_string(),
            Err(_) => format!("\"{}\"", BASE64_STANDARD.encode(&response.body)),
        };
        Self {
            json,
            is_base64: text.is_err(),
        }
    }

    pub(super) fn line(&self, span: &JobSpan) -> String {
        let JobSpan {
            index, status, ms, ..
        } = span;
        let (node, result) = (Value::from(&*span.node), &self.json);
        let encoding = if self.is_base64 {
            r#","encoding":"base64""#
        } else {
            ""
        };
        format!(
            r#"{{"index":{index},"status":{status},"node":{node},"ms":{ms},"result":{result}{encoding}}}"#
        ) + "\n"
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_response_becomes_one_line_of_json() {
        let cases: [(&str, &[u8], &str); 4] = [
            (
                "Application/JSON; charset=utf-8",
                b"[\r\n1e999,\n\"a\\n\"]\n",
                r#"[1e999,"a\n"]"#,
            ),
            ("application/json", b"1}\n{", r#""1}\n{""#),
            ("text/plain", b"12", r#""12""#),
            ("image/png", b"\x89PNG", r#""iVBORw==","encoding":"base64""#),
        ];
        let span = JobSpan {
            index: 3,
            node: "pi".to_owned(),
            lane: 0,
            start_ms: 0,
            ms: 12,
            status: 200,
            result: None,
        };
        for (content_type, body, expected) in cases {
            let response = ItemResponse {
                status: 200,
                content_type: content_type.to_owned(),
                body: body.into(),
            };
            let expected = format!(r#"{{"index":3,"status":200,"node":"pi","ms":12,"result":{expected}}}"#);
            assert_eq!(Encoded::of(&response).line(&span), expected + "\n");
        }
    }
}
