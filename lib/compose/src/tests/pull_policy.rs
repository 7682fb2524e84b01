//! Tests the `pull_policy` key.

use api::apps::PullPolicy;

use super::*;

#[test]
fn pull_policy_is_applied_if_supported_and_reported_otherwise() {
    let with = |value: &str| project(&web(&format!("pull_policy: {value}")), &[]);
    for (value, policy) in [
        ("always", PullPolicy::Always),
        ("if_not_present", PullPolicy::Missing),
        ("never", PullPolicy::Never),
    ] {
        assert_eq!(model(&with(value)).services["web"].pull_policy, policy);
        assert_eq!(verdicts(&with(value)), []);
    }
    assert_eq!(verdicts(&with("every_12h")), [(4, Verdict::Ignored)]);
    assert_eq!(verdicts(&with("sometimes")), [(4, Verdict::Refused)]);
}
