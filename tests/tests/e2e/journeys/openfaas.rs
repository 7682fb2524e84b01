//! An OpenFaaS user deploys, scales, queues and restricts functions through the API, as `faas-cli` does.

use serde_json::json;

use super::{network::assert_access, target::Target};
use crate::engines::contract::table::assert_conformance;

pub(super) fn journey(target: &Target) {
    // The default namespace still has its initial settings.
    let rounds = [
        (Some("none"), "blocked"),
        (None, "blocked"),
        (Some("default"), "connected"),
        (Some("internet"), "blocked"),
    ];
    assert_access(target, "openfaas-fn", &rounds);
    target.wait("the leader to record that the rules apply", || {
        let events = target.get("/api/v1/activity?limit=400").to_string();
        events.contains("namespaces.egress-enforced")
    });

    let namespace = json!({"name": "certifier", "labels": {"openfaas": "1"}});
    target.send("POST", "/system/namespace/", &namespace);
    assert_conformance("certifier", &target.visitor(), &target.password, target.limit);
    assert_access(target, "certifier", &[(None, "blocked")]);

    // The result of a queued call goes to another function.
    let visitor = target.visitor();
    let caller = visitor.with("x-callback-url", "http://gateway:8080/function/diary");
    assert_eq!(
        caller.post("/async-function/stronghash.certifier", "").status,
        202
    );
    target.expect("diary", "read", "moisture cf83e1357eefb8bd");
    target.send("DELETE", "/system/namespace/certifier", &namespace);
}
