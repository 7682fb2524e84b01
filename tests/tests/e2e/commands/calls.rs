//! Commands for queued calls.

use tests::demo::Demo;

use super::operator::Operator;

#[test]
fn calls_command_manages_dead_letters() {
    let demo = Demo::builder().nodes(1).engine("process").start();
    let operator = Operator::new();
    operator.log_in(&demo);
    // Configure status 200 as a failure and allow only one attempt, so that the call becomes a dead letter.
    operator.succeeds(
        "deploy --image bramble/env:latest --name env --annotation com.openfaas.retry.codes=200 \
         --annotation com.openfaas.retry.attempts=1",
    );
    let queued = operator.run("invoke env --async --body later");
    assert!(
        queued.code == 0 && queued.err.contains("bramble calls list"),
        "{queued:?}"
    );
    let list = demo.wait("the call to become a dead letter", || {
        let list = operator.succeeds("calls list env --failed");
        list.contains("dead letter").then_some(list)
    });
    assert!(list.contains("it failed with status 200"), "{list}");
    let number = demo.client().get("/api/v1/calls").json()[0]["number"].clone();

    let shown = operator.succeeds(&format!("calls show {number}"));
    assert!(
        shown.starts_with("POST /function/env\n") && shown.ends_with("\nlater\n"),
        "{shown}"
    );
    operator.succeeds(&format!("calls retry {number}"));
    demo.wait("the second attempt", || {
        let status = demo.client().get("/system/function/env").json();
        (status["invocationCount"].as_f64() == Some(2.0)).then_some(())
    });
    operator.succeeds(&format!("calls delete {number}"));
    assert_eq!(operator.succeeds("calls list"), "");

    operator.succeeds("namespace update openfaas-fn --share queued-calls=20");
    let shares = operator.succeeds("namespace shares openfaas-fn");
    assert!(
        shares.lines().any(|line| line
            .split_whitespace()
            .eq(["openfaas-fn", "queued_calls", "0", "20"])),
        "{shares}"
    );
    for _ in 0..2 {
        assert_eq!(demo.client().post("/async-function/env", "").status, 202);
    }
    assert_eq!(operator.run("calls delete").code, 2);
    demo.wait("two dead letters", || {
        (demo.client().get("/api/v1/calls/count").json()["failed"] == 2).then_some(())
    });
    assert_eq!(
        operator.succeeds("calls retry --function env --failed"),
        "2 calls will be retried.\n"
    );
    for missing in ["calls retry 98", "calls delete 98 99"] {
        assert_eq!(operator.run(missing).code, 1, "{missing}");
    }
    assert_eq!(
        operator.succeeds("calls delete --function env"),
        "Deleted: 2 calls.\n"
    );
}
