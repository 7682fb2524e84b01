//! Lessons, Python functions and sandboxes in a [`Demo`] that runs on Docker.

use std::{
    fs,
    process::Command,
    thread,
    time::{Duration, Instant},
};

use serde_json::{Value, json};
use wait::Wait;

use crate::{
    browser::Browser,
    demo::{Client, Demo, STEP_TIMEOUT},
};

/// Runs the `docker` command, and returns its output.
pub fn docker(arguments: &[&str]) -> String {
    let output = Command::new("docker")
        .args(arguments)
        .output()
        .expect("docker is installed");
    assert!(output.status.success(), "docker {arguments:?}: {output:?}");
    String::from_utf8_lossy(&output.stdout).trim().to_owned()
}

/// Returns the request body that deploys a Python function.
pub fn python(name: &str, namespace: &str, code: &str) -> Value {
    json!({"service": name, "namespace": namespace, "source": {"runtime": "python", "files": {"handler.py": code}}})
}

/// Sends a request that must succeed.
pub fn change(client: &Client, method: &str, path: &str, body: &Value) {
    let response = client.send(method, path, body.to_string());
    assert!(
        response.status.is_success(),
        "{method} {path}: {}",
        response.text()
    );
}

/// Runs `work` for all `pupils` at once.
pub fn all_at_once(pupils: &[String], work: impl Fn(&str) + Sync) {
    thread::scope(|scope| {
        for pupil in pupils {
            scope.spawn(|| work(pupil));
        }
    });
}

/// Selects the three pictures that all pupils in the tests use, when the join page asks for them.
pub fn enter_pictures(device: &Browser) {
    for picture in ["cat", "moon", "crown"] {
        device.click(&format!("[data-picture={picture}]"));
    }
}

/// Chooses those pictures, and confirms them.
pub fn choose_pictures(device: &Browser) {
    enter_pictures(device);
    enter_pictures(device);
}

/// Opens a lesson that is not private, and lets the given number of pupils join it. Returns the lesson's
/// API path and the pupils' namespaces.
pub fn open_lesson(teacher: &Client, visitor: &Client, pupils: usize) -> (String, Vec<String>) {
    let text = |value: &Value| value.as_str().expect("the request succeeded").to_owned();
    let code = text(
        &teacher
            .post_json("/api/v1/lessons", &json!({"private": false}))
            .json()["code"],
    );
    let join = |number| {
        let request = json!({"code": code, "name": format!("Pupil {number}")});
        text(&visitor.post_json("/api/v1/join", &request).json()["namespace"])
    };
    (
        format!("/api/v1/lessons/{code}"),
        (1..=pupils).map(join).collect(),
    )
}

/// Returns a name that shows how a sandbox is used, or `None` for a container without a sandbox `key`.
fn sandbox_role(node: &str, key: Option<&str>) -> Option<String> {
    let sources = agent::files::sources::home(node.parse().ok()?);
    let folder = sources.with_file_name("sandboxes").join(key?);
    let labels: Value =
        serde_json::from_slice(&fs::read(folder.join("labels")).unwrap_or_default()).unwrap_or_default();
    let role = match labels["bramble.function"].as_str() {
        Some(function) => format!(
            "{}-{}",
            function.split('.').next()?,
            labels["bramble.replica"].as_str()?
        ),
        None if folder.join("used").exists() => "reused".to_owned(),
        None if folder.join("clean").exists() => "sandbox".to_owned(),
        None => "changing".to_owned(),
    };
    Some(format!("bramble-{role}-"))
}

impl Demo {
    /// Calls [`open_lesson`] as the admin.
    pub fn open_lesson(&self, pupils: usize) -> (String, Vec<String>) {
        open_lesson(&self.client(), &Client::new(&self.portal), pupils)
    }

    /// Returns, for each node, the ids of the running containers whose names start with `bramble-` followed by
    /// `prefix`. A sandbox counts as named after its replica. A vacant one counts as `sandbox-`, or as `reused-` after use.
    pub fn containers(&self, prefix: &str) -> Vec<Vec<String>> {
        let of_node = |node: &Value| {
            let node = node["id"].as_str().expect("nodes have ids");
            let label = format!("--filter=label=bramble.node={node}");
            let format = r#"--format={{.ID}} {{.Names}} {{.Label "bramble.sandbox"}}"#;
            let select = |line: &str| {
                let mut words = line.split_whitespace();
                let (id, name) = (words.next()?, words.next()?);
                let name = sandbox_role(node, words.next()).unwrap_or_else(|| name.to_owned());
                name.starts_with(&format!("bramble-{prefix}"))
                    .then(|| id.to_owned())
            };
            let listed = docker(&["ps", "--no-trunc", format, &label]);
            listed.lines().filter_map(select).collect()
        };
        self.nodes().iter().map(of_node).collect()
    }

    /// Waits until every node has a container, and no container has started or stopped for three seconds.
    pub fn wait_for_stable_containers(&self) {
        let (mut known, mut since) = (Vec::new(), Instant::now());
        let wait = Wait::up_to(3 * STEP_TIMEOUT).every(Duration::from_secs(5));
        wait.until("the containers to stop changing", || {
            let current = self.containers("");
            // A node without containers may still be building its first image.
            if current != known || current.iter().any(Vec::is_empty) {
                (known, since) = (current, Instant::now());
            }
            since.elapsed() > Duration::from_secs(3)
        });
    }

    /// Waits until every node has at least `count` unused sandboxes, and returns their ids.
    pub fn wait_for_sandboxes(&self, count: usize) -> Vec<String> {
        // This is slow, because the runtime's image is built first and sandboxes start one at a time. Frequent polling
        // would slow it further.
        let wait = Wait::up_to(3 * STEP_TIMEOUT).every(Duration::from_secs(2));
        wait.until(&format!("{count} sandboxes on each node"), || {
            let nodes = self.containers("sandbox-");
            if nodes.iter().all(|ids| ids.len() >= count) {
                Ok(nodes.concat())
            } else {
                Err(nodes)
            }
        })
    }
}
