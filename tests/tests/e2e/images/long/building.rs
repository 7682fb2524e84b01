//! Tests building images on the nodes, using the same requests as `faas-cli`.

use std::{fs, time::Duration};

use crate::images::archive::build_archive;
use api::text::hex;
use hmac::{Hmac, KeyInit as _, Mac as _};
use serde_json::{Value, json};
use sha2::Sha256;
use tests::demo::{Client, TestResponse};

use crate::images::{
    archive::{architecture, image},
    lock_docker,
    world::World,
};

/// The secret for signing build requests. `faas-cli` reads it from a file and trims any whitespace.
const SECRET: &str = "a long and random text";

/// Sends a build archive as `faas-cli` does, signed with `secret`.
fn send(world: &World, node: usize, secret: &str, archive: Vec<u8>) -> TestResponse {
    let mut mac = Hmac::<Sha256>::new_from_slice(secret.as_bytes()).unwrap();
    mac.update(&archive);
    let signature = format!("sha256={}", hex(&mac.finalize().into_bytes()));
    Client::new(&format!("http://{}", world.nodes[node].http))
        .with("x-build-signature", &signature)
        .with("content-type", "application/octet-stream")
        .with("user-agent", "openfaas-go-sdk")
        .with("accept", "application/x-ndjson")
        .post("/build", archive)
}

/// Parses a streamed build response into its log and final result.
fn results(response: &TestResponse) -> (String, Value) {
    assert_eq!(response.status, 200, "{}", response.text());
    let text = response.text();
    let mut results: Vec<Value> = text
        .lines()
        .map(|line| serde_json::from_str(line).unwrap())
        .collect();
    let last = results.pop().unwrap();
    let mut log = String::new();
    for result in results {
        assert_eq!(result["status"], "in_progress");
        log += result["log"][0].as_str().unwrap();
        log.push('\n');
    }
    (log, last)
}

/// Deploys `image`, and waits until every replica responds with `expected`.
fn deploy_and_expect(world: &World, name: &str, image: &str, replicas: usize, expected: &str) {
    world.deploy(
        name,
        image,
        &json!({"labels": {"com.openfaas.scale.min": replicas.to_string()}}),
    );
    world.wait(&format!("{name} to respond with {expected}"), |world| {
        let all: Vec<String> = (0..6).map(|_| world.call(name)).collect();
        all.iter().all(|actual| actual == expected).then_some(())
    });
    world.wait_for_ready(name, replicas);
}

#[test]
fn image_built_through_the_api_runs_on_every_node() {
    let Some(_lock) = lock_docker() else { return };
    let world = World::start(2);
    // Loads an image directly, instead of pulling it from a registry.
    let load = |name: &str, text: &str| {
        let file = world.folder.path().join("image.tar");
        fs::write(&file, image(name, architecture(), text, 0)).unwrap();
        let engine = &world.nodes[0].engine;
        engine.docker(&["load", "-i", file.to_str().unwrap()]).unwrap();
    };
    load("base:1", "from the base");
    world.wait("the leader to list the base image", |world| world.image("base:1"));
    let dockerfile = "# syntax=docker/dockerfile:1\n\
        FROM --platform=${TARGETPLATFORM:-linux/amd64} base:1 AS ship\n\
        ARG TARGETARCH\nARG GREETING\n\
        RUN --mount=type=cache,target=/cache [\"/usr/bin/functions\", \"cat\", \"/says\"]\n\
        COPY function/ /\n\
        ENV built=$GREETING-$TARGETARCH\n";
    let folder = |text| {
        let files = [
            ("Dockerfile", dockerfile),
            (".dockerignore", "*/ballast"),
            ("function/says", text),
            ("function/ballast", "of this computer"),
        ];
        build_archive("hello:latest", &json!({"GREETING": "hi"}), &files)
    };

    let rejected = send(&world, 1, SECRET, folder("first"));
    assert_eq!(rejected.status, 401);
    assert!(
        rejected.text().contains("bramble secret create payload-secret"),
        "{}",
        rejected.text()
    );
    let secret = json!({"name": "payload-secret", "value": format!("{SECRET}\n")});
    let response = world.client(0).post_json("/system/secrets", &secret);
    assert!(response.status.is_success(), "{}", response.text());
    assert_eq!(send(&world, 1, "another", folder("first")).status, 401);
    let anonymous = Client::new(&format!("http://{}", world.nodes[0].http));
    assert_eq!(anonymous.post("/build", folder("first")).status, 401);

    for text in ["first", "second"] {
        let (log, last) = results(&send(&world, 1, SECRET, folder(text)));
        assert_eq!(
            last,
            json!({"image": "hello:latest", "status": "success"}),
            "{log}"
        );
        // Only the first build logs the `RUN` step's output, because the second build takes that step from Docker's
        // cache.
        assert!(text == "second" || log.contains("from the base"), "{log}");
        assert!(log.contains(&world.nodes[0].name), "{log}");
        deploy_and_expect(&world, "hello", "hello:latest", 2, text);
    }
    let engine = &world.nodes[0].engine;
    let built = engine.docker(&["inspect", "--format", "{{.Config.Env}}", "hello:latest"]);
    assert!(
        built
            .as_ref()
            .unwrap()
            .contains(&format!("built=hi-{}", architecture())),
        "{built:?}"
    );

    // Build directly on a node and deploy immediately, like `faas-cli up --skip-push`.
    load("hello:latest", "third");
    deploy_and_expect(&world, "hello", "hello:latest", 2, "third");
}

#[test]
fn built_in_images_can_be_used_as_base_images_offline() {
    let Some(_lock) = lock_docker() else { return };
    let world = World::start(1);
    // The Dockerfile ends with the usual OpenFaaS `CMD`.
    let loud = "FROM bramble/sh\nENV fprocess=\"tr a-z A-Z\"\nCMD [\"fwatchdog\"]\n";
    let archive = |dockerfile| build_archive("loud:latest", &json!({}), &[("Dockerfile", dockerfile)]);
    let build = |dockerfile| world.client(0).post("/build", archive(dockerfile));
    let response = build(loud);
    assert_eq!(response.status, 200, "{}", response.text());
    assert_eq!(response.json()["status"], "success");
    assert!(
        response.json()["log"].to_string().contains("Step 3/3"),
        "{}",
        response.text()
    );
    world.deploy("loud", "loud:latest", &json!({}));
    world.wait_for_ready("loud", 1);
    assert_eq!(world.client(0).post("/function/loud", "hello").text(), "HELLO");

    let folder = world.folder.path().join("quiet");
    fs::create_dir(&folder).unwrap();
    let quiet = "FROM bramble/sh\nENV fprocess=\"tr A-Z a-z\"\n";
    fs::write(folder.join("Dockerfile"), quiet).unwrap();
    let (succeeded, text) = world.bramble(0, &["up", folder.to_str().unwrap()]);
    assert!(succeeded && text.contains("quiet is ready"), "{text}");
    assert_eq!(world.client(0).post("/function/quiet", "HELLO").text(), "hello");
    // Images built from Bramble's own templates also work offline.
    for (runtime, file, handler) in [
        (
            "python",
            "handler.py",
            "def handle(event, context):\n    return str(len(event.body))\n",
        ),
        (
            "javascript",
            "handler.js",
            "module.exports = async (event) => `${event.body.length}`;\n",
        ),
        ("shell", "handler.sh", "word=$(cat)\nprintf %s ${#word}\n"),
    ] {
        let folder = world.folder.path().join(format!("in-{runtime}"));
        fs::create_dir(&folder).unwrap();
        fs::write(folder.join(file), handler).unwrap();
        let (is_built, output) = world.bramble(0, &["up", folder.to_str().unwrap(), "--build"]);
        assert!(
            is_built && output.contains(&format!("FROM bramble/{runtime}")),
            "{output}"
        );
        assert_eq!(
            world
                .client(0)
                .post(&format!("/function/in-{runtime}"), "hello")
                .text(),
            "5"
        );
    }

    for (dockerfile, text) in [
        ("FROM bramble/sh\nCOPY missing /\n", "missing"),
        ("FROM bramble/sh\nCOPY --chmod=755 a /\n", "line 2"),
        ("FROM 127.0.0.1:1/nothing\n", "127.0.0.1:1/nothing"),
    ] {
        let response = build(dockerfile);
        assert_eq!(response.status, 422, "{}", response.text());
        let result = response.json();
        assert_eq!(result["status"], "failed");
        assert!(result["error"].as_str().unwrap().contains(text), "{result}");
    }
    check_directories(&world);
    check_shared_files(&world);
    // Disconnecting cancels the build, so the next build does not have to wait.
    let client_with_timeout = |seconds| world.client(0).with_timeout(Duration::from_secs(seconds));
    let slow_build = archive("FROM bramble/sh\nRUN [\"/bin/sleep\", \"600\"]\n");
    assert!(
        client_with_timeout(5)
            .try_send("POST", "/build", slow_build)
            .is_none()
    );
    let next = client_with_timeout(300).try_send("POST", "/build", archive(loud));
    assert_eq!(next.unwrap().status, 200);

    let key = world.client(0).get("/publickey");
    assert!(
        key.status == 501 && key.text().contains("secrets"),
        "{}",
        key.text()
    );
}

/// Checks that two Dockerfile features behave as they do with BuildKit: `WORKDIR` after `USER`, and `COPY` with several
/// source files.
fn check_directories(world: &World) {
    let build = |dockerfile: &str| {
        let files = [
            ("Dockerfile", dockerfile),
            ("passwd", "root:x:0:0::/:/bin/sh\napp:x:1000:50::/:/bin/sh\n"),
            ("package.json", "{}"),
            ("package-lock.json", "{}"),
        ];
        let archive = build_archive("owned:latest", &json!({}), &files);
        world.client(0).post("/build", archive)
    };
    let response = build(
        "FROM bramble/python AS base\nCOPY passwd /etc/passwd\nUSER app\n\
         FROM base\nWORKDIR /usr/app/new\n\
         COPY package*.json .\nADD [\"package.json\", \"passwd\", \"..\"]\nCOPY --from=0 /etc/passwd copied\n\
         RUN [\"/usr/bin/python3\", \"-c\", \"import os; open('x', 'w'); open('../x', 'w'); \
         assert not os.access('/usr', os.W_OK); os.stat('package-lock.json'); os.stat('../passwd'); os.stat('copied')\"]\n",
    );
    assert_eq!(response.status, 200, "{}", response.text());

    let response = build(
        "FROM bramble/python\nARG ID=1000\nUSER $ID\nWORKDIR /new\n\
         RUN [\"/usr/bin/python3\", \"-c\", \"open('x', 'w')\"]\n",
    );
    assert_eq!(response.status, 422, "{}", response.text());
    assert!(response.text().contains("root may own"), "{}", response.text());
}

/// Checks that the files listed in `configuration.copy` end up in the image, whether it is built from a template or a
/// Dockerfile.
fn check_shared_files(world: &World) {
    let project = world.folder.path().join("project");
    for (path, text) in [
        (
            "stack.yaml",
            "provider: {name: openfaas}\nconfiguration: {copy: [./common]}\nfunctions:\n  \
             template: {lang: python3-http, handler: template-fn}\n  own: {lang: dockerfile, handler: own}\n",
        ),
        ("common/util.py", "GREETING = 'shared'\n"),
        (
            "template-fn/handler.py",
            "from .common import util\ndef handle(event, context):\n    return util.GREETING\n",
        ),
        (
            "own/Dockerfile",
            "FROM bramble/sh\nCOPY common/util.py /\nENV fprocess=\"cat /util.py\"\n",
        ),
    ] {
        let path = project.join(path);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, text).unwrap();
    }
    let (succeeded, output) = world.bramble(0, &["up", project.to_str().unwrap(), "--build"]);
    assert!(succeeded, "{output}");
    for name in ["template", "own"] {
        let response = world.client(0).post(&format!("/function/{name}"), "");
        assert!(response.text().contains("shared"), "{}", response.text());
    }
}
