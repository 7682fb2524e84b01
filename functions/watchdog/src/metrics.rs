//! The watchdog's metrics (docs/reference/openfaas.md), in Prometheus's text format 0.0.4.
//!
//! Requests to the function are counted, including those rejected with 429. Requests to the watchdog's own paths are
//! not. Names, labels and help texts match of-watchdog.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::time::Duration;

use hyper::{Method, StatusCode};
use text::metrics::{Durations, Metrics as Written};

/// Request counts and durations since startup.
#[derive(Default)]
pub(crate) struct Metrics {
    /// Durations by status and method. The map stays small, because callers cannot create arbitrary labels.
    series: RefCell<BTreeMap<(u16, &'static str), Durations>>,
}

impl Metrics {
    /// Counts one completed request.
    pub(crate) fn record(&self, status: StatusCode, method: &Method, elapsed: Duration) {
        let mut series = self.series.borrow_mut();
        let durations = series.entry((status.as_u16(), label(method))).or_default();
        durations.record(elapsed);
    }

    /// Renders all metrics in Prometheus's text format.
    pub(crate) fn text(&self, in_flight: usize) -> String {
        let series = self.series.borrow();
        let series: Vec<_> = series
            .iter()
            .map(|((code, method), durations)| (code.to_string(), *method, durations))
            .collect();
        let mut out = Written::default();
        let name = "http_request_duration_seconds";
        out.begin(name, "histogram", "Seconds spent serving HTTP requests.");
        for (code, method, durations) in &series {
            out.durations(name, &[("code", code), ("method", method)], durations);
        }
        let name = "http_requests_in_flight";
        out.begin(name, "gauge", "total HTTP requests in-flight");
        out.sample(name, &[], in_flight);
        let name = "http_requests_total";
        out.begin(name, "counter", "total HTTP requests processed");
        for (code, method, durations) in &series {
            out.sample(name, &[("code", code), ("method", method)], durations.count);
        }
        out.into_text()
    }
}

/// Returns a method's label. All non-standard methods share one label.
fn label(method: &Method) -> &'static str {
    match method.as_str() {
        "GET" => "get",
        "PUT" => "put",
        "HEAD" => "head",
        "POST" => "post",
        "DELETE" => "delete",
        "CONNECT" => "connect",
        "OPTIONS" => "options",
        "TRACE" => "trace",
        "PATCH" => "patch",
        _ => "unknown",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn requests_are_counted_by_status_method_and_duration() {
        let metrics = Metrics::default();
        for (status, method, millis) in [
            (StatusCode::OK, Method::GET, 3),
            (StatusCode::OK, Method::GET, 5),
            (StatusCode::OK, Method::GET, 30),
            (StatusCode::OK, Method::GET, 60_000),
            (StatusCode::NOT_FOUND, Method::POST, 0),
        ] {
            metrics.record(status, &method, Duration::from_millis(millis));
        }

        let text = metrics.text(7);

        for line in [
            "# TYPE http_requests_total counter",
            "# TYPE http_request_duration_seconds histogram",
            "# TYPE http_requests_in_flight gauge",
            "http_requests_total{code=\"200\",method=\"get\"} 4",
            "http_requests_total{code=\"404\",method=\"post\"} 1",
            "http_request_duration_seconds_bucket{code=\"200\",method=\"get\",le=\"0.005\"} 2",
            "http_request_duration_seconds_bucket{code=\"200\",method=\"get\",le=\"0.025\"} 2",
            "http_request_duration_seconds_bucket{code=\"200\",method=\"get\",le=\"0.05\"} 3",
            "http_request_duration_seconds_bucket{code=\"200\",method=\"get\",le=\"10\"} 3",
            "http_request_duration_seconds_bucket{code=\"200\",method=\"get\",le=\"+Inf\"} 4",
            "http_request_duration_seconds_sum{code=\"200\",method=\"get\"} 60.038",
            "http_request_duration_seconds_count{code=\"200\",method=\"get\"} 4",
            "http_requests_in_flight 7",
        ] {
            assert!(text.lines().any(|written| written == line), "{line}\n{text}");
        }
    }

    #[test]
    fn non_standard_methods_share_one_label() {
        let metrics = Metrics::default();
        for method in ["BREW", "WHEN"] {
            let method = Method::from_bytes(method.as_bytes()).unwrap();
            metrics.record(StatusCode::OK, &method, Duration::ZERO);
        }

        assert!(
            metrics
                .text(0)
                .contains("http_requests_total{code=\"200\",method=\"unknown\"} 2\n")
        );
    }
}
