//! Tests installing Python packages with real pip, from a local package index.

use std::{
    collections::BTreeMap,
    io::{BufRead as _, BufReader, Write as _},
    net::TcpListener,
    process::Command,
    sync::Arc,
    thread,
};

use api::text::hex;
use parking_lot::Mutex;
use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};
use tests::{
    demo::{Demo, program},
    http_client::TestResponse,
    reserved::Reserved,
};

const WHEELS: &str = "/api/v1/packages/wheels";
const SOURCE: &str = "/api/v1/functions/openfaas-fn/game/source";

/// A script that writes a Python wheel to standard output. Its arguments are the package name, extra metadata, and the
/// path and size of a file to include.
const MAKE_WHEEL: &str = r#"
import io, os, sys, zipfile
name, metadata, path, size = sys.argv[1:]
with zipfile.ZipFile(wheel := io.BytesIO(), "w", zipfile.ZIP_DEFLATED, compresslevel=1) as archive:
    archive.writestr(f"{name}/__init__.py", f"NAME = '{name}'")
    archive.writestr(f"{name}-1.0.dist-info/METADATA", f"Metadata-Version: 2.1\nName: {name}\nVersion: 1.0\n{metadata}")
    with archive.open(path, "w") as file:
        for _ in range(int(size)):
            file.write((os.urandom if "random" in path else bytes)(1 << 20))
sys.stdout.buffer.write(wheel.getvalue())
"#;

fn wheel_with(name: &str, metadata: &str, path: &str, mib: u32) -> Vec<u8> {
    let mut python = Command::new("python3");
    let output = python.args(["-c", MAKE_WHEEL, name, metadata, path, &mib.to_string()]);
    let output = output.output().unwrap();
    assert!(output.status.success(), "{output:?}");
    output.stdout
}

pub(crate) fn wheel(name: &str, metadata: &str) -> Vec<u8> {
    wheel_with(name, metadata, &format!("{name}/data"), 0)
}

pub(crate) fn wheel_file_name(name: &str) -> String {
    format!("{name}-1.0-py3-none-any.whl")
}

/// Starts a Python package index that requires a password. Returns its URL and a log of the requested paths.
fn start_index() -> (String, Arc<Mutex<Vec<String>>>) {
    let mut files = BTreeMap::new();
    for (name, file, content) in [
        (
            "dice",
            wheel_file_name("dice"),
            // Only the real patch level satisfies this condition.
            wheel(
                "dice",
                "Requires-Dist: pips; '.99' not in python_full_version\nRequires-Dist: requests",
            ),
        ),
        ("huge", wheel_file_name("huge"), Vec::new()),
        ("pips", wheel_file_name("pips"), wheel("pips", "")),
        ("forged", wheel_file_name("forged"), wheel("forged", "")),
        (
            "linked",
            wheel_file_name("linked"),
            wheel("linked", "Requires-Dist: a @ file:///a.tar.gz"),
        ),
        (
            "foreign",
            "foreign-1.0-cp27-cp27m-win32.whl".to_owned(),
            Vec::new(),
        ),
        ("unbuilt", "unbuilt-1.0.tar.gz".to_owned(), Vec::new()),
    ] {
        let sha256 = hex(&Sha256::digest(if name == "forged" { &[][..] } else { &content }));
        let page = format!(r#"<a href="../../files/{file}#sha256={sha256}">{file}</a>"#);
        files.insert(format!("/simple/{name}/"), page.into_bytes());
        files.insert(format!("/files/{file}"), content);
    }
    // Version 2.0 of this package requires a different Python version. That is stated only in its metadata, and not on
    // the index page.
    let links = ["2.0", "1.0"].map(|version| {
        format!(
            r#"<a href="../../files/tokens-{version}-py3-none-any.whl" data-core-metadata="true">tokens</a>"#
        )
    });
    files.insert("/simple/tokens/".to_owned(), links.concat().into_bytes());
    let unsuitable = "Metadata-Version: 2.1\nName: tokens\nVersion: 2.0\nRequires-Python: <3\n";
    files.insert(
        "/files/tokens-2.0-py3-none-any.whl.metadata".to_owned(),
        unsuitable.into(),
    );
    files.insert(
        format!("/files/{}", wheel_file_name("tokens")),
        wheel("tokens", ""),
    );
    let server = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = format!("http://anna:secret@{}/simple", server.local_addr().unwrap());
    let requested = Arc::new(Mutex::new(Vec::new()));
    let log = Arc::clone(&requested);
    thread::spawn(move || {
        for mut stream in server.incoming().flatten() {
            let lines = BufReader::new(&stream).lines().map_while(Result::ok);
            let head: Vec<String> = lines.take_while(|line| !line.is_empty()).collect();
            let path = head
                .first()
                .and_then(|line| line.split(' ').nth(1))
                .unwrap_or_default();
            log.lock().push(path.to_owned());
            let (status, body) = match files.get(path) {
                _ if !head.iter().any(|line| line.ends_with("Basic YW5uYTpzZWNyZXQ=")) => (401, &[][..]),
                Some(body) => (200, &body[..]),
                None => (404, &[][..]),
            };
            _ = write!(
                stream,
                "HTTP/1.1 {status} X\r\ncontent-length: {}\r\n\r\n",
                if path.starts_with("/files/huge") {
                    800 << 20
                } else {
                    body.len()
                }
            );
            _ = stream.write_all(body);
        }
    });
    (address, requested)
}

pub(crate) fn set_index(demo: &Demo, urls: &[&str]) {
    let response = demo
        .client()
        .send("PUT", "/api/v1/packages/index", json!({"urls": urls}).to_string());
    assert_eq!(response.status, 204, "{}", response.text());
}

/// Makes every installation fail, by putting a file where each node needs its temporary folder.
pub(crate) fn prevent_installation(demo: &Demo) {
    for node in demo.node_names() {
        let packages = demo.node_file(&node, "packages");
        std::fs::create_dir_all(&packages).unwrap();
        std::fs::write(packages.join(".unfinished"), "").unwrap();
    }
}

/// Returns the files of a function that responds with the name of `package`.
fn files(package: &str, requirements: &str) -> Value {
    let handler = format!("import {package}\ndef handle(event, context):\n    return {package}.NAME\n");
    json!({"handler.py": handler, "requirements.txt": requirements})
}

fn save(demo: &Demo, package: &str, requirements: &str) -> TestResponse {
    let body = json!({"files": files(package, requirements)});
    demo.client().send("PUT", SOURCE, body.to_string())
}

/// Waits until every replica has the latest code, and checks that they all respond with `expected`.
fn assert_responds(demo: &Demo, replicas: usize, expected: &str) {
    demo.wait("the latest code", || {
        let function = demo.wait_for_ready("game", replicas);
        let mut placements = function["placements"].as_array()?.iter();
        placements
            .all(|placement| placement["source"] == function["source"]["version"])
            .then_some(())
    });
    for node in demo.node_names() {
        let client = demo.node_client(&node);
        let response = demo.wait("a route", || {
            Some(client.get("/function/game"))
                .filter(|response| ![404, 503].contains(&response.status.as_u16()))
        });
        assert_eq!(response.text(), expected, "{node}");
    }
}

#[test]
fn python_packages_are_installed_from_an_index() {
    let demo = Demo::builder().nodes(2).start();
    let (address, requested) = start_index();
    set_index(&demo, &[&address]);
    let shown = demo.client().get("/api/v1/packages/index").text();
    assert!(
        shown.contains("http://***@127.0.0.1") && !shown.contains("secret"),
        "{shown}"
    );

    demo.deploy(json!({"service": "game", "source": {"runtime": "python", "files": files("dice", "dice")}}));
    demo.scale("game", 2);
    assert_responds(&demo, 2, "dice");
    // `requests` is preinstalled, so it is not downloaded.
    let expected = ["dice", "pips"].map(|name| {
        [
            format!("/simple/{name}/"),
            format!("/files/{}", wheel_file_name(name)),
        ]
    });
    assert_eq!(*requested.lock(), expected.concat());
    for requirements in ["dice", "pips==1.0\nrequests"] {
        assert_eq!(save(&demo, "pips", requirements).status, 200);
        assert_responds(&demo, 2, "pips");
    }
    assert_eq!(requested.lock().len(), 4);
    // The index has no RPi.GPIO, so the runtime's module is used.
    let saved = save(&demo, "pips", "pips\ntokens\nRPi.GPIO>=0.7");
    assert_eq!(saved.status, 200, "{}", saved.text());
    let wheels = Vec::from_iter(requested.lock().drain(4..).filter(|path| path.ends_with(".whl")));
    assert_eq!(wheels, [format!("/files/{}", wheel_file_name("tokens"))]);

    let version = demo.function("game")["source"]["version"].clone();
    let fails = |requirements: &str, status: u16, reason: &str| {
        let response = save(&demo, "dice", requirements);
        let text = response.text();
        assert_eq!(response.status, status, "{requirements}: {text}");
        assert!(
            text.contains(reason) && !text.contains("secret"),
            "{requirements}: {text}"
        );
    };
    fails("dice\n--pre", 400, "line 2: pip options are not supported");
    fails("nothing", 400, "the package nothing was not found");
    fails("foreign", 400, "no wheel of foreign for Python 3.");
    fails("unbuilt", 400, "no wheel of unbuilt");
    fails("opencv-python", 400, "use opencv-python-headless");
    fails("forged", 502, "does not match its SHA-256");
    // The index lists this wheel but does not serve its content, so any attempt to download it would give 502 instead
    // of 400.
    fails("huge", 400, "100 MiB");
    fails("linked", 400, "depends on a URL");
    let closed = Reserved::new();
    set_index(&demo, &[&format!("http://anna:secret@{}/simple", closed.address)]);
    fails("nothing", 502, "cannot be reached");
    assert_eq!(demo.function("game")["source"]["version"], version);
    assert_responds(&demo, 2, "pips");
    assert!(!demo.diagnostics().contains("anna:secret"));

    prevent_installation(&demo);
    let path = format!("{WHEELS}/{}", wheel_file_name("cards"));
    assert!(
        demo.client()
            .send("PUT", &path, wheel("cards", ""))
            .status
            .is_success()
    );
    assert_eq!(save(&demo, "cards", "cards").status, 200);
    let all_report = |expected: Value| {
        let function = demo.wait_for_ready("game", 2);
        let mut placements = function["placements"].as_array()?.iter();
        placements
            .all(|placement| placement["reason_i18n"]["id"] == expected)
            .then_some(())
    };
    demo.wait("the reason", || all_report(json!("replicas.install-failed")));
    assert_eq!(demo.client().get("/function/game").text(), "pips");
    assert_eq!(save(&demo, "dice", "dice").status, 200);
    assert_responds(&demo, 2, "dice");
    demo.wait("no reason", || all_report(Value::Null));
}

#[test]
fn flask_comes_with_its_template_and_a_damaged_wheel_can_be_uploaded_again() {
    let demo = Demo::builder().nodes(1).start();
    set_index(&demo, &[]);
    let deployment = |files: Value| {
        let source = json!({"runtime": "python", "files": files});
        json!({"service": "game", "envVars": {"handler_template": "python3-flask"}, "source": source})
    };
    demo.deploy(deployment(
        json!({"handler.py": "def handle(req):\n    return 'plain'\n"}),
    ));
    let handler = json!({"handler.py": "import flask\ndef handle(req):\n    return flask.NAME\n"});
    let update = || {
        demo.client().send(
            "PUT",
            "/system/functions",
            deployment(handler.clone()).to_string(),
        )
    };
    let refusal = update().text();
    assert!(
        refusal.contains("no wheel of flask is stored") && refusal.contains("upload"),
        "{refusal}"
    );
    assert_responds(&demo, 1, "plain");

    let (path, flask) = (
        format!("{WHEELS}/{}", wheel_file_name("flask")),
        wheel("flask", ""),
    );
    let upload = || assert_eq!(demo.client().send("PUT", &path, flask.clone()).status, 204);
    upload();
    let stored = demo
        .node_file(&demo.leader(), "wheels")
        .join(hex(&Sha256::digest(&flask)));
    std::fs::write(&stored, "damaged").unwrap();
    assert!(update().text().contains("is damaged"));
    demo.wait("the problem", || {
        let problems = demo.client().get("/api/v1/problems").text();
        problems.contains("file-damaged:flask-1.0").then_some(())
    });
    assert_eq!(std::fs::read(&stored).unwrap(), b"damaged");

    upload();
    assert!(update().status.is_success());
    assert_responds(&demo, 1, "flask");
}

#[test]
fn uploaded_python_wheels_survive_backup_and_restore() {
    let demo = Demo::builder().nodes(3).controllers(3).start();
    set_index(&demo, &[]);
    let home = tempfile::tempdir().unwrap();
    let bramble = |args: &[&str]| {
        let mut command = Command::new(program());
        command
            .args(args)
            .current_dir(home.path())
            .env("OPENFAAS_URL", &demo.portal);
        let output = command
            .env("OPENFAAS_CONFIG", home.path().join("logins"))
            .output()
            .unwrap();
        assert!(output.status.success(), "{args:?}: {output:?}");
        String::from_utf8_lossy(&output.stdout).into_owned()
    };
    bramble(&["login", "-g", &demo.portal, "--password", &demo.password]);
    // The wheel is larger than one backup chunk.
    std::fs::write(
        home.path().join(wheel_file_name("dice")),
        wheel_with("dice", "", "dice/random", 1),
    )
    .unwrap();
    // As on Windows, no shell expands the wildcard.
    bramble(&["package", "upload", "dice-*.whl"]);

    for (name, content, status, reason) in [
        (
            "dice",
            wheel("dice", "Summary: other"),
            409,
            "conflicts with the stored wheel",
        ),
        ("evil", wheel_with("evil", "", "../evil", 0), 400, "unsafe path"),
        ("evil", wheel_with("evil", "", "/evil", 0), 400, "unsafe path"),
        (
            "evil",
            wheel_with("evil", "", "evil/zeros", 401),
            400,
            "unpacks to more than",
        ),
        ("evil", wheel("other", ""), 400, "a different package"),
        ("evil", b"not a zip".to_vec(), 400, "is damaged"),
    ] {
        let response = demo
            .client()
            .send("PUT", &format!("{WHEELS}/{}", wheel_file_name(name)), content);
        assert!(
            response.status == status && response.text().contains(reason),
            "{reason}: {}",
            response.text()
        );
    }

    std::fs::create_dir(home.path().join("game")).unwrap();
    for (name, text) in files("dice", "dice").as_object().unwrap() {
        std::fs::write(home.path().join("game").join(name), text.as_str().unwrap()).unwrap();
    }
    assert!(bramble(&["up", "game"]).contains("as source code"));
    assert_responds(&demo, 1, "dice");
    assert!(bramble(&["package", "list"]).contains("game.openfaas-fn"));
    assert!(
        save(&demo, "dice", "pips")
            .text()
            .contains("downloads are turned off")
    );
    let dice = format!("{WHEELS}/{}", wheel_file_name("dice"));
    assert_eq!(demo.client().send("DELETE", &dice, "").status, 409);

    // Unplug the leader, so that the backup must use another controller's copy of the wheel.
    let leader = demo.leader();
    let survivor = demo
        .node_names()
        .into_iter()
        .find(|node| *node != leader)
        .unwrap();
    let survivor = demo.node_client(&survivor);
    demo.plug("unplug", &leader);
    let passphrase = "green-otter-paper-violet";
    let backup = demo.wait("a backup", || {
        let body = json!({"passphrase": passphrase}).to_string();
        survivor
            .try_send("POST", "/api/v1/backup", body)
            .filter(|response| response.status == 200)
    });
    drop(demo);

    let fresh = Demo::builder().nodes(2).start();
    let admin = fresh.client().with("x-bramble-passphrase", passphrase);
    let restored = admin.post("/api/v1/restore?confirmed=true", backup.body);
    assert!(restored.text().contains("1 wheel"), "{}", restored.text());
    fresh.scale("game", 2);
    assert_responds(&fresh, 2, "dice");
    assert_eq!(admin.get("/api/v1/packages/index").json()["urls"], json!([]));
    assert_eq!(save(&fresh, "os", "").status, 200);
    fresh.wait("the previous version to release the wheel", || {
        (admin.send("DELETE", &dice, "").status == 204).then_some(())
    });
    assert_eq!(admin.get(WHEELS).json(), json!([]));
}
