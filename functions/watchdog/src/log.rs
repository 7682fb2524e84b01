//! Writes the log lines that OpenFaaS tools look for (docs/reference/openfaas.md), and relays the function's output.
//!
//! The watchdog's own lines go to standard error with a UTC timestamp, in the format of Go's logger. A child's output
//! is relayed line by line to add the date and stream name (`prefix_logs=true`) and to enforce `bramble_log_rate`. If
//! neither is needed, the child inherits the watchdog's streams.
//!
//! [`crate::log_sink`] does the actual writing.

use std::cell::RefCell;
use std::io;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use tokio::io::{AsyncBufReadExt, AsyncRead, BufReader};

use crate::config::LogFormat;
use crate::log_budget::{Budget, Line};
use crate::log_sink::{self, Stream};

thread_local! {
    /// The log budget shared by all of the function's processes. Created on the first rate-limited write.
    static BUDGET: RefCell<Option<Budget>> = const { RefCell::new(None) };
}

/// Writes one line to standard error.
pub(crate) fn line(text: std::fmt::Arguments<'_>) {
    let date = Date::now();
    // Use a single write, so that the line is not interleaved with the function's output.
    log_sink::write(Stream::Stderr, format!("{date} {text}\n").as_bytes());
}

/// Logs a line about a finished request. `describe` appends the line's text. Lines for requests that finish at the same
/// time are written together.
pub(crate) fn batched(describe: impl FnOnce(&mut String)) {
    thread_local! {
        /// The most recent timestamp and its formatted text.
        static LAST: RefCell<(Option<Date>, String)> = const { RefCell::new((None, String::new())) };
    }
    let now = Date::now();
    LAST.with_borrow_mut(|(date, text)| {
        if date.replace(now) != Some(now) {
            *text = format!("{now} ");
        }
        log_sink::batch(|lines| {
            lines.push_str(text);
            describe(lines);
            lines.push('\n');
        });
    });
}

/// Writes a formatted line to the watchdog's log.
macro_rules! log {
    ($($argument:tt)*) => { $crate::log::line(format_args!($($argument)*)) };
}
pub(crate) use log;

/// Relays `source` to `stream` line by line until end of file. Overlong lines are split, whereas `of-watchdog` drops
/// them. If the log is read too slowly, the function's writes block for a while, and after that lines are dropped.
pub(crate) async fn relay(source: impl AsyncRead + Unpin, stream: Stream, format: LogFormat) {
    relay_tagged(source, stream, format, None).await;
}

/// Like [`relay`]. If there is a `tag`, it starts each line, and is logged alone at the end of the file.
pub(crate) async fn relay_tagged(
    source: impl AsyncRead + Unpin,
    stream: Stream,
    format: LogFormat,
    tag: Option<String>,
) {
    let mut reader = BufReader::with_capacity(4096, source);
    let mut chunk = Vec::new();
    while let Ok(true) = read_chunk(&mut reader, &mut chunk, format.max_line_length).await {
        log_sink::wait_for_room().await;
        match &tag {
            Some(tag) => relay_line(&[tag.as_bytes(), b" ", &chunk].concat(), stream, format),
            None => relay_line(&chunk, stream, format),
        }
        chunk.clear();
    }
    if let Some(tag) = tag {
        relay_line(tag.as_bytes(), stream, format);
    }
}

/// Reads one line without its newline, up to `max_length` bytes. Returns false at end of file.
async fn read_chunk(
    reader: &mut (impl AsyncBufReadExt + Unpin),
    chunk: &mut Vec<u8>,
    max_length: usize,
) -> io::Result<bool> {
    loop {
        let available = reader.fill_buf().await?;
        if available.is_empty() {
            return Ok(!chunk.is_empty());
        }
        let room = available.len().min(max_length - chunk.len());
        let end = available[..room].iter().position(|byte| *byte == b'\n');
        chunk.extend_from_slice(&available[..end.unwrap_or(room)]);
        reader.consume(end.map_or(room, |end| end + 1));
        if end.is_some() || chunk.len() == max_length {
            return Ok(true);
        }
    }
}

fn relay_line(chunk: &[u8], stream: Stream, format: LogFormat) {
    let name = match stream {
        Stream::Stdout => "stdout",
        Stream::Stderr => "stderr",
    };
    let mut text = if format.prefix {
        format!("{} {name}: ", Date::now()).into_bytes()
    } else {
        Vec::new()
    };
    text.extend_from_slice(chunk);
    text.push(b'\n');
    if let Some((stream, text)) = within_budget((stream, text), format.rate) {
        log_sink::write(stream, &text);
    }
}

/// Returns the line if the rate limit allows writing it now. Otherwise the line is held back and written shortly
/// afterwards, unless newer lines displace it.
fn within_budget(line: Line, rate: u32) -> Option<Line> {
    if rate == 0 {
        return Some(line);
    }
    BUDGET.with_borrow_mut(|budget| {
        let now = Instant::now();
        let budget = budget.get_or_insert_with(|| Budget::new(rate, now));
        let was_holding = budget.is_holding();
        let line = budget.offer(line, now);
        if budget.is_holding() && !was_holding {
            tokio::task::spawn_local(release_later());
        }
        line
    })
}

async fn release_later() {
    loop {
        tokio::time::sleep(Duration::from_secs(1)).await;
        if BUDGET.with_borrow_mut(|budget| {
            budget
                .as_mut()
                .is_none_or(|budget| budget.has_credit(Instant::now()))
        }) {
            return release_held();
        }
    }
}

/// Writes the lines that the rate limit held back, preceded by a notice if any lines were dropped.
pub(crate) fn release_held() {
    let released = BUDGET.with_borrow_mut(|budget| budget.as_mut().map(Budget::release));
    let (dropped, lines) = released.unwrap_or_default();
    if dropped > 0 {
        log!(
            "{dropped} lines were dropped because the function prints too fast: print less, or raise \
             bramble_log_rate"
        );
    }
    for (stream, text) in lines {
        log_sink::write(stream, &text);
    }
}

/// A UTC timestamp, displayed as `2026/07/02 10:31:07`.
#[derive(Clone, Copy, PartialEq, Eq)]
struct Date {
    unix_seconds: u64,
}

impl Date {
    fn now() -> Self {
        let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        Self {
            unix_seconds: since.as_secs(),
        }
    }
}

impl std::fmt::Display for Date {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let (days, second) = (self.unix_seconds / 86_400, self.unix_seconds % 86_400);
        // This algorithm starts years on 1 March, so that the leap day comes last. An era is 400 years.
        let days = days + 719_468;
        let (era, day) = (days / 146_097, days % 146_097);
        let year = (day - day / 1460 + day / 36_524 - day / 146_096) / 365;
        let day = day - (365 * year + year / 4 - year / 100);
        let month = (5 * day + 2) / 153;
        let day = day - (153 * month + 2) / 5 + 1;
        let (year, month) = match month {
            0..=9 => (year + era * 400, month + 3),
            _ => (year + era * 400 + 1, month - 9),
        };
        let (hour, minute, second) = (second / 3600, second / 60 % 60, second % 60);
        write!(
            out,
            "{year}/{month:02}/{day:02} {hour:02}:{minute:02}:{second:02}"
        )
    }
}

/// A size in bytes, formatted as in of-watchdog with four significant digits and a decimal unit (`12B`, `5.243MB`).
#[derive(Debug)]
pub(crate) struct HumanSize(pub(crate) u64);

impl HumanSize {
    pub(crate) fn append_to(&self, out: &mut String) {
        if self.0 < 1000 {
            return out.extend([itoa::Buffer::new().format(self.0), "B"]);
        }
        let mut size = self.0 as f64;
        let mut units = ["B", "kB", "MB", "GB", "TB", "PB"].into_iter();
        let mut unit = units.next().unwrap_or_default();
        while size >= 1000.0 {
            let Some(next) = units.next() else { break };
            (size, unit) = (size / 1000.0, next);
        }
        let decimals = if size >= 100.0 {
            1
        } else if size >= 10.0 {
            2
        } else {
            3
        };
        let digits = format!("{size:.decimals$}");
        out.extend([digits.trim_end_matches('0').trim_end_matches('.'), unit]);
    }
}

impl std::fmt::Display for HumanSize {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let mut text = String::new();
        self.append_to(&mut text);
        out.write_str(&text)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dates_match_the_go_logger_format() {
        for (unix_seconds, expected) in [
            (0, "1970/01/01 00:00:00"),
            (951_782_399, "2000/02/28 23:59:59"),
            (951_782_400, "2000/02/29 00:00:00"),
            (951_868_800, "2000/03/01 00:00:00"),
            (1_783_074_667, "2026/07/03 10:31:07"),
            (4_102_444_799, "2099/12/31 23:59:59"),
        ] {
            assert_eq!(Date { unix_seconds }.to_string(), expected);
        }
    }

    #[test]
    fn sizes_have_four_significant_digits_and_a_decimal_unit() {
        for (bytes, expected) in [
            (0, "0B"),
            (12, "12B"),
            (999, "999B"),
            (1000, "1kB"),
            (1234, "1.234kB"),
            (5_242_880, "5.243MB"),
        ] {
            assert_eq!(HumanSize(bytes).to_string(), expected);
        }
    }

    #[tokio::test(flavor = "current_thread")]
    async fn long_lines_are_split_without_losing_data() {
        let text = format!("short\n{}\nlast", "x".repeat(5010));
        let mut reader = BufReader::new(text.as_bytes());
        let mut lengths = Vec::new();
        let mut chunk = Vec::new();
        while read_chunk(&mut reader, &mut chunk, 5000).await.unwrap() {
            lengths.push(chunk.len());
            chunk.clear();
        }

        assert_eq!(lengths, [5, 5000, 10, 4]);
    }
}
