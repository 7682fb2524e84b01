//! A user finds out why a function failed, after it has gone to sleep.

use serde_json::json;

use super::target::{Target, python};
use crate::commands::operator::Operator;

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
