//! Golden file test for the graph samples that controllers copy from the leader.

use api::{
    NodeId,
    history::HistoryCopy,
    v1::{FunctionSample, NodeSample},
};

use crate::golden::matches_golden;

#[test]
fn graph_history_message_matches_its_golden_file() {
    let function = FunctionSample {
        rate: 2.5,
        error_rate: 0.5,
        median_ms: Some(7),
        p95_ms: Some(9),
        ready: 1,
        wanted: 2,
    };
    let node = NodeSample {
        load: 0.5,
        memory_percent: 75,
        temperature_c: Some(48.5),
        replicas: 1,
    };
    let copy = HistoryCopy {
        after: 4,
        until: 7,
        overall: vec![(3, Some(function))],
        functions: [("env".parse().unwrap(), vec![(3, Some(function))])].into(),
        nodes: [(NodeId::from_number(1), vec![(1, Some(node)), (2, None)])].into(),
    };
    matches_golden("history-copy", &copy);
}
