//! Secrets, from the API to the function that reads them, on real nodes with a real engine (docs/reference/openfaas.md).

use std::{
    path::{Path, PathBuf},
    sync::Arc,
};

use api::{
    FunctionName,
    encoding::versioned::{decode, encode},
    functions::secrets::{SECRETS_PATH, SecretsRequest, SecretsResponse},
    text::hex,
};
use base64::{Engine as _, engine::general_purpose::STANDARD};
use http::{Request, StatusCode};
use http_body_util::BodyExt;
use serde_json::{Value, json};
use tests::demo::{Client, Demo};
use transport::{Identity, Peer};

const SECRETS: &str = "/system/secrets";

/// A unique value that can be searched for in files and responses.
const VALUE: &str = "correct horse battery staple 7f3a";

/// Returns the spec of a function that responds with the contents of the secret `api-key`.
fn reader(name: &str, secrets: &[&str]) -> Value {
    json!({"service": name, "image": "bramble/sh:latest", "envProcess": "cat /var/openfaas/secrets/api-key", "secrets": secrets})
}

fn create(client: &Client, name: &str, value: &str) {
    let response = client.post_json(SECRETS, &json!({"name": name, "value": value}));
    assert_eq!(response.status, 202, "{}", response.text());
}

fn change(client: &Client, name: &str, value: &str) {
    let body = json!({"name": name, "value": value}).to_string();
    assert_eq!(client.send("PUT", SECRETS, body).status, 202);
}

fn wait_until_read(demo: &Demo, function: &str, value: &str) {
    demo.wait(&format!("{function} to read {value}"), || {
        let response = demo.client().get(&format!("/function/{function}"));
        (response.text() == value).then_some(())
    });
}

/// Lists the files in `folder` recursively.
fn files(folder: &Path) -> Vec<PathBuf> {
    let Ok(entries) = std::fs::read_dir(folder) else {
        return Vec::new();
    };
    let entries = entries
        .flatten()
        .map(|entry| (entry.file_type().unwrap(), entry.path()));
    entries
        .flat_map(|(kind, path)| {
            if kind.is_dir() {
                files(&path)
            } else if kind.is_file() {
                vec![path]
            } else {
                Vec::new()
            }
        })
        .collect()
}

/// Returns `value` in plain text, hex and base64.
fn encodings(value: &str) -> Vec<String> {
    // The base64 form depends on the length of the preceding data, so cover all three alignments.
    let shifted = (0..3).map(|shift| {
        let encoded = STANDARD.encode(format!("{}{value}", &"xxx"[..shift]));
        encoded[4..encoded.len() - 4].to_owned()
    });
    [value.to_owned(), hex(value.as_bytes())]
        .into_iter()
        .chain(shifted)
        .collect()
}

fn leaks(text: &[u8], value: &str) -> bool {
    encodings(value).iter().any(|encoded| {
        text.windows(encoded.len())
            .any(|window| window == encoded.as_bytes())
    })
}

#[test]
fn function_reads_an_updated_secret_without_restarting() {
    let demo = Demo::builder().nodes(2).start();
    let client = demo.client();
    let deployment = reader("reads", &["api-key"]);
    let too_early = client.post_json("/system/functions", &deployment);
    assert_eq!(too_early.status, 400);
    assert!(
        too_early.text().contains("unable to find secret: api-key"),
        "{}",
        too_early.text()
    );

    create(&client, "api-key", VALUE);
    demo.deploy(deployment.clone());
    demo.scale("reads", 3);
    let before = demo.wait_for_ready("reads", 3);
    assert_eq!(before["secrets"], json!(["api-key"]));
    for _ in 0..9 {
        assert_eq!(client.get("/function/reads").text(), VALUE);
    }
    for (runtime, files) in [
        (
            "python",
            json!({"handler.py": "def handle(event, context):\n    return open('/var/openfaas/secrets/api-key').read()"}),
        ),
        (
            "javascript",
            json!({"handler.js": "module.exports = () => require('fs').readFileSync('/var/openfaas/secrets/api-key', 'utf8')"}),
        ),
    ] {
        demo.deploy(json!({"service": runtime, "source": {"runtime": runtime, "files": files}, "secrets": ["api-key"]}));
        assert_eq!(client.get(&format!("/function/{runtime}")).text(), VALUE);
        let removal = json!({"functionName": runtime}).to_string();
        assert_eq!(client.send("DELETE", "/system/functions", removal).status, 202);
    }
    demo.deploy(reader("reads-not", &[]));
    let without_secret = client.get("/function/reads-not");
    assert_eq!(
        without_secret.status,
        500,
        "a function gets only the secrets that it lists: {}",
        without_secret.text()
    );

    change(&client, "api-key", "another value");
    demo.wait("all replicas to read the new value", || {
        let new = |_| client.get("/function/reads").text() == "another value";
        (0..12).all(new).then_some(())
    });
    let after = demo.function("reads");
    for (old, new) in before["placements"]
        .as_array()
        .unwrap()
        .iter()
        .zip(after["placements"].as_array().unwrap())
    {
        assert_eq!(
            (
                &old["replica"],
                &old["restarts"],
                &old["address"],
                &old["version"]
            ),
            (
                &new["replica"],
                &new["restarts"],
                &new["address"],
                &new["version"]
            ),
            "no replica restarted"
        );
    }

    // The byte order mark that Notepad adds is stripped.
    let body = json!({"name": "api-key", "rawValue": STANDARD.encode("\u{feff}s3cret-k3y")}).to_string();
    assert_eq!(client.send("PUT", SECRETS, body).status, 202);
    wait_until_read(&demo, "reads", "s3cret-k3y");

    // A binary value arrives unchanged.
    let body = json!({"name": "api-key", "rawValue": STANDARD.encode([0, 255, 10, 13])}).to_string();
    assert_eq!(client.send("PUT", SECRETS, body).status, 202);
    demo.wait("the binary value", || {
        (client.get("/function/reads").body == [0, 255, 10, 13][..]).then_some(())
    });
}

#[test]
fn secret_stays_private_and_outlives_its_deletion_in_running_replicas() {
    let demo = Demo::builder().nodes(2).start();
    create(&demo.client(), "api-key", VALUE);
    demo.deploy(reader("reads", &["api-key"]));
    a_node_can_fetch_only_the_secrets_of_its_own_functions(&demo);
    secret_values_do_not_leak_into_responses_events_or_files(&demo);
    running_replicas_keep_a_deleted_secret(&demo);
    errors_and_logs_mask_a_secret(&demo);
}

fn errors_and_logs_mask_a_secret(demo: &Demo) {
    let (owner, visitor) = (demo.client(), Client::new(&demo.portal));
    create(&owner, "token", "hunter two/7f3a\n");
    let code = "import urllib.parse
key = open('/var/openfaas/secrets/token').read()
def handle(event, context):
    if event.body:
        return {'statusCode': 500, 'body': key}
    print('' if 'short' in event.path else 'x' * 16_376 + key)
    raise ValueError(urllib.parse.urlencode({'key': key}))";
    let source = json!({"runtime": "python", "files": {"handler.py": code}});
    demo.deploy(json!({"service": "raises", "source": source, "secrets": ["token"]}));
    let hidden = visitor.get("/function/raises");
    assert!(
        hidden.status == 500 && !hidden.text().contains("key="),
        "{hidden:?}"
    );
    let error = owner.get("/function/raises").text();
    assert!(error.contains("line 7") && error.contains("key=***"), "{error}");
    assert_eq!(
        visitor.post("/function/raises", "chosen").text(),
        "hunter two/7f3a\n"
    );

    // An image, whose process fails with an error that quotes the secret as in a URL.
    let process = "cat hunter%20two%2F7f3a";
    demo.deploy(json!({"service": "exits", "image": "bramble/sh:latest", "envProcess": process, "envVars": {"mode": "serializing"}, "secrets": ["token"]}));
    assert!(!visitor.get("/function/exits").text().contains("exit status"));
    assert!(owner.get("/function/exits").text().contains("exit status 1"));

    change(&owner, "token", "renewed");
    for function in ["raises", "exits"] {
        let log = demo.wait("the masked log", || {
            let log = owner.get(&format!("/system/logs?name={function}")).text();
            log.contains("***").then_some(log)
        });
        assert!(!log.contains("hunter") && !log.contains("/7f3a"), "{log}");
    }

    // Only an owner finds the cause in the log.
    let account = json!({"name": "onlooker", "role": "viewer", "password": "a long password"});
    assert_eq!(owner.post_json("/api/v1/users", &account).status, 201);
    let path = "/system/logs?name=raises";
    // Whatever follows a line that is split inside a secret is masked too, and that can be the other stream's traceback.
    assert_eq!(owner.get("/function/raises/short").status, 500);
    demo.wait("the traceback", || {
        owner.get(path).text().contains("ValueError").then_some(())
    });
    let log = visitor.signed_in("onlooker", "a long password").get(path).text();
    assert!(
        log.contains("error output") && !log.contains("ValueError"),
        "{log}"
    );
}

fn running_replicas_keep_a_deleted_secret(demo: &Demo) {
    let client = demo.client();
    change(&client, "api-key", VALUE);
    wait_until_read(demo, "reads", VALUE);
    let removed = client.send("DELETE", SECRETS, r#"{"name":"api-key"}"#);
    assert_eq!(removed.status, 202);
    let message = removed.text();
    assert!(
        message.starts_with("This secret is still used by: reads."),
        "{message}"
    );
    // Deploy another function as a marker. Once both nodes run it, they must also have received the secret's deletion.
    demo.deploy(json!({"service": "later", "image": "bramble/env:latest"}));
    demo.scale("later", 2);
    demo.wait_for_ready("later", 2);
    assert_eq!(
        client.get("/function/reads").text(),
        VALUE,
        "it keeps the value that it received"
    );
    let reason = demo.wait("the reason", || {
        let reason = demo.function("reads")["why"].to_string();
        reason.contains("api-key").then_some(reason)
    });
    assert!(reason.contains("secret"), "{reason}");
    let update = client.send(
        "PUT",
        "/system/functions",
        reader("reads", &["api-key"]).to_string(),
    );
    assert_eq!(update.status, 400, "redeploying requires the secret");

    create(&client, "api-key", "back again");
    wait_until_read(demo, "reads", "back again");
}

fn secret_values_do_not_leak_into_responses_events_or_files(demo: &Demo) {
    let client = demo.client();
    assert_eq!(client.get("/function/reads").text(), VALUE);
    change(&client, "api-key", &format!("{VALUE} II"));
    wait_until_read(demo, "reads", &format!("{VALUE} II"));
    // Error messages do not contain a rejected value.
    let refused = client.post_json(SECRETS, &json!({"name": "api-key", "value": VALUE}));
    assert_eq!(
        (refused.status.as_u16(), leaks(&refused.body, VALUE)),
        (409, false)
    );
    let broken = client.post(SECRETS, format!(r#"{{"name":"x","value":"{VALUE}"#));
    assert_eq!(
        (broken.status.as_u16(), leaks(&broken.body, VALUE)),
        (400, false),
        "{}",
        broken.text()
    );

    for path in [
        SECRETS,
        "/system/functions",
        "/system/function/reads",
        "/api/v1/functions",
        "/api/v1/functions/openfaas-fn/reads",
        "/api/v1/activity",
        "/api/v1/nodes",
    ] {
        let response = client.get(path);
        assert_eq!(response.status, 200, "{path}");
        assert!(!leaks(&response.body, VALUE), "{path}: {}", response.text());
    }
    let events = client.follow("/api/v1/events");
    for (kind, data) in events.first_events(&["standstill", "nodes", "functions", "activity"]) {
        assert!(!leaks(data.to_string().as_bytes(), VALUE), "{kind}");
    }

    // No log or snapshot contains the secret's value. The value exists only in memory or in a replica's `secrets`
    // folder.
    let paths = files(&demo.data);
    let logs = paths.iter().filter(|path| path.ends_with("log"));
    assert!(logs.count() >= 2, "the nodes' logs are among {paths:?}");
    for path in paths {
        let is_replica_copy = path.components().any(|part| part.as_os_str() == "secrets");
        let Ok(bytes) = std::fs::read(&path) else { continue };
        assert!(is_replica_copy || !leaks(&bytes, VALUE), "{}", path.display());
    }
}

fn a_node_can_fetch_only_the_secrets_of_its_own_functions(demo: &Demo) {
    let function = demo.function("reads");
    let host = function["placements"][0]["node"].as_str().unwrap().to_owned();
    let leader = demo
        .nodes()
        .into_iter()
        .find(|node| node["leader"] == true)
        .unwrap();
    let leader = Peer {
        id: leader["id"].as_str().unwrap().parse().unwrap(),
        address: leader["address"].as_str().unwrap().parse().unwrap(),
    };
    let secrets_request = SecretsRequest {
        function: FunctionName::new("reads", "openfaas-fn").unwrap(),
    };
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let request_as = |node: &str| {
        runtime.block_on(async {
            let identity = Identity::load(&demo.node_file(node, "identity")).unwrap();
            let client = transport::Client::new(Arc::new(identity));
            let request = Request::post(SECRETS_PATH)
                .body(transport::Body::from(encode(&secrets_request)))
                .unwrap();
            let response = client.request(leader, request).await.unwrap();
            let status = response.status();
            let body = response.into_body().collect().await.unwrap().to_bytes();
            (status, body)
        })
    };
    for node in demo.node_names() {
        let (status, body) = request_as(&node);
        if node == host {
            assert_eq!(status, StatusCode::OK);
            let response: SecretsResponse = decode(&body).unwrap();
            assert_eq!(response.secrets["api-key"].value.0, VALUE.as_bytes());
        } else {
            let has_secrets =
                decode::<SecretsResponse>(&body).is_ok_and(|response| !response.secrets.is_empty());
            assert!(!has_secrets, "{node} runs no such function");
        }
    }
}

#[test]
fn restarted_nodes_give_their_functions_the_current_secrets() {
    let demo = Demo::builder().nodes(2).start();
    let client = demo.client();
    create(&client, "api-key", VALUE);
    demo.deploy(reader("reads", &["api-key"]));
    demo.scale("reads", 2);
    demo.wait_for_ready("reads", 2);
    for node in demo.node_names() {
        let pid = rustix::process::Pid::from_raw(demo.pid(&node)).unwrap();
        rustix::process::kill_process(pid, rustix::process::Signal::KILL).unwrap();
    }
    demo.wait("a controller to respond again", || {
        let body = json!({"name": "api-key", "value": "newer"}).to_string();
        let response = client.try_send("PUT", SECRETS, body)?;
        (response.status == 202).then_some(())
    });
    demo.wait("every replica to read the new value", || {
        let newer = |_| {
            let response = client.try_send("GET", "/function/reads", "");
            response.is_some_and(|response| response.text() == "newer")
        };
        (0..8).all(newer).then_some(())
    });
    demo.wait_for_ready("reads", 2);
}
