//! Checks a namespace's network rules by opening real connections from a function.

use serde_json::{Value, json};

use super::target::{Target, python};

/// A function that reports whether it can connect to the address given in the request.
const PROBE: &str = r#"
import os, socket

def handle(event, context):
    host, port = event.body.decode().split(":")
    try:
        socket.create_connection((host, int(port)), timeout=60).close()
        result = "connected"
    except TimeoutError:
        raise
    except OSError:
        result = "blocked"
    return f"{os.environ['ROUND']} {result}"
"#;

/// Deploys a function with each `bramble.egress` value in turn, and checks whether the function can reach a Pi on the
/// local network. The new rules must apply to the first call that each new version serves.
pub(super) fn assert_access(target: &Target, namespace: &str, rounds: &[(Option<&str>, &str)]) {
    let node = target.nodes().remove(0);
    let address = node["address"].as_str().unwrap().to_owned();
    for (round, (egress, expected)) in rounds.iter().enumerate() {
        let mut probe = python("probe", namespace, PROBE);
        probe["envVars"]["ROUND"] = json!(round.to_string());
        probe["annotations"] = egress.map_or(Value::Null, |egress| json!({"bramble.egress": egress}));
        if target.is_slow() {
            // Run the probe on the node that it connects to, because each emulated Pi's preferred address is on a
            // separate network.
            probe["constraints"] = json!([format!("node={}", node["name"].as_str().unwrap())]);
        }
        target.send(
            if round == 0 { "POST" } else { "PUT" },
            "/system/functions",
            &probe,
        );
        let result = target.wait("the new version", || {
            let path = format!("/function/probe.{namespace}");
            let response = target.visitor().try_send("POST", &path, address.clone());
            let text = response.map(|response| response.text()).unwrap_or_default();
            let result = text.strip_prefix(&format!("{round} ")).map(str::to_owned);
            result.ok_or(text)
        });
        assert_eq!(result, *expected, "{egress:?} in {namespace}");
    }
    target.remove("probe", namespace);
}
