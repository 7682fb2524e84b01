//! Tells a leader what has become of a scheduled run on this node, and what the run has logged.

use std::{
    collections::VecDeque,
    time::{Duration, SystemTime},
};

use agent::logs::Logs;
use api::{
    ReplicaId, Timestamp,
    functions::logs::{FunctionIdentity, LogsRequest, without_stream},
    queue::runs::{MAX_OUTPUT_BYTES, Progress, ProgressReport, ProgressRequest, log_tag},
};
use futures_util::StreamExt;
use gateway::Gateway;
use tokio::time::{sleep, timeout};

/// The number of a replica's last lines among which the run's are looked for.
const SEARCHED_LINES: u32 = 2000;

/// How long to wait for a run's last line, which may arrive after its response. A watchdog holds lines back for over a
/// second if the function prints too fast.
const PATIENCE: Duration = Duration::from_secs(5);

/// How long to keep reading after the last line, because standard output and standard error can overtake each other.
const LINGER: Duration = Duration::from_millis(100);

pub(super) async fn report(gateway: &Gateway, logs: &Logs, request: &ProgressRequest) -> ProgressReport {
    let mut sighting = gateway.find_scheduled(request).await;
    if sighting.progress == Progress::Going {
        // The request may have overtaken the end of the response.
        sleep(LINGER).await;
        sighting = gateway.find_scheduled(request).await;
    }
    let log = match sighting.progress {
        Progress::Ended | Progress::Absent => read_log(logs, request, sighting.sent).await,
        Progress::Going | Progress::Unsure => String::new(),
    };
    ProgressReport {
        progress: sighting.progress,
        is_claimed: sighting.is_claimed,
        log,
    }
}

/// Returns the end of a run's log. `sent` names the replica that received the run and how long ago, unless this node has
/// restarted since.
async fn read_log(logs: &Logs, request: &ProgressRequest, sent: Option<(ReplicaId, Duration)>) -> String {
    let now = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default();
    let query = LogsRequest {
        function: request.function.clone(),
        instance: sent.map(|(replica, _)| replica),
        tail: Some(SEARCHED_LINES),
        since: sent.map(|(_, age)| Timestamp::default().after(now.saturating_sub(age))),
        follow: sent.is_some() && request.has_source,
        identity: Some(FunctionIdentity {
            created: request.created,
            replicas: request.replicas.clone(),
            // Only those who can change the function see its runs' output.
            may_read_tasks: true,
        }),
    };
    if sent.is_some() && !query.follow {
        sleep(2 * LINGER).await;
    }
    let mut tail = Tail::new(request.key);
    let mut lines = logs.read(query).fuse();
    let until_last = async {
        while !tail.is_complete
            && let Some(line) = lines.next().await
        {
            tail.add(&line.text);
        }
    };
    _ = timeout(PATIENCE, until_last).await;
    let stragglers = async {
        while let Some(line) = lines.next().await {
            tail.add(&line.text);
        }
    };
    _ = timeout(LINGER, stragglers).await;
    tail.text(sent.is_some())
}

/// Picks the last lines of one run from a replica's log.
struct Tail {
    tag: String,
    /// Whether any line has had the tag. Until then, every line may be the run's.
    is_tagged: bool,
    /// Whether the bare tag has arrived, with which a run ends.
    is_complete: bool,
    lines: VecDeque<String>,
    bytes: usize,
}

impl Tail {
    fn new(key: u32) -> Self {
        Self {
            tag: format!("[run {}]", log_tag(key)),
            is_tagged: false,
            is_complete: false,
            lines: VecDeque::new(),
            bytes: 0,
        }
    }

    fn add(&mut self, line: &str) {
        let text = match line.split_once(&self.tag) {
            Some((_, rest)) => {
                if !std::mem::replace(&mut self.is_tagged, true) {
                    self.lines.clear();
                    self.bytes = 0;
                }
                let Some(text) = rest.strip_prefix(' ') else {
                    self.is_complete = true;
                    return;
                };
                text
            }
            None if self.is_tagged => return,
            None => without_stream(line),
        };
        let text = &text[text.ceil_char_boundary(text.len().saturating_sub(MAX_OUTPUT_BYTES))..];
        self.bytes += text.len() + 1;
        self.lines.push_back(text.to_owned());
        while self.bytes > 2 * MAX_OUTPUT_BYTES
            && let Some(oldest) = self.lines.pop_front()
        {
            self.bytes -= oldest.len() + 1;
        }
    }

    /// Returns the lines. Those without a tag count only if they all come from the time of the run.
    fn text(self, is_from_run: bool) -> String {
        if self.is_tagged || is_from_run {
            Vec::from(self.lines).join("\n")
        } else {
            String::new()
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn tail(lines: &[&str]) -> Tail {
        let mut tail = Tail::new(0xabc);
        lines.iter().for_each(|line| tail.add(line));
        tail
    }

    #[test]
    fn tagged_run_keeps_only_its_own_lines() {
        let lines = [
            "a caller's line",
            "[run 00000abc] watering",
            "[run 00000abd] another run",
            "2026/07/02 10:31:07 stderr: [run 00000abc] done",
            "another caller's line",
            "[run 00000abc]",
        ];
        assert!(tail(&lines).is_complete && !tail(&lines[..5]).is_complete);
        assert_eq!(tail(&lines).text(false), "watering\ndone");
        assert_eq!(tail(&[lines[0], lines[5]]).text(true), "");
    }

    #[test]
    fn untagged_lines_count_only_if_the_time_of_the_run_is_known() {
        let lines = ["2026/07/02 10:31:07 stdout: watering", "done"];
        assert_eq!(tail(&lines).text(true), "watering\ndone");
        assert_eq!(tail(&lines).text(false), "");
    }

    #[test]
    fn only_the_end_of_a_long_log_is_kept() {
        let long = "ä".repeat(MAX_OUTPUT_BYTES);
        let text = tail(&[&long, &long, &long, "end"]).text(true);
        assert!(text.len() <= 2 * MAX_OUTPUT_BYTES && text.ends_with("ä\nend"));
    }
}
