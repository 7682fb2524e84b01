//! Keeps the causes of a function's failures from readers of its log who may not change it.
//!
//! Where a watchdog marks the streams, that is all of standard error. The lines of source code have no marks, so there it
//! is everything from the start of an exception's report to the watchdog's next line.

use std::collections::BTreeMap;

use api::functions::logs::{LogLine, MAX_LINE_BYTES, without_date};

const NOTICE: &str = "bramble: only users who can change this function can read its error output";

/// A line of this length may continue in the next one, which then does not name its stream.
const SPLIT_BYTES: usize = MAX_LINE_BYTES - 512;

/// Filters one reader's log. Lists the replicas whose last line was withheld, and whether unmarked lines continue it.
#[derive(Debug, Default)]
pub(super) struct ErrorOutput(BTreeMap<String, bool>);

impl ErrorOutput {
    /// Returns what the reader sees of a line in JSON. Consecutive lines of standard error become one notice.
    pub(super) fn withhold(&mut self, json: String) -> Option<String> {
        let mut line: LogLine = serde_json::from_str(&json).ok()?;
        let previous = self.0.remove(&line.instance);
        let undated = without_date(&line.text);
        let is_withheld = match undated {
            Some(text) => {
                text.starts_with("Function failed: ")
                    || text.strip_prefix("stderr: ").is_some_and(|text| !ends_run(text))
            }
            None => !ends_run(&line.text) && (previous == Some(true) || starts_report(&line.text)),
        };
        if !is_withheld {
            return Some(json);
        }
        let continues = undated.is_none() || line.text.len() >= SPLIT_BYTES;
        self.0.insert(line.instance.clone(), continues);
        if previous.is_some() {
            return None;
        }
        NOTICE.clone_into(&mut line.text);
        serde_json::to_string(&line).ok()
    }
}

/// Whether `text` starts the report of an exception in Python or JavaScript, possibly after the editor's tag.
fn starts_report(text: &str) -> bool {
    let tagged = text.strip_prefix("[run ").and_then(|rest| rest.split_once("] "));
    let word = tagged.map_or(text, |(_, rest)| rest).split([' ', ':']).next();
    word.is_some_and(|word| word == "Traceback" || word.ends_with("Error") || word.ends_with("Exception"))
}

/// Whether `text` is the bare tag with which a call from the editor ends. The editor waits for it.
fn ends_run(text: &str) -> bool {
    let id = text
        .trim_end()
        .strip_prefix("[run ")
        .and_then(|rest| rest.strip_suffix(']'));
    id.is_some_and(|id| id.bytes().all(|byte| byte.is_ascii_hexdigit()))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn standard_error_becomes_one_notice_and_other_lines_stay() {
        let dated = |text: &str| format!("2026/07/02 10:31:07 {text}");
        let (printed, end) = (dated("stdout: stderr: hello"), dated("stderr: [run 0123abcd]"));
        let mut output = ErrorOutput::default();
        let mut shown = |text: &str| {
            let line =
                json!({"name": "a", "namespace": "b", "instance": "r1", "timestamp": "", "text": text});
            let line = output.withhold(line.to_string())?;
            Some(serde_json::from_str::<LogLine>(&line).unwrap().text)
        };
        assert_eq!(shown(&printed), Some(printed));
        assert_eq!(shown(&dated("stderr: Traceback")).as_deref(), Some(NOTICE));
        assert_eq!(
            shown(&dated(&format!("stderr: {}", "x".repeat(MAX_LINE_BYTES)))),
            None
        );
        assert_eq!(shown("the rest of the long line"), None);
        assert_eq!(shown(&dated("Function failed: exit status 3")), None);
        assert_eq!(shown("plain").as_deref(), Some("plain"));
        assert_eq!(shown(&end), Some(end));

        let request = dated("GET / - 500 Internal Server Error");
        for start in [
            "Traceback (most recent call last):",
            "[run 0123abcd] TypeError: x is null",
        ] {
            assert_eq!(shown(start).as_deref(), Some(NOTICE));
            assert_eq!(shown("the rest of the report"), None);
            assert_eq!(shown(&request).as_ref(), Some(&request));
            assert_eq!(shown("printed").as_deref(), Some("printed"));
        }
    }
}
