//! Writes per-function queue metrics, using the names of the OpenFaaS queue worker.

use std::collections::BTreeMap;

use api::{FunctionName, text::metrics::Metrics};
use cluster::State;

use crate::queue::Queue;

/// The default OpenFaaS queue name. There is only one queue.
const QUEUE: (&str, &str) = ("queue_name", "faas-request");

/// Writes the call counts.
pub(super) fn write(queue: &Queue, out: &mut Metrics, state: &State) {
    let mut pending: BTreeMap<&FunctionName, u64> = BTreeMap::new();
    for (_, call, _) in state.queue().calls().filter(|(_, call, _)| call.failed.is_none()) {
        *pending.entry(&call.function).or_default() += 1;
    }
    let dispatcher = queue.dispatcher();
    let mut per_function = |name: &str, kind: &str, help: &str, value: &dyn Fn(&FunctionName) -> u64| {
        out.begin(name, kind, help);
        for function in state.functions().keys() {
            let labels = [QUEUE, ("function_name", &function.to_string())];
            out.sample(name, &labels, value(function));
        }
    };
    per_function(
        "queue_worker_pending_messages",
        "gauge",
        "The number of queued calls that have not finished.",
        &|function| pending.get(function).copied().unwrap_or_default(),
    );
    per_function(
        "queue_worker_function_invocation_inflight",
        "gauge",
        "The number of queued calls that are running.",
        &|function| dispatcher.stats(function).running as u64,
    );
    per_function(
        "queue_worker_messages_submitted_total",
        "counter",
        "The number of calls that were queued.",
        &|function| dispatcher.stats(function).accepted,
    );
    per_function(
        "queue_worker_messages_processed_total",
        "counter",
        "The number of queued calls that have finished, including dead letters.",
        &|function| dispatcher.stats(function).settled,
    );
}
