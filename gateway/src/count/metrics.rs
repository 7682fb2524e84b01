//! Exports this gateway's invocation counts as metrics with OpenFaaS's names (docs/operating/metrics.md).

use std::collections::BTreeMap;

use api::{
    FunctionName, Timestamp,
    leader::sync::FunctionCounters,
    text::metrics::{Durations, Metrics},
};

use crate::count::counters::FunctionCounts;

/// One function's name, its counts, and the durations of its calls by status.
type Sample = (String, FunctionCounters, BTreeMap<u16, Durations>);

pub(crate) fn sample(function: &FunctionName, created: Option<Timestamp>, counts: &FunctionCounts) -> Sample {
    let by_status = counts.durations();
    (function.to_string(), counts.report(function, created), by_status)
}

/// Adds the metrics of `functions`, and the number of times that a call has woken a local replica.
pub(crate) fn write(out: &mut Metrics, functions: &[Sample], wakes: u64) {
    let name = "gateway_function_invocation_started";
    out.begin(
        name,
        "counter",
        "The total number of function HTTP requests started.",
    );
    for (function, counters, _) in functions {
        out.sample(name, &[("function_name", function)], counters.started);
    }
    let name = "gateway_function_invocation_inflight";
    out.begin(name, "gauge", "The number of function HTTP requests under way.");
    for (function, counters, _) in functions {
        let in_flight = u64::from(counters.in_flight) + u64::from(counters.waiting);
        out.sample(name, &[("function_name", function)], in_flight);
    }
    let name = "gateway_function_invocation_total";
    out.begin(name, "counter", "Function metrics");
    for (function, _, by_status) in functions {
        for (code, durations) in by_status {
            let labels = [("function_name", function.as_str()), ("code", &code.to_string())];
            out.sample(name, &labels, durations.count);
        }
    }
    let name = "gateway_functions_seconds";
    out.begin(name, "histogram", "Function time taken");
    for (function, _, by_status) in functions {
        for (code, durations) in by_status {
            let labels = [("function_name", function.as_str()), ("code", &code.to_string())];
            out.durations(name, &labels, durations);
        }
    }
    let name = "bramble_replica_wakes_total";
    out.begin(
        name,
        "counter",
        "The number of frozen replicas that a request has woken.",
    );
    out.sample(name, &[], wakes);
}
