//! Tests the key-value store from inside a function, which runs either in a container or as a plain process.

use serde_json::json;
use tests::demo::Demo;

#[test]
fn guestbook_replicas_share_their_entries() {
    let demo = Demo::builder().nodes(2).start();
    demo.deploy(json!({"service": "guestbook", "image": "bramble/guestbook:latest"}));
    demo.scale("guestbook", 2);
    demo.wait_for_ready("guestbook", 2);
    let visitor = demo
        .client()
        .with("content-type", "application/x-www-form-urlencoded");
    let names = ["Ada", "Grace", "Linus"];
    for name in names {
        let signed = visitor.post("/function/guestbook", format!("name={name}&message=Hello"));
        assert_eq!(signed.status, 303, "{}", signed.text());
    }
    for node in demo.node_names() {
        demo.wait("the page of the replica on each node", || {
            // A gateway prefers the replica on its own node.
            let page = demo.node_visitor(&node).get("/function/guestbook");
            let text = page.text();
            assert!(names.iter().all(|name| text.contains(name)), "{text}");
            (page.header("x-bramble-node") == node).then_some(())
        });
    }
    let stored = visitor.get("/api/v1/functions/openfaas-fn/guestbook/kv").json();
    assert_eq!(stored[0]["key"], "guestbook", "{stored}");
}
