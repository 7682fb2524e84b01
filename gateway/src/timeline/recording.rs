//! Records the steps of one call on one node, and turns them into a timeline.
//!
//! This module never reads the clock. Times are passed in as offsets from the call's arrival on this node.

use std::time::Duration;

use super::span::{MAX_SPANS, Span, Step, Timeline};

/// The maximum number of phases. Beyond it, the earliest phases are merged.
const MAX_PHASES: usize = 6;

/// The maximum number of recorded requests to node services, such as the key-value store. The limit stops a loop of
/// such requests from crowding function calls out of the timeline.
const MAX_HELPERS: usize = 8;

/// Waits shorter than this are omitted from the timeline.
const MIN_WAIT: Duration = Duration::from_millis(1);

/// The data recorded for a call so far.
#[derive(Debug, Default)]
pub(super) struct Recording {
    pub(super) function: Option<String>,
    pub(super) status: Option<u16>,
    /// The node that responded to the forwarded call, and the timeline that it reported.
    pub(super) remote_node: Option<String>,
    pub(super) remote: Option<Timeline>,
    /// The call's own steps and their start times. Each lasts until the next one starts.
    phases: Vec<(Step, Duration)>,
    /// The requests that the function made, and their start times.
    nested: Vec<(Duration, Timeline)>,
    helpers: usize,
    omitted: usize,
}

impl Recording {
    /// Ends the current phase and starts another.
    pub(super) fn enter(&mut self, step: Step, now: Duration) {
        if self.phases.last().is_none_or(|(last, _)| *last != step) {
            if self.phases.len() == MAX_PHASES {
                self.phases.remove(1);
            }
            self.phases.push((step, now));
        }
    }

    /// Records that the current attempt failed, so that its time counts as `step`.
    pub(super) fn discard_attempt(&mut self, step: Step) {
        (self.remote_node, self.remote) = (None, None);
        let is_attempt = |(step, _): &mut (Step, Duration)| matches!(step, Step::Function | Step::Remote);
        if let Some((_, start)) = self.phases.pop_if(is_attempt) {
            self.enter(step, start);
        }
    }

    /// Adds an unfinished step for a request that the function made. Returns the step's index, or `None` if the
    /// recording is full.
    pub(super) fn begin_nested(&mut self, step: Step, now: Duration) -> Option<usize> {
        self.helpers += usize::from(step != Step::Call);
        if self.nested.len() == MAX_SPANS || (step != Step::Call && self.helpers > MAX_HELPERS) {
            self.omitted += 1;
            return None;
        }
        let span = Span {
            depth: 1,
            ..Span::new(step, Duration::ZERO, Duration::MAX)
        };
        let spans = vec![span];
        self.nested.push((now, Timeline { spans, omitted: 0 }));
        Some(self.nested.len() - 1)
    }

    /// Returns the span of the nested step with this index.
    pub(super) fn nested_span(&mut self, index: usize) -> &mut Span {
        &mut self.nested[index].1.spans[0]
    }

    /// Replaces the unfinished step at `index` with the nested call's complete timeline.
    pub(super) fn end_nested(&mut self, index: usize, timeline: Timeline) {
        let used: usize = self.nested.iter().map(|(_, nested)| nested.spans.len()).sum();
        let mut timeline = timeline.into_nested();
        timeline.shorten(1 + MAX_SPANS.saturating_sub(used));
        self.nested[index].1 = timeline;
    }

    /// Returns the timeline of a call that ended at `now` on `node`.
    pub(super) fn timeline(&self, node: Option<&str>, now: Duration) -> Timeline {
        let node = node.map(str::to_owned);
        let total = Span {
            function: self.function.clone(),
            node: node.clone(),
            status: self.status,
            ..Span::new(Step::Total, Duration::ZERO, now)
        };
        let mut timeline = Timeline {
            spans: vec![total],
            omitted: self.omitted,
        };
        for (index, &(step, start)) in self.phases.iter().enumerate() {
            let end = self.phases.get(index + 1).map_or(now, |(_, next)| *next);
            let mut span = Span::new(step, start, end.saturating_sub(start));
            match step {
                Step::Wait | Step::Queue if span.duration < MIN_WAIT => continue,
                Step::Function => span.node.clone_from(&node),
                Step::Remote => span.node.clone_from(&self.remote_node),
                _ => {}
            }
            match self.remote.as_ref().filter(|_| step == Step::Remote) {
                // The nodes' clocks differ, so the network time is computed as the round trip minus the time spent on
                // the other node.
                Some(remote) => {
                    span.step = Step::Hop;
                    span.duration = span.duration.saturating_sub(remote.spans[0].duration);
                    let arrival = start + span.duration;
                    timeline.spans.push(span);
                    append(&mut timeline, &remote.spans[1..], remote.omitted, arrival, end);
                }
                None => timeline.spans.push(span),
            }
        }
        // If the call reached the function, attribute any failure to the function's span.
        let is_run = |span: &&mut Span| matches!(span.step, Step::Function | Step::Remote);
        if let Some(run) = timeline.spans.iter_mut().rfind(is_run) {
            run.status = self.status.filter(|status| *status >= 400);
        }
        for (start, nested) in &self.nested {
            append(&mut timeline, &nested.spans, nested.omitted, *start, now);
        }
        timeline
    }
}

/// Appends spans whose times are relative to `origin`, and truncates them at `end`.
fn append(timeline: &mut Timeline, spans: &[Span], omitted: usize, origin: Duration, end: Duration) {
    timeline.omitted += omitted;
    timeline.spans.extend(spans.iter().cloned().map(|mut span| {
        span.start = origin.saturating_add(span.start).min(end);
        span.duration = span.duration.min(end - span.start);
        span
    }));
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ms(count: u64) -> Duration {
        Duration::from_millis(count)
    }

    fn recording(phases: &[(Step, u64)]) -> Recording {
        let mut recording = Recording::default();
        for &(step, start) in phases {
            recording.enter(step, ms(start));
        }
        recording
    }

    /// Returns each span's step, depth, start and duration.
    fn outline(timeline: &Timeline) -> Vec<(Step, u8, u128, u128)> {
        let row = |span: &Span| {
            (
                span.step,
                span.depth,
                span.start.as_millis(),
                span.duration.as_millis(),
            )
        };
        timeline.spans.iter().map(row).collect()
    }

    #[test]
    fn span_times_are_relative_to_the_outermost_call() {
        let callee = recording(&[(Step::Wake, 0), (Step::Function, 5)]);
        let mut serving = recording(&[(Step::Queue, 0), (Step::Function, 0)]);
        let index = serving.begin_nested(Step::Call, ms(10)).unwrap();
        serving.begin_nested(Step::Call, ms(12));
        serving.end_nested(index, callee.timeline(Some("pi-3"), ms(8)));
        let mut entry = recording(&[(Step::Wait, 0), (Step::Remote, 100)]);
        entry.remote = Some(serving.timeline(Some("pi-2"), ms(30)));
        let timeline = entry.timeline(Some("pi-1"), ms(134));
        let expected = [
            (Step::Total, 0, 0, 134),
            (Step::Wait, 0, 0, 100),
            (Step::Hop, 0, 100, 4),
            (Step::Function, 0, 104, 30),
            (Step::Call, 1, 114, 8),
            (Step::Wake, 2, 114, 5),
            (Step::Call, 1, 116, 18),
        ];
        assert_eq!(outline(&timeline), expected);
        assert_eq!(timeline.spans[4].node.as_deref(), Some("pi-3"));
    }

    #[test]
    fn error_status_appears_on_the_function_span_not_the_network_span() {
        let mut entry = recording(&[(Step::Remote, 0)]);
        entry.remote = Some(recording(&[(Step::Function, 0)]).timeline(None, ms(5)));
        entry.status = Some(500);
        let spans = entry.timeline(None, ms(9)).spans;
        assert_eq!((spans[1].status, spans[2].status), (None, Some(500)));
    }

    #[test]
    fn forwarded_call_without_a_remote_timeline_is_a_single_span() {
        let timeline = recording(&[(Step::Remote, 1)]).timeline(None, ms(9));
        assert_eq!(outline(&timeline)[1..], [(Step::Remote, 0, 1, 8)]);
    }

    #[test]
    fn timeline_has_a_limited_number_of_spans() {
        let mut recording = Recording::default();
        for round in 0..100 {
            recording.enter(Step::Wait, ms(10 * round));
            recording.enter(Step::Remote, ms(10 * round + 5));
            recording.discard_attempt(Step::Retry);
            recording.begin_nested(Step::Store, ms(0));
            recording.begin_nested(Step::Call, ms(0));
        }
        let timeline = recording.timeline(None, ms(1000));
        assert_eq!(timeline.spans.len(), 1 + MAX_PHASES + MAX_SPANS);
        assert_eq!(timeline.omitted, 200 - MAX_SPANS);
        let count = |step| timeline.spans.iter().filter(|span| span.step == step).count();
        assert_eq!((count(Step::Store), count(Step::Remote)), (MAX_HELPERS, 0));
    }
}
