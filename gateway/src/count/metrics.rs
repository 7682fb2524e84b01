//! Exports this gateway's invocation counts as metrics with OpenFaaS's names (docs/operating/metrics.md).

use std::sync::atomic::Ordering::Relaxed;

use api::text::metrics::Metrics;

use crate::gateway::Gateway;

impl Gateway {
    /// Adds the metrics for invocations by this node's clients.
    pub fn write_metrics(&self, out: &mut Metrics) {
        let builder = self.table_builder();
        let functions: Vec<_> = builder
            .counts()
            .map(|(function, created, counts)| {
                let by_status: Vec<_> = counts.durations().into_iter().collect();
                (function.to_string(), counts.report(function, created), by_status)
            })
            .collect();
        drop(builder);

        let name = "gateway_function_invocation_started";
        out.begin(
            name,
            "counter",
            "The total number of function HTTP requests started.",
        );
        for (function, counters, _) in &functions {
            out.sample(name, &[("function_name", function)], counters.started);
        }
        let name = "gateway_function_invocation_inflight";
        out.begin(name, "gauge", "The number of function HTTP requests under way.");
        for (function, counters, _) in &functions {
            let in_flight = u64::from(counters.in_flight) + u64::from(counters.waiting);
            out.sample(name, &[("function_name", function)], in_flight);
        }
        let name = "gateway_function_invocation_total";
        out.begin(name, "counter", "Function metrics");
        for (function, _, by_status) in &functions {
            for (code, durations) in by_status {
                let labels = [("function_name", function.as_str()), ("code", &code.to_string())];
                out.sample(name, &labels, durations.count);
            }
        }
        let name = "gateway_functions_seconds";
        out.begin(name, "histogram", "Function time taken");
        for (function, _, by_status) in &functions {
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
        out.sample(name, &[], self.0.wakes.load(Relaxed));
    }
}
