//! The steps of a call, and their encoding in the `Server-Timing` header (docs/functions/timeline.md).

use std::{fmt, time::Duration};

use api::ids::DEFAULT_NAMESPACE;

/// The prefix of Bramble's metrics.
const PREFIX: &str = "bramble-";

/// The name of the metric that counts the spans that did not fit.
const OMITTED: &str = "omitted";

/// The maximum number of spans in a timeline.
pub(super) const MAX_SPANS: usize = 32;

/// The maximum size of a timeline's header. By default, nginx accepts 4 KiB for all headers of a response.
const MAX_BYTES: usize = 3 << 10;

/// The maximum depth of a span. This covers the longest allowed chain of `bramble.call` calls, plus the refused call
/// that exceeds it.
const MAX_DEPTH: u8 = 11;

/// The maximum length of a node's name, or of a function's name with its namespace.
const MAX_NAME: usize = 127;

/// The kind of a step in a call.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Step {
    /// The whole call, on the node that received it.
    Total,
    /// The function had no ready replica.
    Wait,
    /// The replicas were at their limit of concurrent calls.
    Queue,
    /// A sleeping replica was woken.
    Wake,
    /// An attempt failed and was repeated.
    Retry,
    /// The call travelled to another node and back.
    Hop,
    /// The call was forwarded to a node that reported no steps, because it did not respond.
    Remote,
    /// The function worked on the call.
    Function,
    /// The function called a function.
    Call,
    /// The function used its key-value store.
    Store,
    /// The function published an MQTT message.
    Publish,
    /// The function ran a job.
    Map,
}

/// Each step with the name of its metric and its description.
const STEPS: [(Step, &str, &str); 12] = [
    (Step::Total, "total", "total"),
    (Step::Wait, "wait", "wait for a replica"),
    (Step::Queue, "queue", "wait for a turn"),
    (Step::Wake, "wake", "wake"),
    (Step::Retry, "retry", "failed attempt"),
    (Step::Hop, "hop", "hop"),
    (Step::Remote, "remote", "hop and function"),
    (Step::Function, "function", "function"),
    (Step::Call, "call", "call"),
    (Step::Store, "kv", "key-value store"),
    (Step::Publish, "publish", "publish"),
    (Step::Map, "map", "map"),
];

/// One step and its times.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Span {
    pub(super) step: Step,
    /// The time since the start of the timeline.
    pub(super) start: Duration,
    pub(super) duration: Duration,
    /// The nesting level. A span's parent is the nearest preceding span with a smaller depth.
    pub(super) depth: u8,
    pub(super) function: Option<String>,
    pub(super) node: Option<String>,
    pub(super) status: Option<u16>,
}

impl Span {
    pub(super) fn new(step: Step, start: Duration, duration: Duration) -> Self {
        Self {
            step,
            start,
            duration,
            depth: 0,
            function: None,
            node: None,
            status: None,
        }
    }

    fn namespace(&self) -> Option<&str> {
        let (_, namespace) = self.function.as_deref()?.split_once('.')?;
        Some(namespace)
    }

    /// Whether this is a nested call to a function whose name not everyone may learn.
    fn has_private_name(&self) -> bool {
        self.depth > 0
            && self
                .namespace()
                .is_some_and(|namespace| namespace != DEFAULT_NAMESPACE)
    }

    fn parse(metric: &str) -> Option<Self> {
        let name = metric.split(';').next()?;
        let (step, ..) = STEPS.iter().find(|(_, known, _)| *known == name)?;
        let time = |key| Duration::try_from_secs_f64(parameter::<f64>(metric, key)? / 1000.0).ok();
        let name = |key| safe_name(parameter::<String>(metric, key)?.as_bytes());
        Some(Self {
            depth: parameter(metric, "depth").unwrap_or(0),
            function: name("fn"),
            node: name("node"),
            status: parameter(metric, "status"),
            ..Self::new(*step, time("start")?, time("dur")?)
        })
    }
}

impl fmt::Display for Span {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let found = STEPS.iter().find(|(step, ..)| *step == self.step);
        let (_, name, description) = found.expect("all steps are listed");
        let ms = |time: Duration| time.as_secs_f64() * 1000.0;
        // Browsers show only the duration and the description, so the description repeats the function and node names.
        write!(
            f,
            "{PREFIX}{name};dur={:.2};desc=\"{description}",
            ms(self.duration)
        )?;
        write_optional(f, " ", self.function.as_ref().filter(|_| self.step == Step::Call))?;
        write_optional(
            f,
            if self.step == Step::Hop { " to " } else { " on " },
            self.node.as_ref(),
        )?;
        write!(f, "\";start={:.2}", ms(self.start))?;
        write_optional(f, ";depth=", Some(self.depth).filter(|depth| *depth > 0))?;
        write_optional(f, ";fn=", self.function.as_ref())?;
        write_optional(f, ";node=", self.node.as_ref())?;
        write_optional(f, ";status=", self.status)
    }
}

fn write_optional(f: &mut fmt::Formatter<'_>, prefix: &str, value: Option<impl fmt::Display>) -> fmt::Result {
    value.map_or(Ok(()), |value| write!(f, "{prefix}{value}"))
}

fn parameter<T: std::str::FromStr>(metric: &str, key: &str) -> Option<T> {
    let mut parameters = metric
        .split(';')
        .filter_map(|parameter| parameter.split_once('='));
    parameters.find(|(name, _)| *name == key)?.1.parse().ok()
}

/// Returns `name` if it can be written into a header without quoting.
pub(super) fn safe_name(name: &[u8]) -> Option<String> {
    let is_plain = |byte: &u8| byte.is_ascii_alphanumeric() || b"-_.".contains(byte);
    let is_safe = (1..=MAX_NAME).contains(&name.len()) && name.iter().all(is_plain);
    is_safe.then(|| String::from_utf8_lossy(name).into_owned())
}

/// The spans of a call. The first span covers the whole call.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Timeline {
    pub(super) spans: Vec<Span>,
    /// The number of spans that did not fit.
    pub(super) omitted: usize,
}

impl Timeline {
    /// Parses the timeline that another node reported, skipping unknown metrics.
    pub(super) fn parse(header: &[u8]) -> Option<Self> {
        let header = str::from_utf8(header)
            .ok()
            .filter(|header| header.len() <= MAX_BYTES)?;
        let metrics = header
            .split(", ")
            .filter_map(|metric| metric.strip_prefix(PREFIX));
        let omitted = metrics.clone().find(|metric| metric.starts_with(OMITTED));
        let omitted = omitted.and_then(|metric| parameter::<u16>(metric, "count"));
        let spans: Vec<_> = metrics.filter_map(Span::parse).collect();
        (spans.first()?.step == Step::Total).then(|| Self {
            spans,
            omitted: omitted.unwrap_or(0).into(),
        })
    }

    /// Converts a call's timeline so that it can be embedded in the calling function's timeline. The result starts with
    /// one span for the call, labelled with the node that ran it. The call's waits and nested requests follow.
    pub(super) fn into_nested(mut self) -> Self {
        let is_run = |span: &Span| matches!(span.step, Step::Function | Step::Remote);
        let node = self
            .spans
            .iter()
            .rfind(|span| is_run(span))
            .and_then(|span| span.node.clone());
        self.spans.retain(|span| !is_run(span) && span.step != Step::Hop);
        for span in &mut self.spans {
            if span.step == Step::Total {
                (span.step, span.depth, span.node) = (Step::Call, 1, node.clone());
            } else {
                span.depth = span.depth.max(1).saturating_add(1);
            }
        }
        self
    }

    /// Whether [`Self::hide_names`] might remove a name.
    pub(super) fn has_private_names(&self) -> bool {
        self.spans.iter().any(Span::has_private_name)
    }

    /// Removes the names of nested calls outside the default namespace. An owner of the called function still sees
    /// those in its namespace, and those that it called directly.
    pub(super) fn hide_names(&mut self, is_owner: bool) {
        let own = self.spans.first().and_then(Span::namespace).map(str::to_owned);
        for span in &mut self.spans {
            let is_known = is_owner && (span.depth == 1 || span.namespace() == own.as_deref());
            if span.has_private_name() && !is_known {
                span.function = None;
            }
        }
    }

    /// Omits spans until at most `count` remain, and none is too deep.
    pub(super) fn shorten(&mut self, count: usize) {
        while self.spans.len() > count || self.spans.iter().any(|span| span.depth > MAX_DEPTH) {
            // Remove the deepest spans first, so that no span loses its parent. At equal depth, remove failures last.
            let rank = |span: &Span| (span.depth, span.status.is_none_or(|status| status < 400));
            let spans = self.spans.iter().enumerate();
            let Some((index, _)) = spans.max_by_key(|(_, span)| rank(span)) else {
                break;
            };
            self.spans.remove(index);
            self.omitted += 1;
        }
    }

    /// Formats the timeline as a header value, omitting spans as needed to fit the size limit.
    pub(super) fn into_header(mut self) -> String {
        self.shorten(MAX_SPANS);
        loop {
            let mut metrics: Vec<_> = self.spans.iter().map(Span::to_string).collect();
            if let count @ 1.. = self.omitted {
                metrics.push(format!(
                    "{PREFIX}{OMITTED};desc=\"omitted steps: {count}\";count={count}"
                ));
            }
            let header = metrics.join(", ");
            if header.len() <= MAX_BYTES {
                return header;
            }
            self.shorten(self.spans.len() - 1);
        }
    }
}

/// Returns a function's own `Server-Timing` without any metrics that claim to be Bramble's.
pub(super) fn own_metrics(header: &[u8]) -> Vec<u8> {
    let (mut is_quoted, mut is_escaped) = (false, false);
    let metrics = header.split(|byte| {
        is_quoted ^= *byte == b'"' && !is_escaped;
        is_escaped = is_quoted && !is_escaped && *byte == b'\\';
        *byte == b',' && !is_quoted
    });
    let is_own = |metric: &&[u8]| !metric.is_empty() && !metric.starts_with(PREFIX.as_bytes());
    let own: Vec<_> = metrics.map(<[u8]>::trim_ascii).filter(is_own).collect();
    own.join(&b", "[..])
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A sample timeline header. Nodes send this format to each other, so other versions must be able to parse it.
    const HEADER: &str = "bramble-total;dur=9.00;desc=\"total on pi-1\";start=0.00;fn=a.ada;node=pi-1;status=200, \
        bramble-function;dur=8.50;desc=\"function on pi-1\";start=0.50;node=pi-1, \
        bramble-call;dur=2.00;desc=\"call b.ada on pi-2\";start=1.00;depth=1;fn=b.ada;node=pi-2;status=500, \
        bramble-omitted;desc=\"omitted steps: 2\";count=2";

    #[test]
    fn parsing_a_timeline_skips_unknown_metrics() {
        let later = format!("{HEADER}, bramble-later;dur=1;start=0, bramble-wake;dur=-1;start=NaN");
        assert_eq!(Timeline::parse(later.as_bytes()).unwrap().into_header(), HEADER);
        assert_eq!(Timeline::parse(b"db;dur=1"), None);
        let odd = Timeline::parse(b"bramble-total;dur=1;start=0;node=a\"b").unwrap();
        assert_eq!(odd.spans[0].node, None);
    }

    #[test]
    fn timeline_names_only_functions_that_the_caller_may_know() {
        let calls = [(1, "a.ben"), (2, "b.staff"), (2, "c.ada"), (2, "d.openfaas-fn")];
        let calls = calls.map(|(depth, name)| format!("bramble-call;dur=1;start=0;depth={depth};fn={name}"));
        let header = format!("bramble-total;dur=1;start=0;fn=game.ada, {}", calls.join(", "));
        for (is_owner, expected) in [
            (false, "game.ada d.openfaas-fn"),
            (true, "game.ada a.ben c.ada d.openfaas-fn"),
        ] {
            let mut timeline = Timeline::parse(header.as_bytes()).unwrap();
            assert!(timeline.has_private_names());
            timeline.hide_names(is_owner);
            let names = Vec::from_iter(timeline.spans.into_iter().filter_map(|span| span.function));
            assert_eq!(names.join(" "), expected);
        }
    }

    #[test]
    fn truncated_timeline_keeps_top_level_spans_and_failures() {
        let mut timeline = Timeline::parse(HEADER.as_bytes()).unwrap();
        let failed = timeline.spans.pop().unwrap();
        timeline.spans.extend((0..100).map(|index| Span {
            depth: 1 + index % 20,
            function: Some("x".repeat(MAX_NAME)),
            status: Some(200),
            ..failed.clone()
        }));
        timeline.spans.push(failed.clone());
        let header = timeline.into_header();
        assert!(header.len() <= MAX_BYTES);
        let short = Timeline::parse(header.as_bytes()).unwrap();
        assert_eq!(short.spans.len() + short.omitted, 105);
        assert_eq!(
            (short.spans[1].step, short.spans.last()),
            (Step::Function, Some(&failed))
        );
    }

    #[test]
    fn function_metrics_with_the_bramble_prefix_are_removed() {
        let own = br#"db;desc="a \", bramble-b",bramble-call;desc="x,y" , , cache"#;
        assert_eq!(own_metrics(own), br#"db;desc="a \", bramble-b", cache"#);
    }
}
