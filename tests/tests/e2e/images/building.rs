//! Builds on the nodes, requested as `faas-cli` does.

use std::{fs, time::Duration};

use api::text::hex;
use hmac::{Hmac, KeyInit as _, Mac as _};
use serde_json::{Value, json};
use sha2::Sha256;
use tar::{Builder, Header};
use tests::demo::{Answer, Client};

use super::{
    archive::{architecture, image},
    turn,
    world::World,
};

/// The secret that `faas-cli` reads from its file and trims.
const SECRET: &str = "a long and random text";

/// Returns a build archive like the one that `faas-cli publish` creates.
fn request(image: &str, args: &Value, files: &[(&str, &str)]) -> Vec<u8> {
    let mut archive = Builder::new(Vec::new());
    let mut add = |name: &str, mode, bytes: &[u8]| {
        let mut header = Header::new_ustar();
        header.set_mode(mode);
        header.set_uid(1000);
        header.set_size(bytes.len() as u64);
        archive.append_data(&mut header, name, bytes).unwrap();
    };
    for (name, text) in files {
        add(&format!("context/{name}"), 0o600, text.as_bytes());
    }
    let config = json!({"image": image, "buildArgs": args, "platforms": ["linux/amd64"]}).to_string();
    add("com.openfaas.docker.config", 0o664, config.as_bytes());
    archive.into_inner().unwrap()
}

/// Sends a build archive as `faas-cli` does, signed with `secret`.
fn send(world: &World, node: usize, secret: &str, archive: Vec<u8>) -> Answer {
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
fn results(answer: &Answer) -> (String, Value) {
    assert_eq!(answer.status, 200, "{}", answer.text());
    let text = answer.text();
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
fn runs(world: &World, name: &str, image: &str, replicas: usize, says: &str) {
    world.deploy(
        name,
        image,
        &json!({"labels": {"com.openfaas.scale.min": replicas.to_string()}}),
    );
    world.wait(&format!("{name} to say {says}"), |world| {
        let all: Vec<String> = (0..6).map(|_| world.says(name)).collect();
        all.iter().all(|said| said == says).then_some(())
    });
    world.wait_for_ready(name, replicas);
}

#[test]
fn faas_cli_builds_and_rebuilds_run_on_every_node() {
    let Some(_turn) = turn() else { return };
    let world = World::start(2);
    // Loads an image directly, instead of pulling it from a registry.
    let load = |name: &str, says: &str| {
        let file = world.folder.path().join("image.tar");
        fs::write(&file, image(name, architecture(), says, 0)).unwrap();
        let engine = &world.nodes[0].engine;
        engine.docker(&["load", "-i", file.to_str().unwrap()]).unwrap();
    };
    load("base:1", "from the base");
    world.wait("the leader to know the base", |world| world.image("base:1"));
    let dockerfile = "# syntax=docker/dockerfile:1\n\
        FROM --platform=${TARGETPLATFORM:-linux/amd64} base:1 AS ship\n\
        ARG TARGETARCH\nARG GREETING\n\
        RUN --mount=type=cache,target=/cache [\"/usr/bin/functions\", \"cat\", \"/says\"]\n\
        COPY function/ /\n\
        ENV built=$GREETING-$TARGETARCH\n";
    let folder = |says| {
        let files = [
            ("Dockerfile", dockerfile),
            (".dockerignore", "*/ballast"),
            ("function/says", says),
            ("function/ballast", "of this computer"),
        ];
        request("hello:latest", &json!({"GREETING": "hi"}), &files)
    };

    let words = send(&world, 1, SECRET, folder("first"));
    assert_eq!(words.status, 401);
    assert!(
        words.text().contains("bramble secret create payload-secret"),
        "{}",
        words.text()
    );
    let secret = json!({"name": "payload-secret", "value": format!("{SECRET}\n")});
    let answer = world.client(0).post_json("/system/secrets", &secret);
    assert!(answer.status.is_success(), "{}", answer.text());
    assert_eq!(send(&world, 1, "another", folder("first")).status, 401);
    let nobody = Client::new(&format!("http://{}", world.nodes[0].http));
    assert_eq!(nobody.post("/build", folder("first")).status, 401);

    for says in ["first", "second"] {
        let (log, last) = results(&send(&world, 1, SECRET, folder(says)));
        assert_eq!(
            last,
            json!({"image": "hello:latest", "status": "success"}),
            "{log}"
        );
        // The second build finds the result of this step in Docker's cache.
        assert!(says == "second" || log.contains("from the base"), "{log}");
        assert!(log.contains(&world.nodes[0].name), "{log}");
        runs(&world, "hello", "hello:latest", 2, says);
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
    runs(&world, "hello", "hello:latest", 2, "third");
}

#[test]
fn a_built_in_image_works_as_a_base_offline_and_build_errors_are_reported() {
    let Some(_turn) = turn() else { return };
    let world = World::start(1);
    // The Dockerfile ends with the usual OpenFaaS `CMD`.
    let loud = "FROM bramble/sh\nENV fprocess=\"tr a-z A-Z\"\nCMD [\"fwatchdog\"]\n";
    let archive = |dockerfile| request("loud:latest", &json!({}), &[("Dockerfile", dockerfile)]);
    let build = |dockerfile| world.client(0).post("/build", archive(dockerfile));
    let answer = build(loud);
    assert_eq!(answer.status, 200, "{}", answer.text());
    assert_eq!(answer.json()["status"], "success");
    assert!(
        answer.json()["log"].to_string().contains("Step 3/3"),
        "{}",
        answer.text()
    );
    world.deploy("loud", "loud:latest", &json!({}));
    world.wait_for_ready("loud", 1);
    assert_eq!(world.client(0).post("/function/loud", "hello").text(), "HELLO");

    let folder = world.folder.path().join("quiet");
    fs::create_dir(&folder).unwrap();
    let quiet = "FROM bramble/sh\nENV fprocess=\"tr A-Z a-z\"\n";
    fs::write(folder.join("Dockerfile"), quiet).unwrap();
    let (has_worked, words) = world.bramble(0, &["up", folder.to_str().unwrap()]);
    assert!(has_worked && words.contains("quiet is ready"), "{words}");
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
        let (is_done, said) = world.bramble(0, &["up", folder.to_str().unwrap(), "--build"]);
        assert!(
            is_done && said.contains(&format!("FROM bramble/{runtime}")),
            "{said}"
        );
        assert_eq!(
            world
                .client(0)
                .post(&format!("/function/in-{runtime}"), "hello")
                .text(),
            "5"
        );
    }

    for (dockerfile, words) in [
        ("FROM bramble/sh\nCOPY missing /\n", "missing"),
        ("FROM bramble/sh\nCOPY --chmod=755 a /\n", "line 2"),
        ("FROM 127.0.0.1:1/nothing\n", "127.0.0.1:1/nothing"),
    ] {
        let answer = build(dockerfile);
        assert_eq!(answer.status, 422, "{}", answer.text());
        let result = answer.json();
        assert_eq!(result["status"], "failed");
        assert!(result["error"].as_str().unwrap().contains(words), "{result}");
    }
    check_directories(&world);
    check_shared_files(&world);
    // Disconnecting cancels the build, so the next build does not have to wait.
    let patient = |seconds| world.client(0).patient(Duration::from_secs(seconds));
    let sleeps = archive("FROM bramble/sh\nRUN [\"/bin/sleep\", \"600\"]\n");
    assert!(patient(5).try_send("POST", "/build", sleeps).is_none());
    let next = patient(300).try_send("POST", "/build", archive(loud));
    assert_eq!(next.unwrap().status, 200);

    let key = world.client(0).get("/publickey");
    assert!(
        key.status == 501 && key.text().contains("secrets"),
        "{}",
        key.text()
    );
}

/// `WORKDIR` after `USER` and `COPY` of several files work as with BuildKit.
fn check_directories(world: &World) {
    let build = |dockerfile: &str| {
        let files = [
            ("Dockerfile", dockerfile),
            ("passwd", "root:x:0:0::/:/bin/sh\napp:x:1000:50::/:/bin/sh\n"),
            ("package.json", "{}"),
            ("package-lock.json", "{}"),
        ];
        let archive = request("owned:latest", &json!({}), &files);
        world.client(0).post("/build", archive)
    };
    let answer = build(
        "FROM bramble/python AS base\nCOPY passwd /etc/passwd\nUSER app\n\
         FROM base\nWORKDIR /usr/app/new\n\
         COPY package*.json .\nADD [\"package.json\", \"passwd\", \"..\"]\nCOPY --from=0 /etc/passwd copied\n\
         RUN [\"/usr/bin/python3\", \"-c\", \"import os; open('x', 'w'); open('../x', 'w'); \
         assert not os.access('/usr', os.W_OK); os.stat('package-lock.json'); os.stat('../passwd'); os.stat('copied')\"]\n",
    );
    assert_eq!(answer.status, 200, "{}", answer.text());

    let answer = build(
        "FROM bramble/python\nARG ID=1000\nUSER $ID\nWORKDIR /new\n\
         RUN [\"/usr/bin/python3\", \"-c\", \"open('x', 'w')\"]\n",
    );
    assert_eq!(answer.status, 422, "{}", answer.text());
    assert!(answer.text().contains("root may own"), "{}", answer.text());
}

/// `configuration.copy` reaches images, with a template and with a Dockerfile.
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
    let (has_worked, output) = world.bramble(0, &["up", project.to_str().unwrap(), "--build"]);
    assert!(has_worked, "{output}");
    for name in ["template", "own"] {
        let answer = world.client(0).post(&format!("/function/{name}"), "");
        assert!(answer.text().contains("shared"), "{}", answer.text());
    }
}
