//! Starts `bramble demo` for the end-to-end tests.
//!
//! The binary, its node processes and, if Docker is available, their containers are all real. Dropping a [`Demo`] stops it
//! as Ctrl-C does.

use std::{
    ffi::{OsStr, OsString},
    io::{BufRead, BufReader},
    path::{Path, PathBuf},
    process::{Child, Command, Stdio},
    sync::{Arc, mpsc},
    thread,
    time::{Duration, Instant},
};

use fixtures::programs::target_dir;
use parking_lot::Mutex;
use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;
use wait::{Check, Wait};

pub use crate::http_client::{Client, TestResponse};

/// The time limit for any single wait on a bramble in a test.
pub const STEP_TIMEOUT: Duration = wait::LIMIT;

/// Returns the engine for this test run: `process` if `BRAMBLE_TEST_WITHOUT_DOCKER` is set, and otherwise `docker`.
pub fn engine() -> &'static str {
    if std::env::var_os("BRAMBLE_TEST_WITHOUT_DOCKER").is_some() {
        "process"
    } else {
        "docker"
    }
}

/// Returns the path of the `bramble` program.
pub fn program() -> PathBuf {
    let path = target_dir().join("bramble");
    assert!(
        path.exists(),
        "{} is not built: run `make test`, or `make build` first",
        path.display()
    );
    path
}

/// Returns a command that runs `bramble` as it would run on `host`, one of the computers that `scripts/as-host` imitates.
pub fn program_on(host: &str) -> Command {
    let mut command = Command::new(Path::new(env!("CARGO_MANIFEST_DIR")).join("../scripts/as-host"));
    command.arg(host).arg(program());
    command
}

/// Starts and stops a demo in `data`, and returns its node folders. Files added with [`write_machine_files`] take
/// effect when the demo restarts.
pub fn node_folders(data: &Path, nodes: u16) -> Vec<PathBuf> {
    let demo = Demo::builder().data(data).nodes(nodes).engine("process").start();
    let names = demo.node_names();
    demo.end();
    names.iter().map(|name| data.join("nodes").join(name)).collect()
}

/// Writes simulated kernel files, such as those in `/proc` and `/sys`, for a virtual Pi.
pub fn write_machine_files(node_folder: &Path, files: &[(&str, &str)]) {
    for (file, text) in files {
        let path = node_folder.join("machine").join(file);
        let folder = path.parent().expect("the path has a parent");
        std::fs::create_dir_all(folder).expect("the folder can be made");
        std::fs::write(path, text).expect("the file can be written");
    }
}

/// A running demo.
#[derive(Debug)]
pub struct Demo {
    child: Child,
    /// The portal's address.
    pub portal: String,
    /// The admin's password.
    pub password: String,
    /// The value of the `Engine:` line in the demo's output.
    pub engine: String,
    /// The data folder.
    pub data: PathBuf,
    lines: Arc<Mutex<Vec<String>>>,
    _temporary: Option<tempfile::TempDir>,
}

/// Configures and starts a [`Demo`].
#[derive(Debug, Default)]
pub struct DemoBuilder {
    data: Option<PathBuf>,
    password: Option<String>,
    nodes: Option<u16>,
    engine: Option<&'static str>,
    command: Option<Command>,
    controllers: Option<u8>,
    pub(crate) cpu: Option<String>,
    env: Vec<(&'static str, OsString)>,
}

impl DemoBuilder {
    /// Sets the nodes' shares of the CPU, as `--cpu` does. The default is `off`.
    pub fn cpu(mut self, shares: &str) -> Self {
        self.cpu = Some(shares.to_owned());
        self
    }

    /// Sets an environment variable for the demo and its nodes.
    pub fn env(mut self, name: &'static str, value: impl AsRef<OsStr>) -> Self {
        self.env.push((name, value.as_ref().to_owned()));
        self
    }

    /// Sets the number of controllers. The default is one.
    pub fn controllers(mut self, controllers: u8) -> Self {
        self.controllers = Some(controllers);
        self
    }

    /// Runs the given `bramble` program instead of this build's.
    pub fn program(self, program: &Path) -> Self {
        self.command(Command::new(program))
    }

    /// Runs the given command instead of this build's `bramble`.
    pub fn command(mut self, command: Command) -> Self {
        self.command = Some(command);
        self
    }

    /// Uses `data` as the data folder, instead of a temporary one.
    pub fn data(mut self, data: &Path) -> Self {
        self.data = Some(data.to_owned());
        self
    }

    /// Sets the admin password.
    pub fn password(mut self, password: &str) -> Self {
        self.password = Some(password.to_owned());
        self
    }

    /// Sets the number of nodes.
    pub fn nodes(mut self, nodes: u16) -> Self {
        self.nodes = Some(nodes);
        self
    }

    /// Overrides the test run's default engine.
    pub fn engine(mut self, engine: &'static str) -> Self {
        self.engine = Some(engine);
        self
    }

    /// Starts the demo, and waits until all plugged-in nodes are up. Returns earlier if the demo reports that too many
    /// nodes are unplugged to elect a leader.
    pub fn start(self) -> Demo {
        let temporary = self
            .data
            .is_none()
            .then(|| tempfile::tempdir().expect("a folder can be made"));
        let data = self
            .data
            .unwrap_or_else(|| temporary.as_ref().expect("made above").path().to_owned());
        let mut command = self.command.unwrap_or_else(|| Command::new(program()));
        command
            .args([
                "demo",
                "--listen",
                "127.0.0.1:0",
                "--engine",
                self.engine.unwrap_or_else(engine),
            ])
            .arg("--data")
            .arg(&data)
            .args(["--nodes", &self.nodes.unwrap_or(4).to_string()])
            .args(["--controllers", &self.controllers.unwrap_or(1).to_string()])
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .env("BRAMBLE_CPU_SHARES", self.cpu.as_deref().unwrap_or("off"))
            .envs(self.env)
            .env_remove("BRAMBLE_ADMIN_PASSWORD");
        if let Some(password) = &self.password {
            command.env("BRAMBLE_ADMIN_PASSWORD", password);
        }
        let mut child = command.spawn().expect("the demo starts");
        let (lines, receiver) = read_lines(child.stdout.take().expect("piped above"));
        let mut demo = Demo {
            child,
            portal: String::new(),
            password: String::new(),
            engine: String::new(),
            data,
            lines,
            _temporary: temporary,
        };
        let deadline = Instant::now() + STEP_TIMEOUT;
        loop {
            let remaining = deadline.saturating_duration_since(Instant::now());
            let line = receiver
                .recv_timeout(remaining)
                .unwrap_or_else(|_| panic!("the demo is not ready: {}", demo.diagnostics()));
            match line.split_once(": ") {
                Some(("Portal", portal)) => demo.portal = portal.to_owned(),
                Some(("Password", password)) => demo.password = password.to_owned(),
                Some(("Engine", engine)) => demo.engine = engine.to_owned(),
                _ if line.starts_with("Ready after") || line.starts_with("Too many nodes are unplugged") => {
                    return demo;
                }
                _ => {}
            }
        }
    }
}

fn read_lines(
    output: impl std::io::Read + Send + 'static,
) -> (Arc<Mutex<Vec<String>>>, mpsc::Receiver<String>) {
    let lines = Arc::new(Mutex::new(Vec::new()));
    let (sender, receiver) = mpsc::channel();
    let stored = Arc::clone(&lines);
    thread::spawn(move || {
        for line in BufReader::new(output).lines().map_while(Result::ok) {
            stored.lock().push(line.clone());
            // Ignore send errors, because the receiver is dropped once the demo is ready.
            _ = sender.send(line);
        }
    });
    (lines, receiver)
}

impl Demo {
    /// Returns a builder with default settings.
    pub fn builder() -> DemoBuilder {
        DemoBuilder::default()
    }

    /// Starts four nodes on the test run's default engine.
    pub fn start() -> Self {
        Self::builder().start()
    }

    /// Returns the demo's output and the tail of each node's log.
    pub fn diagnostics(&self) -> String {
        let mut story = self.lines.lock().join("\n");
        for name in self.node_names() {
            let log = std::fs::read_to_string(self.node_file(&name, "log")).unwrap_or_default();
            let tail: Vec<&str> = log.lines().rev().take(15).collect();
            story.push_str(&format!("\n── {name}\n"));
            story.extend(tail.into_iter().rev().flat_map(|line| [line, "\n"]));
        }
        story
    }

    /// Returns the node names, sorted.
    pub fn node_names(&self) -> Vec<String> {
        let Ok(entries) = std::fs::read_dir(self.data.join("nodes")) else {
            return Vec::new();
        };
        let mut names: Vec<String> = entries
            .flatten()
            .map(|entry| entry.file_name().to_string_lossy().into_owned())
            .collect();
        names.sort();
        names
    }

    /// Returns the path of a file in a node's folder.
    pub fn node_file(&self, node: &str, file: &str) -> PathBuf {
        self.data.join("nodes").join(node).join(file)
    }

    /// Waits for a node to start, and returns its process id.
    pub fn pid(&self, node: &str) -> i32 {
        wait_for(&format!("{node} to run"), || {
            std::fs::read_to_string(self.node_file(node, "pid"))
                .ok()?
                .trim()
                .parse()
                .ok()
        })
    }

    /// Returns a client that is signed in as admin, and therefore sees why calls fail.
    pub fn client(&self) -> Client {
        Client::new(&self.portal)
            .signed_in("admin", &self.password)
            .showing_errors()
    }

    /// Returns a client for one node, signed in as admin.
    pub fn node_client(&self, node: &str) -> Client {
        self.node_visitor(node)
            .signed_in("admin", &self.password)
            .showing_errors()
    }

    /// Returns a client for one node, without credentials.
    pub fn node_visitor(&self, node: &str) -> Client {
        let address = wait_for(&format!("{node} to have an address"), || {
            std::fs::read_to_string(self.node_file(node, "http")).ok()
        });
        Client::new(address.trim())
    }

    /// Returns all nodes from the API.
    pub fn nodes(&self) -> Vec<Value> {
        let response = self.client().get("/api/v1/nodes");
        response.json().as_array().cloned().unwrap_or_default()
    }

    /// Returns the leader's name.
    pub fn leader(&self) -> String {
        let leader = self
            .nodes()
            .into_iter()
            .find(|node| node["leader"] == true)
            .expect("there is a leader");
        leader["name"].as_str().expect("nodes have names").to_owned()
    }

    /// Returns a function's details from `/api/v1/functions`.
    pub fn function(&self, name: &str) -> Value {
        self.client()
            .get(&format!("/api/v1/functions/openfaas-fn/{name}"))
            .json()
    }

    /// Deploys from JSON and waits until one replica is ready.
    pub fn deploy(&self, deployment: Value) {
        let response = self.client().post_json("/system/functions", &deployment);
        assert_eq!(response.status, 202, "{}", response.text());
        // A task has no replicas until it runs.
        if deployment["annotations"]["bramble.task"] != "true" {
            self.wait_for_ready(deployment["service"].as_str().expect("deployments have names"), 1);
        }
    }

    /// Sets the number of replicas.
    pub fn scale(&self, name: &str, replicas: u32) {
        let body = serde_json::json!({"serviceName": name, "replicas": replicas});
        let response = self
            .client()
            .post_json(&format!("/system/scale-function/{name}"), &body);
        assert_eq!(response.status, 202, "{}", response.text());
    }

    /// Waits until exactly this many replicas are ready and no others exist.
    pub fn wait_for_ready(&self, name: &str, replicas: usize) -> Value {
        self.wait(&format!("{name} to have {replicas} ready replicas"), || {
            let function = self.function(name);
            let placements = function["placements"].as_array()?;
            let ready = placements
                .iter()
                .filter(|placement| placement["phase"] == "ready")
                .count();
            (ready == replicas && placements.len() == replicas).then_some(function.clone())
        })
    }

    /// Runs `bramble demo unplug NAME` or `plug`.
    pub fn plug(&self, action: &str, node: &str) {
        let status = Command::new(program())
            .args(["demo", action, node, "--data"])
            .arg(&self.data)
            .stdout(Stdio::null())
            .status()
            .expect("bramble runs");
        assert!(status.success(), "bramble demo {action} {node}: {status}");
    }

    /// Waits until `check` succeeds. On a timeout, prints the demo's output.
    #[track_caller]
    pub fn wait<C: Check>(&self, what: &str, check: impl FnMut() -> C) -> C::Value {
        Wait::up_to(STEP_TIMEOUT).until_or_explain(what, check, || self.diagnostics())
    }

    /// Stops the demo as Ctrl-C does, and returns its exit code.
    pub fn end(mut self) -> Option<i32> {
        self.interrupt()
    }

    fn interrupt(&mut self) -> Option<i32> {
        if let Ok(Some(status)) = self.child.try_wait() {
            return status.code();
        }
        let pid = i32::try_from(self.child.id()).ok().and_then(Pid::from_raw)?;
        _ = kill_process(pid, Signal::INT);
        self.child.wait().ok()?.code()
    }
}

impl Drop for Demo {
    fn drop(&mut self) {
        if thread::panicking() {
            eprintln!("{}", self.diagnostics());
        }
        self.interrupt();
    }
}

/// Waits until `check` succeeds, polling often enough to observe short-lived states.
#[track_caller]
pub fn wait_for<C: Check>(what: &str, check: impl FnMut() -> C) -> C::Value {
    Wait::up_to(STEP_TIMEOUT)
        .every(Duration::from_millis(30))
        .until(what, check)
}
