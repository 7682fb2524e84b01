//! Exercises source code, the key-value store, queued calls and the activity list through every Pi of a mixed-version
//! bramble.

use serde_json::{Value, json};
use tests::{
    demo::wait_for,
    table::{Pi, Table},
};

use super::{get, wait_until_served_everywhere};

const COUNTER: &str = "/api/v1/functions/openfaas-fn/counter";

/// Returns a handler that responds with `label`, and increments the key that the request path names.
fn handler(label: &str) -> Value {
    let code = format!(
        "from bramble import kv

def handle(event, context):
    key = event.path.strip('/')
    if key:
        kv.add(key)
    return '{label}'
"
    );
    json!({"handler.py": code})
}

/// Checks features through a set of test functions, and remembers the changes made so far.
pub(super) struct Features {
    labels: Vec<String>,
}

impl Features {
    /// Deploys `counter` from source code, and `failing`, whose queued calls all become dead letters.
    pub(super) fn deploy(table: &Table) -> Self {
        let counter = json!({
            "service": "counter",
            "source": {"runtime": "python", "files": handler("new")},
            "labels": {"com.openfaas.scale.min": table.pis.len().to_string()},
        });
        let failing = json!({
            "service": "failing",
            "image": "bramble/env:latest",
            "requests": {"memory": "16Mi"},
            "annotations": {"com.openfaas.retry.codes": "200", "com.openfaas.retry.attempts": "1"},
        });
        for function in [counter, failing] {
            let deployed = table.pis[0].admin().post_json("/system/functions", &function);
            assert_eq!(deployed.status, 202, "{}", deployed.text());
        }
        wait_until_served_everywhere(table, "counter");
        Self { labels: Vec::new() }
    }

    /// Makes changes through each Pi, and checks that every Pi shows the changes from this round and all earlier
    /// rounds.
    pub(super) fn exercise(&mut self, table: &Table, round: &str) {
        for (index, pi) in table.pis.iter().enumerate() {
            let label = format!("{round}-{index}");
            change_source(table, pi, &label);
            call_and_queue(pi, &label);
            self.labels.push(label);
        }
        for pi in &table.pis {
            self.labels.iter().for_each(|label| assert_results(pi, label));
            assert_activity(pi);
        }
    }
}

fn change_source(table: &Table, through: &Pi, label: &str) {
    let path = format!("{COUNTER}/source");
    let change = json!({"files": handler(label)}).to_string();
    let saved = through.admin().send("PUT", &path, change);
    assert_eq!(saved.status, 200, "{}", saved.text());
    for pi in &table.pis {
        assert_eq!(get(pi, &path)["files"], handler(label));
        wait_for("the new source code to run", || {
            let response = pi.client().try_send("GET", "/function/counter", "")?;
            (response.text() == label).then_some(())
        });
    }
}

fn call_and_queue(pi: &Pi, label: &str) {
    let called = pi.client().post(&format!("/function/counter/called-{label}"), "");
    assert_eq!(called.status, 200, "{}", called.text());
    let client = pi.client().with("x-call-id", label);
    for path in [format!("counter/queued-{label}"), "failing".to_owned()] {
        let queued = client.post(&format!("/async-function/{path}"), "");
        assert_eq!(queued.status, 202, "{}", queued.text());
    }
}

fn assert_results(pi: &Pi, label: &str) {
    assert_eq!(get(pi, &format!("{COUNTER}/kv/called-{label}"))["text"], "1");
    // A queued call may run more than once, so check only that its counter key exists, not the count.
    get(pi, &format!("{COUNTER}/kv/queued-{label}"));
    let dead_letter = wait_for("the dead letter", || {
        let calls = get(pi, "/api/v1/calls?function=failing&state=failed");
        calls.as_array()?.iter().find(|call| call["id"] == label).cloned()
    });
    assert!(
        dead_letter["reason"].as_str().unwrap().contains("200"),
        "{dead_letter}"
    );
}

fn assert_activity(pi: &Pi) {
    let activity = get(pi, "/api/v1/activity?limit=400");
    let events = activity.as_array().unwrap();
    let is_source_change =
        |event: &Value| event["function"] == "counter.openfaas-fn" && event["actor"] == "admin";
    assert!(events.iter().any(is_source_change), "{activity}");
    let has_text = |event: &Value| event["text"].as_str().is_some_and(|text| !text.is_empty());
    assert!(events.iter().all(has_text), "{activity}");
}
