//! Reads a container's output from Docker.
//!
//! Docker does not sync its logs, so a power cut can tear their last records. Reading from the start then stops at the
//! damage, but reading the last lines crashes the daemon. Such a log is therefore read from the start, and its container
//! is replaced instead of restarted.

use std::{
    collections::{HashSet, VecDeque},
    future::ready,
    sync::Arc,
};

use bollard::{
    Docker,
    container::LogOutput,
    errors::Error,
    models::ContainerSummaryStateEnum as Shown,
    query_parameters::{ListContainersOptionsBuilder, LogsOptionsBuilder},
};
use futures_util::{StreamExt, stream, stream::BoxStream};

use crate::engine::{LogSelection, OutputLine, last_output};

/// The ids of the containers that were already stopped when the engine first connected.
pub(super) type FoundStopped = Arc<HashSet<String>>;

/// Lists the containers that are stopped now.
pub(super) async fn find_stopped(docker: &Docker) -> Result<FoundStopped, Error> {
    let options = ListContainersOptionsBuilder::new().all(true).build();
    let listed = docker.list_containers(Some(options)).await?.into_iter();
    let stopped = listed.filter(|container| !matches!(container.state, Some(Shown::RUNNING | Shown::PAUSED)));
    Ok(Arc::new(stopped.filter_map(|container| container.id).collect()))
}

/// Reads the logs of containers.
#[derive(Clone, Debug)]
pub(super) struct LogReader {
    docker: Docker,
    found_stopped: FoundStopped,
}

impl LogReader {
    pub(super) fn new(docker: &Docker, found_stopped: FoundStopped) -> Self {
        Self {
            docker: docker.clone(),
            found_stopped,
        }
    }

    /// Whether the log of container `id` may have been through a power cut.
    pub(super) fn may_be_torn(&self, id: &str) -> bool {
        self.found_stopped.contains(id)
    }

    /// Returns the log lines of container `id`. If `tag` is set, lines without that tag are skipped, because they come
    /// from other functions that used the same sandbox.
    pub(super) fn read(
        &self,
        id: &str,
        tag: Option<&str>,
        selection: LogSelection,
    ) -> BoxStream<'static, OutputLine> {
        let lines = match selection.tail {
            Some(count @ 1..) if self.may_be_torn(id) => {
                let all = LogSelection {
                    since: selection.since,
                    ..LogSelection::default()
                };
                keep_last(self.request(id, all), count)
            }
            _ => self.request(id, selection),
        };
        let tag = tag.map(|tag| format!("{tag} ")).unwrap_or_default();
        let strip_tag = move |mut line: OutputLine| {
            // Drop any text before the tag, because the sandbox's previous function may have left an unfinished line.
            line.text.drain(..line.text.find(&tag)? + tag.len());
            Some(line)
        };
        lines.filter_map(move |line| ready(strip_tag(line))).boxed()
    }

    /// Returns the container's last output, or an empty string if a custom log driver makes it unreadable.
    pub(super) async fn last_output(&self, id: &str, tag: Option<&str>) -> String {
        // Reading every log in full would delay the recovery from a power cut.
        if self.may_be_torn(id) {
            return String::new();
        }
        let wanted = LogSelection {
            tail: Some(last_output::SEARCHED_LINES),
            ..LogSelection::default()
        };
        let lines: Vec<_> = self.read(id, tag, wanted).map(|line| line.text).collect().await;
        last_output::of(lines.join("\n").as_bytes())
    }

    fn request(&self, id: &str, selection: LogSelection) -> BoxStream<'static, OutputLine> {
        let since = selection.since.map_or(0, |since| since.millis() / 1000);
        let tail = selection.tail.map(|tail| tail.to_string());
        let options = LogsOptionsBuilder::default()
            .stdout(true)
            .stderr(true)
            .timestamps(true)
            .follow(selection.follow)
            .since(i32::try_from(since).unwrap_or(i32::MAX))
            .tail(tail.as_deref().unwrap_or("all"))
            .build();
        let lines = self.docker.logs(id, Some(options));
        // An error means that the container or Docker is gone, or that the log is torn, and ends the stream.
        let lines = lines.take_while(|line| ready(line.is_ok()));
        lines
            .filter_map(|line| ready(line.ok().as_ref().map(parse_line)))
            .boxed()
    }
}

/// Waits for the end of `lines`, and returns the last `count`.
fn keep_last(lines: BoxStream<'static, OutputLine>, count: u32) -> BoxStream<'static, OutputLine> {
    let last = lines.fold(VecDeque::new(), move |mut last, line| {
        if u32::try_from(last.len()) == Ok(count) {
            last.pop_front();
        }
        last.push_back(line);
        ready(last)
    });
    stream::once(last).flat_map(stream::iter).boxed()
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
