//! Data files whose copies a card has damaged.

use std::{fs, time::Duration};

use api::functions::source::DataFile;
use serde_json::json;
use tests::in_process::Nodes;

use crate::{running, wait_for_voters};

const PICTURE: &[u8] = b"\0a picture of a cat";

/// Deploys a function with these data files.
fn store(nodes: &mut Nodes, files: &[(&str, &[u8])]) {
    let source = json!({"runtime": "python", "files": {"handler.py": "print(1)"}});
    nodes.change(
        0,
        "POST",
        "/system/functions",
        &json!({"service": "zoo", "source": source}),
    );
    for (name, contents) in files {
        let path = format!("/api/v1/functions/openfaas-fn/zoo/files/{name}");
        let sent = nodes.send_bytes(&nodes.admin(0), "PUT", &path, contents.to_vec());
        assert_eq!(nodes.wait_for_response(sent).unwrap().status, 200);
    }
}

fn copy_on(nodes: &Nodes, node: usize) -> std::path::PathBuf {
    nodes
        .folder(node)
        .join("wheels")
        .join(DataFile::of(PICTURE).sha256)
}

#[test]
fn damaged_copy_is_replaced_although_nobody_reads_it() {
    let mut nodes = running(3);
    wait_for_voters(&mut nodes, 3);
    store(&mut nodes, &[("cat.png", PICTURE)]);
    let copy = copy_on(&nodes, 2);
    nodes.wait("a copy on the third Pi", |_| copy.exists().then_some(()));
    nodes.damage_files(2, "wheels");
    assert_ne!(fs::read(&copy).unwrap(), PICTURE);

    nodes.advance(Duration::from_secs(90));
    nodes.wait("the repair", |_| (fs::read(&copy).ok()? == PICTURE).then_some(()));
}
