//! Writes metrics in Prometheus's text format 0.0.4.

use std::{
    collections::BTreeSet,
    fmt::{Display, Write as _},
    time::Duration,
};

/// The content type of the format.
pub const CONTENT_TYPE: &str = "text/plain; version=0.0.4; charset=utf-8";

/// The upper bounds of the duration buckets, in seconds. These are Prometheus's defaults, and an implicit `+Inf` bucket
/// follows.
pub const BUCKETS: [f64; 11] = [0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 10.0];

/// Returns the bucket index for a duration, or `None` if it exceeds the last bound.
pub fn bucket(duration: Duration) -> Option<usize> {
    let seconds = duration.as_secs_f64();
    BUCKETS.iter().position(|bound| seconds <= *bound)
}

/// A histogram of durations.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Durations {
    /// The count of each bucket, excluding lower buckets.
    pub buckets: [u64; BUCKETS.len()],
    /// The total count.
    pub count: u64,
    /// The sum of all recorded durations.
    pub sum: Duration,
}

impl Durations {
    /// Records one duration.
    pub fn record(&mut self, duration: Duration) {
        self.count += 1;
        self.sum += duration;
        if let Some(bucket) = bucket(duration) {
            self.buckets[bucket] += 1;
        }
    }
}

/// Estimates a quantile in the same way as Prometheus's `histogram_quantile`. `counts` has one entry for each of
/// [`BUCKETS`], plus one for longer calls, which are treated as equal to the last bound.
pub fn quantile(counts: &[u64], fraction: f64) -> Option<Duration> {
    let total: f64 = counts.iter().map(|count| *count as f64).sum();
    let (mut below, mut start) = (0.0, 0.0);
    for (end, count) in BUCKETS.iter().zip(counts) {
        let count = *count as f64;
        if count > 0.0 && below + count >= fraction * total {
            let within = (fraction * total - below) / count;
            return Some(Duration::from_secs_f64(start + (end - start) * within));
        }
        (below, start) = (below + count, *end);
    }
    (total > 0.0).then(|| Duration::from_secs_f64(start))
}

/// Metrics in the text format.
#[derive(Debug, Default)]
pub struct Metrics {
    text: String,
    /// A label name and a set of values. Samples whose label has one of these values are left out.
    omitted: (&'static str, BTreeSet<String>),
}

impl Metrics {
    /// Creates metrics that leave out every sample whose `label` has one of these `values`.
    pub fn without(label: &'static str, values: impl IntoIterator<Item = String>) -> Self {
        Self {
            text: String::new(),
            omitted: (label, values.into_iter().collect()),
        }
    }

    fn omits(&self, labels: &[(&str, &str)]) -> bool {
        let (label, values) = &self.omitted;
        labels
            .iter()
            .any(|(name, value)| name == label && values.contains(*value))
    }

    /// Writes the header that precedes a metric's samples. `kind` is `counter`, `gauge` or `histogram`.
    pub fn begin(&mut self, name: &str, kind: &str, help: &str) {
        self.line(format_args!("# HELP {name} {help}"));
        self.line(format_args!("# TYPE {name} {kind}"));
    }

    /// Adds a sample of a metric.
    pub fn sample(&mut self, name: &str, labels: &[(&str, &str)], value: impl Display) {
        if self.omits(labels) {
            return;
        }
        let labels = format_labels(labels, None);
        self.line(format_args!("{name}{labels} {value}"));
    }

    /// Adds the samples of a histogram.
    pub fn durations(&mut self, name: &str, labels: &[(&str, &str)], durations: &Durations) {
        if self.omits(labels) {
            return;
        }
        let mut cumulative = 0;
        for (bound, count) in BUCKETS.iter().zip(durations.buckets) {
            cumulative += count;
            let labels = format_labels(labels, Some(&bound.to_string()));
            self.line(format_args!("{name}_bucket{labels} {cumulative}"));
        }
        let inf_labels = format_labels(labels, Some("+Inf"));
        self.line(format_args!("{name}_bucket{inf_labels} {}", durations.count));
        let labels = format_labels(labels, None);
        self.line(format_args!("{name}_sum{labels} {}", durations.sum.as_secs_f64()));
        self.line(format_args!("{name}_count{labels} {}", durations.count));
    }

    fn line(&mut self, text: std::fmt::Arguments<'_>) {
        writeln!(self.text, "{text}").expect("writing to a string cannot fail");
    }

    /// Returns the formatted metrics.
    pub fn into_text(self) -> String {
        self.text
    }
}

/// Formats the labels that follow a metric's name. `upper_bound` adds a bucket's `le` label.
fn format_labels(labels: &[(&str, &str)], upper_bound: Option<&str>) -> String {
    let bound = upper_bound.map(|bound| ("le", bound));
    let labels = labels.iter().copied().chain(bound);
    let labels: Vec<String> = labels
        .map(|(name, value)| {
            let value = value
                .replace('\\', r"\\")
                .replace('"', "\\\"")
                .replace('\n', r"\n");
            format!("{name}=\"{value}\"")
        })
        .collect();
    if labels.is_empty() {
        String::new()
    } else {
        format!("{{{}}}", labels.join(","))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quantiles_are_interpolated_within_buckets() {
        let median = |counts: &[u64]| quantile(counts, 0.5).map(|median| median.as_millis());
        assert_eq!(median(&[]), None);
        assert_eq!(median(&[0, 0]), None);
        assert_eq!(median(&[4]), Some(2), "evenly spread from 0 to 5 ms");
        assert_eq!(
            median(&[1, 0, 0, 0, 3]),
            Some(66),
            "a third of the way from 50 to 100 ms"
        );
        assert_eq!(median(&[0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 7]), Some(10_000));
        assert_eq!(quantile(&[95, 5], 0.95), Some(Duration::from_millis(5)));
    }

    #[test]
    fn histogram_is_written_in_prometheus_format() {
        let mut durations = Durations::default();
        for millis in [3, 5, 30, 60_000] {
            durations.record(Duration::from_millis(millis));
        }
        let mut metrics = Metrics::default();
        metrics.begin("x_seconds", "histogram", "Seconds.");
        metrics.durations("x_seconds", &[("a", "b\"\\\n")], &durations);
        metrics.sample("up", &[], 1);
        let text = metrics.into_text();
        for line in [
            "# TYPE x_seconds histogram",
            r#"x_seconds_bucket{a="b\"\\\n",le="0.005"} 2"#,
            r#"x_seconds_bucket{a="b\"\\\n",le="0.05"} 3"#,
            r#"x_seconds_bucket{a="b\"\\\n",le="10"} 3"#,
            r#"x_seconds_bucket{a="b\"\\\n",le="+Inf"} 4"#,
            r#"x_seconds_sum{a="b\"\\\n"} 60.038"#,
            r#"x_seconds_count{a="b\"\\\n"} 4"#,
            "up 1",
        ] {
            assert!(text.lines().any(|written| written == line), "{line}\n{text}");
        }
    }
}
