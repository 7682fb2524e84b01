//! Build requests. The `images` tests cover the builder itself, using Docker.

use std::{io::Write as _, net::TcpStream, time::Duration};

use serde_json::json;
use tests::{in_process::Nodes, table::KEY};

#[test]
fn a_slow_upload_does_not_block_other_builds() {
    let mut nodes = Nodes::new(1, KEY);
    nodes.power_on_all();
    nodes.first_visit(0);
    let secret = json!({"name": "payload-secret", "value": "a long and random text"});
    nodes.change(0, "POST", "/system/secrets", &secret);
    let mut slow = TcpStream::connect(nodes.http(0)).unwrap();
    let partial_request = "POST /build HTTP/1.1\r\nHost: bramble\r\nX-Build-Signature: sha256=00\r\nContent-Length: 1000\r\n\r\nabc";
    slow.write_all(partial_request.as_bytes()).unwrap();
    nodes.advance(Duration::from_secs(1));

    let response = nodes.request(0, "POST", "/build", &json!("no archive"));
    assert_eq!(response.status, 422, "{}", response.text());
    assert!(response.text().contains("tar archive"), "{}", response.text());
}
