//! A user records deployments with an event-triggered function.

use serde_json::json;

use super::target::{Target, python};

const AUDIT: &str = r#"
import json
import bramble

def handle(event, context):
    if event.body.startswith(b"function."):
        return str(bramble.kv.get(event.body.decode()))
    details = json.loads(event.body)
    bramble.kv.set(details["type"], f"{details['function']} by {details['actor']}")
"#;

pub(super) fn audit_deployments(target: &Target) {
    let mut audit = python("audit", "openfaas-fn", AUDIT);
    audit["annotations"] = json!({"bramble.events": "function.deployed, function.removed"});
    target.deploy(&audit);
    target.deploy(&python("trial", "openfaas-fn", "print('hello')"));
    target.remove("trial", "openfaas-fn");
    for kind in ["function.deployed", "function.removed"] {
        target.expect("audit", kind, "trial.openfaas-fn by admin");
    }
    target.remove("audit", "openfaas-fn");
}
