//! Scales on alerts from Prometheus Alertmanager, for compatibility with OpenFaaS Community Edition.

use super::policy::autoscale_max;
use crate::functions::Function;

/// The default number of replicas that each alert adds, as a percentage of the function's maximum.
const DEFAULT_FACTOR: u32 = 10;

/// Returns the number of replicas of `function` after an alert fires or is resolved.
pub fn after_alert(function: &Function, fires: bool) -> u32 {
    let spec = &function.spec;
    let min = spec.scale_min().unwrap_or(1).max(1);
    let max = autoscale_max(spec).unwrap_or(function.wanted);
    let factor = spec.labels.get("com.openfaas.scale.factor");
    let factor = factor
        .and_then(|text| text.trim().parse().ok())
        .unwrap_or(DEFAULT_FACTOR);
    let step = max.saturating_mul(factor.min(100)).div_ceil(100);
    if fires && step > 0 {
        function.wanted.saturating_add(step).min(max)
    } else {
        // A sleeping function stays asleep.
        function.wanted.min(min)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{bramble, name};

    #[test]
    fn firing_alerts_add_replicas_and_resolved_alerts_remove_them() {
        let after = |labels: &str, wanted: u32, fires: bool| {
            let world = bramble().deployed(&format!(r#"env,"labels":{{{labels}}}"#));
            let env = world.state.function(&name("env")).unwrap();
            let env = Function {
                wanted,
                ..env.clone()
            };
            after_alert(&env, fires)
        };
        let five = r#""com.openfaas.scale.max":"5""#;
        let quarter = r#""com.openfaas.scale.max":"5","com.openfaas.scale.factor":"25""#;
        let off = r#""com.openfaas.scale.min":"2","com.openfaas.scale.factor":"0""#;
        for (labels, wanted, fires, expected) in [
            ("", 1, true, 3),
            (five, 1, true, 2),
            (quarter, 1, true, 3),
            (quarter, 4, true, 5),
            (five, 4, false, 1),
            (off, 4, true, 2),
            ("", 0, false, 0),
        ] {
            assert_eq!(
                after(labels, wanted, fires),
                expected,
                "{labels} {wanted} {fires}"
            );
        }
    }
}
