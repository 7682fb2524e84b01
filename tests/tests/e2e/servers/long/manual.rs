//! Follows docs/functions/web-servers.md.

use std::fs;

use crate::servers::{Lab, images};

#[test]
fn sinatra_service_of_the_manual_runs() {
    let Some(lab) = Lab::start(1) else { return };
    let page = fs::read_to_string(images::repository().join("docs/functions/web-servers.md")).unwrap();
    let block = |language: &str| {
        let (_, rest) = page.split_once(&format!("```{language}\n")).unwrap();
        rest.split_once("```").unwrap().0
    };
    // This base already has the packages, so the build needs no network.
    let dockerfile = block("dockerfile").replace("debian:trixie-slim", &images::system());
    let folder = lab.demo.data.join("greeter");
    fs::create_dir(&folder).unwrap();
    fs::write(
        folder.join("Dockerfile"),
        dockerfile.replace("apt-get update && ", ""),
    )
    .unwrap();
    fs::write(folder.join("app.rb"), block("ruby")).unwrap();

    assert!(block("sh").contains("bramble up\n"));
    let (succeeded, output) = lab.command_in(&folder, &["up"]);
    assert!(succeeded, "{output}");
    let (_, call) = block("sh").split_once("curl http://bramble.local").unwrap();
    let response = lab.client().get(call.trim());
    assert_eq!(response.text(), block("text"));
}
