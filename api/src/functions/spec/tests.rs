//! Tests parsing and validating deployments.

use super::*;

fn deployment(extra: &str) -> FunctionDeployment {
    let text = format!(r#"{{"service":"env","image":"bramble/env:latest"{extra}}}"#);
    serde_json::from_str(&text).unwrap()
}

pub(super) fn check(extra: &str) -> Result<FunctionSpec, SpecError> {
    FunctionSpec::check(&deployment(extra), "")
}

#[test]
fn deployment_needs_only_a_name_and_an_image() {
    let spec = check("").unwrap();
    assert_eq!(spec.name.to_string(), "env.openfaas-fn");
    assert_eq!(spec.memory_request(), DEFAULT_MEMORY_REQUEST);
    assert_eq!(spec.cpu_request(), DEFAULT_CPU_REQUEST);
}

#[test]
fn resource_requests_default_to_the_resource_limits() {
    let spec = check(r#","limits":{"memory":"128Mi","cpu":"100m"}"#).unwrap();
    assert_eq!(spec.memory_request(), Memory::from_mib(128));
    assert_eq!(spec.cpu_request(), Cpu::from_millis(100));
    let spec = check(r#","limits":{"memory":"128Mi"},"requests":{"memory":"40Mi"}"#).unwrap();
    assert_eq!(spec.memory_request(), Memory::from_mib(40));
}

#[test]
fn effective_memory_limit_is_at_least_the_docker_minimum() {
    for (typed, is_raised) in [("1Mi", true), ("5Mi", true), ("6M", true), ("6Mi", false)] {
        let spec = check(&format!(r#","limits":{{"memory":"{typed}"}}"#)).unwrap();
        assert_eq!(spec.memory_limit(), Some(Memory::from_mib(6)));
        assert_eq!(spec.too_small_memory_limit().is_some(), is_raised);
        assert_eq!(spec.limits.unwrap().memory.unwrap().text(), typed);
    }
}

#[test]
fn resource_limit_of_zero_is_treated_as_unset() {
    let zero = r#","limits":{"memory":"0","cpu":"0"}"#;
    assert_eq!(check(zero), check(""));
    let request = r#","requests":{"memory":"0"}"#;
    assert_eq!(check(request).unwrap().memory_request(), Memory::ZERO);
}

#[test]
fn source_function_has_an_overridable_default_memory_limit() {
    let amounts_of = |text: &str| {
        let text = format!(r#"{{"service":"hello",{text}}}"#);
        let spec = FunctionSpec::check(&serde_json::from_str(&text).unwrap(), "").unwrap();
        let mib = |memory: Memory| memory.bytes() >> 20;
        (mib(spec.memory_limit().unwrap()), mib(spec.memory_request()))
    };
    let amounts = |runtime: &str, handler: &str, extra: &str| {
        let source = format!(r#"{{"runtime":"{runtime}","files":{{"{handler}":""}}}}"#);
        amounts_of(&format!(r#""source":{source}{extra}"#))
    };
    let python = |extra: &str| amounts("python", "handler.py", extra);
    assert_eq!(python(""), (128, 24));
    assert_eq!(amounts("shell", "handler.sh", ""), (128, 16));
    assert_eq!(python(r#","limits":{"memory":"0"}"#), (128, 24));
    assert_eq!(python(r#","limits":{"memory":"64Mi"}"#), (64, 24));
    assert_eq!(python(r#","limits":{"memory":"20Mi","cpu":"1"}"#), (20, 20));
    assert_eq!(python(r#","requests":{"memory":"200Mi"}"#), (200, 200));
    assert_eq!(
        amounts_of(r#""image":"bramble/python""#),
        (128, 24),
        "an update without the code"
    );
}

#[test]
fn validation_errors_name_the_invalid_field() {
    let cases = [
        (r#","limits":{"memory":"lots"}"#, "limits.memory"),
        (r#","requests":{"cpu":"-1"}"#, "requests.cpu"),
        (
            r#","limits":{"memory":"8Mi"},"requests":{"memory":"9Mi"}"#,
            "requests.memory is larger",
        ),
        (
            r#","limits":{"memory":"128"}"#,
            "`128` is 128 bytes, but the minimum is 1 MiB: use a value such as 128Mi",
        ),
        (r#","limits":{"memory":"1023Ki"}"#, "128Mi"),
        (r#","limits":{"memory":"128m"}"#, "limits.memory: `128m` is"),
        (
            r#","requests":{"memory":"128"}"#,
            "requests.memory: `128` is 128 bytes, but the minimum is 1 MiB: use a value such as 128Mi",
        ),
        (r#","constraints":["pigs=fly"]"#, "pigs=fly"),
        (r#","envVars":{"A=B":"1"}"#, "A=B"),
        (
            r#","envProcess":"cat\u0000""#,
            "the value of `fprocess` contains a null byte",
        ),
        (
            r#","envVars":{"exec_timeout":"soon"}"#,
            "exec_timeout is `soon`, which is not a valid duration: use a value such as 30s",
        ),
        (r#","envVars":{"max_inflight":"ten"}"#, "max_inflight is `ten`"),
        (
            r#","labels":{"com.openfaas.scale.min":"many"}"#,
            "com.openfaas.scale.min",
        ),
        (r#","limits":{"nvidia.com/gpu":"1"}"#, "GPU"),
        (
            r#","annotations":{"bramble.devices":"gpio,lamp"}"#,
            "bramble.devices: unknown device `lamp`; known devices are gpio, i2c, spi, camera, serial",
        ),
        (
            r#","annotations":{"bramble.egress":"home"}"#,
            "bramble.egress: invalid destination `home`",
        ),
    ];
    for (extra, expected) in cases {
        let error = check(extra).unwrap_err().to_string();
        assert!(error.contains(expected), "{extra}: {error}");
    }
}

#[test]
fn devices_are_requested_only_by_annotation() {
    assert!(check("").unwrap().devices().is_empty());
    let spec = check(r#","annotations":{"bramble.devices":"i2c, gpio"}"#).unwrap();
    assert_eq!(spec.devices().to_string(), "gpio, i2c");
}

#[test]
fn watchdog_durations_are_normalised_to_go_syntax() {
    let spec =
        check(r#","envVars":{"exec_timeout":"1 s","read_timeout":"1m30s","write_timeout":"","wait":"1 s"}"#);
    let env = spec.unwrap().env;
    let values: Vec<_> = env
        .iter()
        .map(|(name, value)| format!("{name}={value}"))
        .collect();
    assert_eq!(
        values,
        [
            "exec_timeout=1s",
            "read_timeout=1m30s",
            "wait=1 s",
            "write_timeout="
        ]
    );
}

#[test]
fn function_without_sleep_labels_uses_the_cluster_idle_limit() {
    let minutes = |minutes: u64| Some(Duration::from_secs(60 * minutes));
    let limits = |labels: &str| {
        let spec = check(&format!(r#","labels":{{{labels}}}"#)).unwrap();
        (spec.idle_limit(None), spec.idle_limit(minutes(30)))
    };
    assert_eq!(limits(""), (None, minutes(30)));
    assert_eq!(limits(r#""com.openfaas.scale.zero":"false""#), (None, None));
    assert_eq!(
        limits(r#""com.openfaas.scale.zero":"true""#),
        (minutes(15), minutes(15))
    );
    let own = r#""com.openfaas.scale.zero-duration":"5m""#;
    assert_eq!(limits(own), (None, minutes(5)));
}

#[test]
fn max_inflight_comes_from_the_label_or_watchdog_variable() {
    let limit = |value: &str, label: &str| {
        let spec = check(&format!(
            r#","envVars":{{"max_inflight":"{value}"}},"labels":{{{label}}}"#
        ));
        spec.unwrap().max_inflight()
    };
    assert_eq!(
        (limit("4", ""), limit(" 4 ", ""), limit("0", "")),
        (Some(4), Some(4), None)
    );
    assert_eq!(limit("4", r#""bramble.max-inflight":"2""#), Some(2));
}

#[test]
fn function_is_public_only_if_labelled() {
    for (labels, is_public) in [
        ("", false),
        (r#""bramble.public":"false""#, false),
        (r#""bramble.public":"true""#, true),
    ] {
        let spec = check(&format!(r#","labels":{{{labels}}}"#)).unwrap();
        assert_eq!(spec.is_public(), is_public, "{labels}");
    }
    assert!(check(r#","labels":{"bramble.public":"yes"}"#).is_err());
}
