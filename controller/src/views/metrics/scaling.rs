//! Writes metrics about the scaling of functions.

use api::text::metrics::Metrics;
use cluster::{
    State,
    placement::autoscale::{Measure, Policy},
};

use crate::leader::Bramble;

/// Writes metrics for the functions' scaling limits and the leader's scaling decisions.
pub(super) fn write(bramble: &Bramble, out: &mut Metrics, state: &State) {
    let name = "gateway_service_min";
    out.begin(
        name,
        "gauge",
        "The minimum number of replicas while the function is awake.",
    );
    for (function, stored) in state.functions() {
        let min = stored.spec.scale_min().unwrap_or(1);
        out.sample(name, &[("function_name", &function.to_string())], min);
    }
    let name = "gateway_service_target_load";
    let help = "The target load per replica: requests in flight (capacity), per second (rps), milli-CPU (cpu), or queued calls (queue).";
    out.begin(name, "gauge", help);
    for (function, stored) in state.functions() {
        let (function, policy) = (function.to_string(), Policy::of(&stored.spec));
        for target in policy.iter().flat_map(|policy| &policy.targets) {
            let kind = match target.measure {
                Measure::InFlight => "capacity",
                Measure::PerSecond => "rps",
                Measure::Cpu => "cpu",
                Measure::Queued => "queue",
            };
            let labels = [("function_name", function.as_str()), ("scaling_type", kind)];
            out.sample(name, &labels, target.per_replica);
        }
    }
    let name = "bramble_scaling_decisions_total";
    let help = "The number of times that the autoscaler changed the number of replicas.";
    out.begin(name, "counter", help);
    for ((function, decision), times) in &bramble.memory().decisions {
        let function = function.to_string();
        let labels = [("function_name", function.as_str()), ("decision", *decision)];
        out.sample(name, &labels, times);
    }
}
