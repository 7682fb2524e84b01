//! Deployments of images that were built a moment ago.

use std::time::Duration;

use api::functions::images::HeldImage;
use serde_json::json;
use tests::in_process::Nodes;

use crate::{find_node, running};

/// An image name that points to a closed local port, so that no test contacts an external registry.
const NAME: &str = "127.0.0.1:1/hello:latest";

/// Returns the images that the container engine holds after build number `number`.
fn built(number: u32) -> Vec<HeldImage> {
    vec![HeldImage {
        id: format!("sha256:{number}"),
        content: format!("sha256:content-{number}"),
        platform: "linux/arm64".parse().unwrap(),
        size_bytes: 1000,
        created: i64::from(number),
        names: [NAME.to_owned()].into(),
        digests: [].into(),
        brought: None,
        page_bytes: None,
        health_check: None,
    }]
}

fn wait_for_build(nodes: &mut Nodes, build: u32) {
    nodes.wait("the function to use the new image", |nodes| {
        let images = nodes.list(0, "/api/v1/images");
        let image = images.into_iter().find(|image| image["name"] == NAME)?;
        let is_new = image["digest"] == format!("sha256:{build}");
        (is_new && image["used_by"] == json!(["hello"])).then_some(())
    });
}

#[test]
fn deploying_right_after_a_build_uses_the_new_image() {
    let mut nodes = running(2);
    let function = json!({"service": "hello", "image": NAME});
    let up = nodes.up(0);
    let [leader, builder] = [true, false].map(|leads| nodes.number(&find_node(&up, "leader", leads)));
    for (build, method) in [(1, "POST"), (2, "PUT"), (3, "PUT")] {
        nodes.set_images(builder, built(build));
        nodes.change(leader, method, "/system/functions", &function);
        wait_for_build(&mut nodes, build);
    }

    // The node is too busy to list its images at once.
    nodes.set_images(builder, built(4));
    nodes.freeze(builder, true);
    let sent = nodes.send(&nodes.admin(leader), "PUT", "/system/functions", &function);
    nodes.advance(Duration::from_secs(3));
    nodes.freeze(builder, false);
    assert_eq!(nodes.wait_for_response(sent).unwrap().status, 202);
    wait_for_build(&mut nodes, 4);
}
