//! Tests that a container can reach a protected function only through the gateway, which identifies the calling
//! container by its IP address.

use std::io::Write;

use serde_json::json;
use tests::demo::{Demo, engine};

/// A handler that posts to the URL in the request body and returns the response status. Without a body, it returns its
/// own container's IP address.
const HANDLER: &str = r#"
import socket, urllib.error, urllib.request

def handle(event, context):
    if not event.body:
        with socket.create_connection(("gateway", 8080)) as connection:
            return connection.getsockname()[0]
    try:
        return str(urllib.request.urlopen(event.body.decode(), b"", timeout=3).status)
    except urllib.error.HTTPError as error:
        return str(error.code)
    except OSError:
        return "unreachable"
"#;

#[test]
fn containers_reach_a_protected_function_only_through_the_gateway() {
    if engine() != "docker" {
        _ = std::io::stderr().write_all(b"\nnot run: isolation of protected functions (no Docker)\n");
        return;
    }
    let demo = Demo::builder().nodes(1).start();
    let admin = demo.client();
    for (name, annotations) in [
        ("door", json!({"bramble.allow": "function:button"})),
        ("button", json!({})),
        ("other", json!({"bramble.auth": "required"})),
    ] {
        demo.deploy(json!({"service": name, "annotations": annotations, "source": {"runtime": "python", "files": {"handler.py": HANDLER}}}));
    }
    let call = |name: &str, body: &str| admin.post(&format!("/function/{name}"), body.to_owned()).text();
    let address: std::net::IpAddr = call("door", "").parse().unwrap();
    let urls = [
        "http://gateway:8080/function/door",
        "http://gateway:8080/async-function/door",
        &format!("http://{address}:8080/"),
    ];
    assert_eq!(urls.map(|url| call("button", url)), ["200", "202", "unreachable"]);
    assert_eq!(urls.map(|url| call("other", url)), ["403", "403", "unreachable"]);
}
