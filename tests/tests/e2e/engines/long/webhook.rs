//! Runs the webhook example from docs/operating/outside.md.

use api::text::hex;
use hmac::{Hmac, KeyInit as _, Mac as _};
use serde_json::json;
use sha2::Sha256;
use tests::{
    demo::{Client, Demo},
    reserved::Reserved,
};

const PAGE: &str = include_str!("../../../../../docs/operating/outside.md");

#[test]
fn webhook_example_accepts_only_correctly_signed_requests() {
    let (_, code) = PAGE.split_once("```python\n").unwrap();
    let (code, _) = code.split_once("```").unwrap();
    let demo = Demo::builder().nodes(1).start();
    let secret = json!({"name": "github", "value": "1f2e3d4c"});
    assert_eq!(demo.client().post_json("/system/secrets", &secret).status, 202);
    demo.deploy(json!({
        "service": "push",
        "source": {"runtime": "python", "files": {"handler.py": code}},
        "secrets": ["github"],
        "labels": {"bramble.public": "true"},
    }));
    let port = Reserved::new();
    let settings = json!({"public_port": port.address.port()}).to_string();
    let response = demo.client().send("PUT", "/api/v1/gateway", settings);
    assert_eq!(response.status, 204, "{}", response.text());

    let github = Client::new(&format!("http://{}", port.address));
    let body = r#"{"ref": "refs/heads/main"}"#;
    let unsigned = demo.wait("the port for public functions", || {
        github.try_send("POST", "/function/push", body)
    });
    assert_eq!(unsigned.status, 401, "{}", unsigned.text());
    let mut hmac = Hmac::<Sha256>::new_from_slice(b"1f2e3d4c").unwrap();
    hmac.update(body.as_bytes());
    let signature = format!("sha256={}", hex(&hmac.finalize().into_bytes()));
    let signed = github.with("x-hub-signature-256", &signature);
    let response = signed.post("/function/push", body);
    assert_eq!(
        (response.status.as_u16(), response.text().as_str()),
        (200, "Thanks!\n")
    );
    assert_eq!(signed.post("/function/push", "{}").status, 401, "another body");
}
