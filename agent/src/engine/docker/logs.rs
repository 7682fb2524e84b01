//! Reads a container's output from Docker.

use bollard::{Docker, container::LogOutput, query_parameters::LogsOptionsBuilder};
use futures_util::{StreamExt, stream::BoxStream};

use crate::engine::{LogSelection, OutputLine};

/// Returns the log lines of container `id`. If `tag` is set, lines without that tag are skipped, because they come from
/// other functions that used the same sandbox.
pub(super) fn of(
    docker: &Docker,
    id: &str,
    tag: Option<&str>,
    selection: LogSelection,
) -> BoxStream<'static, OutputLine> {
    let since = selection.since.map_or(0, |since| since.millis() / 1000);
    let options = LogsOptionsBuilder::default()
        .stdout(true)
        .stderr(true)
        .timestamps(true)
        .follow(selection.follow)
        .since(i32::try_from(since).unwrap_or(i32::MAX))
        .tail(
            &selection
                .tail
                .map_or_else(|| "all".to_owned(), |tail| tail.to_string()),
        )
        .build();
    let lines = docker.logs(id, Some(options));
    // An error means that the container or Docker is gone, and ends the stream.
    let lines = lines.take_while(|line| std::future::ready(line.is_ok()));
    let tag = tag.map(|tag| format!("{tag} ")).unwrap_or_default();
    let strip_tag = move |line: LogOutput| {
        let mut line = parse_line(&line);
        // Drop any text before the tag, because the sandbox's previous function may have left an unfinished line.
        line.text.drain(..line.text.find(&tag)? + tag.len());
        Some(line)
    };
    lines
        .filter_map(move |line| std::future::ready(line.ok().and_then(&strip_tag)))
        .boxed()
}

/// Parses a line such as `2026-11-21T10:20:30.123456789Z some output`.
fn parse_line(line: &LogOutput) -> OutputLine {
    let bytes = match line {
        LogOutput::StdErr { message }
        | LogOutput::StdOut { message }
        | LogOutput::StdIn { message }
        | LogOutput::Console { message } => message,
    };
    let line = String::from_utf8_lossy(bytes);
    let line = line.trim_end_matches(['\r', '\n']);
    let (time, text) = line.split_once(' ').unwrap_or((line, ""));
    OutputLine {
        time: time.to_owned(),
        text: text.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn log_line_is_split_into_time_and_text() {
        let line = LogOutput::StdOut {
            message: "2026-11-21T10:20:30.5Z two  words \r\n".into(),
        };
        let written = parse_line(&line);
        assert_eq!(written.time, "2026-11-21T10:20:30.5Z");
        assert_eq!(written.text, "two  words ");
        let empty = LogOutput::StdErr {
            message: "2026-11-21T10:20:30.5Z \n".into(),
        };
        assert_eq!(parse_line(&empty).text, "");
    }
}
