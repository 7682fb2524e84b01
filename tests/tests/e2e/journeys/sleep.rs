//! A user edits and debugs functions that go to sleep.

use serde_json::json;

use super::target::{Target, python};
use crate::commands::operator::Operator;

/// A function that uses the kit, and needs more memory than the default limit allows.
const FORECAST: &str = r#"
import requests

def handle(req):
    size = len(b"x" * (140 << 20)) >> 20
    return f"rain in {requests.utils.quote(req)}, {size} MiB"
"#;

pub(super) fn deploy_the_forecast(target: &Target) {
    let mut function = python("forecast", "openfaas-fn", FORECAST);
    function["labels"] = json!({"com.openfaas.scale.zero": "true", "com.openfaas.scale.min": "0"});
    function["requests"] = json!({"memory": "32Mi"});
    function["limits"] = json!({"memory": "200Mi"});
    target.deploy(&function);
    target.expect("forecast", "St Ives", "rain in St%20Ives, 140 MiB");
}

pub(super) fn wake_and_edit_the_forecast(target: &Target) {
    target.expect("forecast", "St Ives", "rain in St%20Ives, 140 MiB");
    let source = json!({"files": {"handler.py": FORECAST.replace("rain", "sun")}});
    target.send("PUT", "/api/v1/functions/openfaas-fn/forecast/source", &source);
    target.expect("forecast", "St Ives", "sun in St%20Ives, 140 MiB");
    target.remove("forecast", "openfaas-fn");
}

pub(super) fn read_the_log_of_a_sleeping_function(target: &Target) {
    let operator = Operator::new();
    operator.log_in_at(&target.url(), &target.password);
    let wait_for_reason = |expected: &str| {
        target.wait(expected, || {
            let result = operator.run(&format!("why dozy -g {}", target.url()));
            result.out.contains(expected).then_some(()).ok_or(result)
        });
    };
    let mut function = python(
        "dozy",
        "openfaas-fn",
        "def handle(req):\n    return str(10 // int(req))\n",
    );
    function["labels"] = json!({"com.openfaas.scale.zero": "true"});
    target.deploy(&function);
    target.expect("dozy", "2", "5");
    assert_eq!(target.visitor().post("/function/dozy", "0").status, 500);
    wait_for_reason("is loaded");

    target.send(
        "POST",
        "/system/scale-function/dozy",
        &json!({"serviceName": "dozy", "replicas": 0}),
    );
    wait_for_reason("scaled to zero");
    target.wait("the error to be in the log", || {
        target
            .admin()
            .get("/system/logs?name=dozy")
            .text()
            .contains("ZeroDivisionError")
    });
    target.remove("dozy", "openfaas-fn");
}
