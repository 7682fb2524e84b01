//! Tests the conversion of models that earlier releases stored.

use api::apps::Port;

use super::{
    access::{read_model, services},
    *,
};
use crate::apply_limits;

#[test]
fn model_from_an_earlier_release_loses_the_access_that_its_file_rules_out() {
    let ports = "ports: ['8001:81', '10.0.0.1:8002:82', '10.0.0.2:8002:82', '127.0.0.1:8003:83']";
    let settings = [
        ports,
        "networks: [default, b]",
        "networks: [b], ports: ['5432:5432']",
    ];
    let file = services(&settings, "b: {internal: true}");
    let open = [
        "ports: ['8001:81', '8002:82', '8003:83']",
        "",
        "ports: ['5432:5432']",
    ];
    // This release refuses the last line.
    let (mut stored, sent) = (
        read_model(&services(&open, "")),
        project(&format!("{file}\nmodels: {{}}"), &[]),
    );
    let closed = apply_limits("shop", &sent, &mut stored);
    assert!(stored == read_model(&file));
    assert_eq!(closed.len(), 5);
    for (sentence, part) in
        closed
            .iter()
            .zip(["c:5432/tcp", "a:83/tcp", "a:82/tcp", ": c.", "share a network"])
    {
        assert!(sentence.contains(part), "{sentence}");
    }
    assert!(apply_limits("shop", &sent, &mut stored).is_empty() && stored == read_model(&file));
}

#[test]
fn applying_limits_opens_nothing() {
    let sent = project(&web("ports: ['172.17.0.1:8000:80', '8001:81']"), &[]);
    let mut stored = read_model(&web("ports: ['8001:81']"));
    assert!(apply_limits("shop", &sent, &mut stored).is_empty());
    assert!(matches!(
        stored.services["web"].ports[..],
        [Port { target: 81, .. }]
    ));
}
