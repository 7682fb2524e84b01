//! Whole brambles inside the test process, on a simulated clock. These tests need nothing but cargo. Power cuts of real
//! processes, Docker and real networks are tested in `e2e`.

#![expect(
    clippy::print_stdout,
    clippy::unwrap_used,
    reason = "a test prints times, and fails by panicking"
)]

mod admission;
mod advice;
mod alerts;
mod backup;
mod building;
mod card_settings;
mod cards;
mod clocks;
mod data_files;
mod deploying;
mod doctor;
mod drafts;
mod elections;
mod events;
mod founding;
mod history;
mod https;
mod jobs;
mod kv;
mod leading;
mod lessons;
mod meeting;
mod metrics;
mod new_version;
mod outside;
mod overload;
mod plugs;
mod power;
mod privacy;
mod problems;
mod protection;
mod queue;
mod recovering;
mod replacing;
mod returning;
mod scaling;
mod settings;
mod shares;
mod sleeping;
mod standstill;
mod system_updates;
mod tasks;
mod triggers;
mod updates;
mod usage;
mod users;
mod waiting;
mod writing;

use serde_json::{Value, json};

/// Returns the spec of the `env` function with at least `replicas` replicas.
fn env(replicas: usize) -> Value {
    json!({
        "service": "env",
        "image": "bramble/env:latest",
        "labels": {"com.openfaas.scale.min": replicas.to_string()},
    })
}

fn name(node: &Value) -> String {
    node["name"].as_str().unwrap().to_owned()
}

/// Returns the first node whose `field` equals `value`.
fn find_node(nodes: &[Value], field: &str, value: bool) -> Value {
    nodes.iter().find(|node| node[field] == value).cloned().unwrap()
}
