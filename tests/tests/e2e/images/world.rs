//! Nodes with separate Docker Engines, and therefore separate image stores.

use std::{
    fs::{self, File},
    net::SocketAddr,
    path::PathBuf,
    process::{Child, Command, Stdio},
    time::Duration,
};

use api::text::hex;
use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};
use sha2::{Digest, Sha256};
use tests::{
    demo::{Client, TestResponse, program},
    docker::DockerEngine,
    reserved::Reserved,
};
use transport::NodeKey;
use wait::Wait;

pub(crate) const PASSWORD: &str = "correct horse";

/// A node and its Docker Engine.
pub(crate) struct Node {
    pub(crate) name: String,
    pub(crate) http: SocketAddr,
    node_port: SocketAddr,
    pub(crate) engine: DockerEngine,
    child: Option<Child>,
    folder: PathBuf,
    _reserved: [Reserved; 2],
}

pub(crate) struct World {
    pub(crate) nodes: Vec<Node>,
    pub(crate) folder: tempfile::TempDir,
    had_docker0: bool,
}

/// Whether this computer's own Docker has its default bridge, which the nodes' engines must not delete.
fn has_docker0() -> bool {
    fs::exists("/sys/class/net/docker0").unwrap()
}

fn terminate(child: &mut Child) {
    if let Some(pid) = i32::try_from(child.id()).ok().and_then(Pid::from_raw) {
        _ = kill_process(pid, Signal::TERM);
    }
    _ = child.wait();
}

impl World {
    /// Starts this many nodes. Only the first runs a controller.
    pub(crate) fn start(nodes: usize) -> Self {
        Self::start_with(nodes, |_| {})
    }

    /// Like [`Self::start`], but passes each engine to `configure` before its node starts.
    pub(crate) fn start_with(nodes: usize, configure: impl Fn(&mut DockerEngine)) -> Self {
        let folder = tempfile::Builder::new()
            .prefix("bramble-images-")
            .tempdir_in("/tmp")
            .unwrap();
        let had_docker0 = has_docker0();
        let engines: Vec<_> = (0..nodes)
            .map(|number| {
                DockerEngine::start_on_this_computer(folder.path().join(format!("d{number}")), number)
            })
            .collect();
        let prepared: Vec<_> = (0..nodes)
            .map(|number| {
                let key = NodeKey::generate().unwrap();
                let state = folder.path().join(format!("n{number}"));
                key.save(&state.join("identity")).unwrap();
                (key.id(), state, [Reserved::new(), Reserved::new()])
            })
            .collect();
        let peers: Vec<_> = prepared
            .iter()
            .map(|(.., [_, node_port])| node_port.address.to_string())
            .collect();
        let nodes = engines.into_iter().zip(prepared).map(|(mut engine, prepared)| {
            let (id, state, reserved) = prepared;
            let name = format!("pi-4b-{}", id.tail());
            let card = format!(
                "node_name = \"{name}\"\njoin_key = \"five random words are good\"\npeers = {}\nengine = \"docker\"\n\
                 docker = \"{}\"\n",
                json!(peers),
                engine.address(),
            );
            fs::write(state.join("bramble.toml"), card).unwrap();
            engine.wait();
            configure(&mut engine);
            Node {
                name,
                http: reserved[0].address,
                node_port: reserved[1].address,
                engine,
                child: None,
                folder: state,
                _reserved: reserved,
            }
        });
        let mut world = Self {
            nodes: nodes.collect(),
            folder,
            had_docker0,
        };
        // Start the first node alone, so that it founds the bramble.
        world.nodes[0].start();
        world.wait("the first node to lead", |world| {
            let body = json!({"count": 1}).to_string();
            let response = world.client(0).try_send("PUT", "/api/v1/controllers", body)?;
            (response.status == 204).then_some(())
        });
        for node in world.nodes.iter_mut().skip(1) {
            node.start();
        }
        let total = world.nodes.len();
        world.wait("all nodes to be up and to run Docker", |world| {
            let nodes = world.client(0).try_send("GET", "/api/v1/nodes", "")?.json();
            let up = nodes.as_array()?.iter().filter(|node| {
                // Ignore other warnings, because a busy test machine can trigger the slow card warning.
                let without_docker = node["warnings"].to_string().contains("Docker");
                node["phase"] == "up" && !without_docker
            });
            (up.count() == total).then_some(())
        });
        world
    }

    pub(crate) fn client(&self, node: usize) -> Client {
        Client::new(&format!("http://{}", self.nodes[node].http))
            .signed_in("admin", PASSWORD)
            .showing_errors()
    }

    /// Runs a `bramble` command against a node. Returns whether it succeeded, and its output.
    pub(crate) fn bramble(&self, node: usize, args: &[&str]) -> (bool, String) {
        self.bramble_with(&self.nodes[node].engine, node, args)
    }

    /// Like [`Self::bramble`], with a Docker context that points to `engine`.
    pub(crate) fn bramble_with(&self, engine: &DockerEngine, node: usize, args: &[&str]) -> (bool, String) {
        let url = format!("http://{}", self.nodes[node].http);
        let docker_config = self.folder.path().join(format!("docker-client-{node}"));
        let context = docker_config
            .join("contexts/meta")
            .join(hex(&Sha256::digest("laptop")));
        let host = engine.address();
        let meta = json!({"Name": "laptop", "Metadata": {}, "Endpoints": {"docker": {"Host": host}}});
        fs::create_dir_all(&context).unwrap();
        fs::write(context.join("meta.json"), meta.to_string()).unwrap();
        let run = |args: &[&str]| {
            let mut command = Command::new(program());
            command
                .args(args)
                .args(["--gateway", &url])
                .env("OPENFAAS_CONFIG", self.folder.path())
                .env("DOCKER_CONFIG", &docker_config)
                .env("DOCKER_CONTEXT", "laptop")
                .env_remove("DOCKER_HOST")
                .env_remove("OPENFAAS_URL");
            command
        };
        let signed_in = run(&["login", "--username", "admin", "--password", PASSWORD])
            .output()
            .unwrap();
        assert!(
            signed_in.status.success(),
            "{}",
            String::from_utf8_lossy(&signed_in.stderr)
        );
        let output = run(args).output().unwrap();
        let text = [output.stdout, output.stderr].concat();
        (
            output.status.success(),
            String::from_utf8_lossy(&text).into_owned(),
        )
    }

    /// Uploads an image archive through a node's API.
    pub(crate) fn push(&self, node: usize, archive: Vec<u8>) -> TestResponse {
        self.client(node).send("POST", "/api/v1/images", archive)
    }

    pub(crate) fn deploy(&self, name: &str, image: &str, extra_fields: &Value) {
        let mut deployment = json!({"service": name, "image": image});
        for (key, value) in extra_fields.as_object().into_iter().flatten() {
            deployment[key] = value.clone();
        }
        let response = self.client(0).post_json("/system/functions", &deployment);
        let response = match response.status.as_u16() {
            409 => self
                .client(0)
                .send("PUT", "/system/functions", deployment.to_string()),
            _ => response,
        };
        assert_eq!(response.status, 202, "{}", response.text());
    }

    pub(crate) fn scale(&self, name: &str, replicas: usize) {
        let body = json!({"serviceName": name, "replicas": replicas});
        let response = self
            .client(0)
            .post_json(&format!("/system/scale-function/{name}"), &body);
        assert_eq!(response.status, 202, "{}", response.text());
    }

    /// Returns the function's status, or null while the controller is restarting.
    pub(crate) fn function(&self, name: &str) -> Value {
        let path = format!("/api/v1/functions/openfaas-fn/{name}");
        let response = self.client(0).try_send("GET", &path, "");
        response.map_or(Value::Null, |response| response.json())
    }

    /// Waits until the function has exactly this many replicas, all of them ready.
    pub(crate) fn wait_for_ready(&self, name: &str, replicas: usize) {
        self.wait(&format!("{replicas} replicas of {name}"), |world| {
            let function = world.function(name);
            let placements = function["placements"].as_array()?;
            let ready = placements
                .iter()
                .filter(|placement| placement["phase"] == "ready")
                .count();
            (ready == replicas && placements.len() == replicas).then_some(())
        });
    }

    /// Calls the function, and returns the response body.
    pub(crate) fn call(&self, name: &str) -> String {
        self.client(0).get(&format!("/function/{name}")).text()
    }

    pub(crate) fn image(&self, name: &str) -> Option<Value> {
        let images = self.client(0).get("/api/v1/images").json();
        images
            .as_array()?
            .iter()
            .find(|image| image["name"] == name)
            .cloned()
    }

    pub(crate) fn wait<T>(&self, what: &str, mut check: impl FnMut(&Self) -> Option<T>) -> T {
        // Large images take minutes when several engines share a busy disk.
        Wait::up_to(Duration::from_secs(300)).until_or_explain(what, || check(self), || self.recent_logs())
    }

    fn recent_logs(&self) -> String {
        let mut story = String::new();
        for node in &self.nodes {
            let log = node.log();
            let lines: Vec<&str> = log.lines().collect();
            story += &format!(
                "── {}\n{}\n",
                node.name,
                lines[lines.len().saturating_sub(25)..].join("\n")
            );
        }
        story
    }
}

impl Node {
    pub(crate) fn start(&mut self) {
        let log = File::options()
            .create(true)
            .append(true)
            .open(self.folder.join("log"))
            .unwrap();
        let child = Command::new(program())
            .arg("node")
            .args(["--no-multicast", "--brisk", "--state"])
            .arg(&self.folder)
            .arg("--settings")
            .arg(self.folder.join("bramble.toml"))
            .args(["--http", &self.http.to_string()])
            .args(["--node-port", &self.node_port.to_string()])
            .env("BRAMBLE_ADMIN_PASSWORD", PASSWORD)
            .env("BRAMBLE_BUILTIN_DIR", tests::docker::builtin_dir())
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(log)
            .spawn()
            .unwrap();
        self.child = Some(child);
    }

    /// Removes everything that the node created outside its folder, as uninstalling the package does. Returns the error
    /// output.
    pub(crate) fn clear(&self) -> String {
        let output = Command::new(program())
            .args(["node", "--clear", "--state"])
            .arg(&self.folder)
            .arg("--settings")
            .arg(self.folder.join("bramble.toml"))
            .output()
            .unwrap();
        assert!(output.status.success(), "{output:?}");
        String::from_utf8_lossy(&output.stderr).into_owned()
    }

    /// Kills the process immediately, like a power cut. Containers keep running.
    pub(crate) fn kill(&mut self) {
        let mut child = self.child.take().unwrap();
        child.kill().unwrap();
        child.wait().unwrap();
    }

    pub(crate) fn log(&self) -> String {
        fs::read_to_string(self.folder.join("log")).unwrap_or_default()
    }
}

impl Drop for World {
    fn drop(&mut self) {
        if std::thread::panicking() {
            eprintln!("{}", self.recent_logs());
        }
        for node in &mut self.nodes {
            if let Some(mut child) = node.child.take() {
                terminate(&mut child);
            }
        }
        if self.had_docker0 && !std::thread::panicking() {
            assert!(has_docker0(), "an engine has deleted docker0");
        }
    }
}
