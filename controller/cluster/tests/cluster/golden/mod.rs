//! Compares the state and every kind of command with golden files, to check that stored data stays readable.
//!
//! A golden file may change only if its format version changes too, or if it gains a field that has a default.
//! `UPDATE_GOLDEN=1 cargo test -p cluster` writes a missing file.

mod app_rights;
mod app_updates;
mod apps;
mod backups;
mod classes;
mod commands;
mod compression;
mod data_files;
mod drafts;
mod earlier_files;
mod events;
mod exclusions;
mod fallback;
mod found_copies;
mod images;
mod mqtt_grants;
mod packages;
mod people;
mod problems;
mod progress;
mod protection;
mod replacements;
mod settings;
mod shares;
mod states;
mod tasks;
mod triggers;
mod updates;
mod versions;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use api::{
    FunctionName, FunctionSpec, NodeFacts, NodeId, Timestamp,
    encoding::versioned::Versioned,
    functions::{
        images::{ImageFacts, ImageSource, ImageVariant},
        openfaas::FunctionDeployment,
        source::{Runtime, Source},
    },
};
use cluster::sealed::Sealed;
use fixtures::golden;

fn matches_golden<T: Versioned + PartialEq + std::fmt::Debug>(name: &str, value: &T) {
    assert_eq!(&golden(env!("CARGO_MANIFEST_DIR"), name, value), value);
}

/// Checks that the stored `name`, whose items have other names than a backup gives them now, has the effect of `restore`.
#[expect(clippy::disallowed_methods, reason = "the test reads a golden file")]
fn restores_like_golden(name: &str, restore: cluster::Command) {
    let path = format!("{}/tests/golden/{name}.json", env!("CARGO_MANIFEST_DIR"));
    let stored = api::encoding::versioned::decode(&std::fs::read(path).unwrap()).unwrap();
    let [stored, written] = [stored, restore].map(|command| {
        let mut state = cluster::State::default();
        state.apply(command).into_result().unwrap();
        state
    });
    assert_eq!(stored, written, "{name}");
}

fn id() -> NodeId {
    NodeId::from_number(1)
}

fn name() -> FunctionName {
    FunctionName::new("env", "").unwrap()
}

fn facts() -> Box<NodeFacts> {
    Box::new(fixtures::golden_facts())
}

fn spec(env: &str) -> Arc<FunctionSpec> {
    let text = format!(
        r#"{{"service":"env","image":"bramble/env:latest","envVars":{{"A":"{env}"}},
            "labels":{{"com.openfaas.scale.min":"2"}},"limits":{{"memory":"64Mi","cpu":"100m"}}}}"#
    );
    let deployment: FunctionDeployment = serde_json::from_str(&text).unwrap();
    Arc::new(FunctionSpec::check(&deployment, "").unwrap())
}

fn found_image() -> Arc<ImageFacts> {
    let variant = ImageVariant {
        ids: BTreeSet::from(["sha256:0a".to_owned()]),
        content: Some("sha256:0b".to_owned()),
        size_bytes: 20_000_000,
        page_bytes: Some(65_536),
    };
    Arc::new(ImageFacts {
        digest: "sha256:0c".to_owned(),
        source: ImageSource::Engine("pi-3b-plus-7f2a".to_owned()),
        variants: BTreeMap::from([("linux/arm64".parse().unwrap(), variant)]),
        resolved_at: Timestamp::from_millis(1_795_228_830_000),
        problem: None,
    })
}

fn sealed(suffix: &str) -> Sealed {
    Sealed(format!("c2VhbGVk{suffix}"))
}

fn source(word: &str) -> Arc<Source> {
    let text = format!("def handle(event, context):\n    return '{word}'\n");
    Arc::new(Source {
        runtime: Runtime::Python,
        files: BTreeMap::from([("handler.py".to_owned(), text)]),
    })
}
