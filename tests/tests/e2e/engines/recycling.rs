//! Reuse of one sandbox by several functions, on real containers.

use std::{fs, thread};

use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};
use tests::{
    classroom::{change, python},
    demo::{Client, Demo},
};

/// A handler that deliberately leaves behind files, processes, sockets and log output, and then runs the code in the
/// request.
const UNTIDY: &str = r#"
import bramble, os, resource, socket, struct, time

def handle(event, context):
    print("untidy line", "x" * 40000, "untidy end", flush=True)
    bramble.kv.add("untidy")
    os.makedirs("/tmp/.bramble/runs/untidy/locked", 0, exist_ok=True)
    for folder in "/tmp", "/dev/shm", "/dev/mqueue":
        os.open(folder + "/untidy", os.O_CREAT)
    connection = socket.create_connection(("gateway", 8080))
    if os.fork() == 0:
        os.setsid()
        server = socket.create_server(("", 0))
        for pipe in "start", "stop", "vacant":
            os.open("/run/sandbox/" + pipe, os.O_RDONLY | os.O_NONBLOCK)
        time.sleep(600)
    exec(event.body)
    return socket.gethostname()
"#;

/// A handler that reports the state in which it found its sandbox at load time.
const INSPECTOR: &str = r#"
import bramble, os, resource, socket, time

def read(path):
    try:
        return open(path, errors="replace").read()
    except OSError as error:
        return error.strerror

def others():
    return [pid for pid in os.listdir("/proc") if pid.isdigit() and int(pid) not in (1, os.getpid())]

needle = "un" + "tidy"
roots = "/tmp", "/dev/shm", "/dev/mqueue", "/var/openfaas/secrets", "/home/app/function", "/run/sandbox"
paths = [f"{folder}/{name}" for root in roots for folder, *names in os.walk(root) for name in sum(names, [])]
sockets = [line.split() for line in read("/proc/net/tcp").splitlines()[1:]]
limits = "/sys/fs/cgroup/memory.max", "/sys/fs/cgroup/memory/memory.limit_in_bytes"
# A parent interpreter may stay, and its memory is added to the limit. Unlike a function's processes, it is unreadable.
parent = [pid for pid in others() if read(f"/proc/{pid}/environ") == "Permission denied"][:1]
# The parent forks twice, and the process in between may still exist.
while parent and any(f"PPid:\t{parent[0]}\n" in read(f"/proc/{pid}/status") for pid in others()):
    time.sleep(0.01)
limit = int(read(next(filter(os.path.exists, limits)))) >> 20
found = {
    "files": [path for path in paths if needle in path or os.path.isfile(path) and needle in read(path)],
    "processes": [pid for pid in others() if pid not in parent],
    "variables": needle in str(os.environ) + read("/proc/1/cmdline"),
    "connections": [row[2] for row in sockets if row[2].endswith(":1F90")],
    "shared memory": read("/proc/sysvipc/shm").splitlines()[1:],
    "watchdog's memory": read("/proc/1/mem"),
    "key": bramble.kv.get(needle),
    "limits": [limit - limit % 25 if parent else limit, resource.getrlimit(resource.RLIMIT_NOFILE)[0]],
    "node": os.strerror(socket.socket().connect_ex(("gateway", 9))),
}

def handle(event, context):
    print("inspected", flush=True)
    return {"body": {"sandbox": socket.gethostname(), "found": found}}
"#;

/// A node with two namespaces, whose functions cannot reach the local network.
struct Lab {
    demo: Demo,
    client: Client,
}

impl Lab {
    fn start() -> Self {
        let demo = Demo::builder().nodes(1).engine("docker").start();
        let client = demo.client();
        for name in ["lab", "other"] {
            let namespace = json!({"name": name, "annotations": {"openfaas": "1"}});
            change(&client, "POST", "/system/namespace/", &namespace);
        }
        Self { demo, client }
    }

    /// Deploys a function that may sleep, and that requests so much memory that only one such function can run on the
    /// node at a time.
    fn deploy(&self, mut function: Value) {
        function["labels"] = json!({"com.openfaas.scale.zero": "true", "com.openfaas.scale.max": "1"});
        function["requests"] = json!({"memory": "500Mi"});
        function["limits"] = json!({"memory": "500Mi"});
        change(&self.client, "POST", "/system/functions", &function);
        let [namespace, name] = ["namespace", "service"].map(|field| function[field].as_str().unwrap());
        self.demo.wait("the function to be ready", || {
            let function = self
                .client
                .get(&format!("/api/v1/functions/{namespace}/{name}"))
                .json();
            function["placements"][0]["phase"] == "ready"
        });
    }

    fn call(&self, function: &str, body: &str) -> String {
        let response = self
            .client
            .post(&format!("/function/{function}"), body.to_owned());
        assert_eq!(response.status, 200, "{function}: {}", response.text());
        response.text().to_owned()
    }

    /// Asserts that the `inspector` function in `namespace` finds no trace of the `untidy` function. Returns whether
    /// both ran in the same sandbox.
    fn inherits_sandbox(&self, namespace: &str, code: &str) -> bool {
        let sandbox = self.call("untidy.lab", code);
        let report: Value = serde_json::from_str(&self.call(&format!("inspector.{namespace}"), "")).unwrap();
        let clean = json!({
            "files": [], "processes": [], "variables": false, "connections": [], "shared memory": [],
            "watchdog's memory": "Permission denied", "key": null, "limits": [500, 1024], "node": "No route to host",
        });
        assert_eq!(report["found"], clean, "after `{code}`");
        report["sandbox"] == sandbox
    }

    fn log(&self, name: &str, expected: &str) -> String {
        self.demo.wait(expected, || {
            let log = self
                .client
                .get(&format!("/system/logs?name={name}&namespace=lab"));
            Some(log.text().to_owned()).filter(|log| log.contains(expected))
        })
    }
}

#[test]
fn recycled_sandbox_has_no_trace_of_its_previous_function() {
    let lab = Lab::start();
    let secret = json!({"name": "word", "namespace": "lab", "value": "untidy word"});
    change(&lab.client, "POST", "/system/secrets", &secret);
    let mut untidy = python("untidy", "lab", UNTIDY);
    untidy["secrets"] = json!(["word"]);
    untidy["envVars"] = json!({"GREETING": "untidy"});
    lab.deploy(untidy);
    lab.deploy(python("inspector", "lab", INSPECTOR));
    lab.deploy(python("inspector", "other", INSPECTOR));

    // On a busy machine, the clean-up can time out, and the node then uses another sandbox.
    for _ in 0..2 {
        lab.demo
            .wait("a recycled sandbox", || lab.inherits_sandbox("lab", ""));
        let log = lab.log("inspector", "inspected");
        assert!(!log.contains("untidy") && !log.contains("xxx"), "{log}");
    }
    lab.call("untidy.lab", "");
    assert!(!lab.log("untidy", "untidy end").contains("inspected"));

    assert!(!lab.inherits_sandbox("other", ""));
    for code in [
        "resource.prlimit(1, resource.RLIMIT_NOFILE, (100, 100))",
        "os.sched_setscheduler(1, os.SCHED_BATCH, os.sched_param(0))",
        "import ctypes; assert ctypes.CDLL(None).shmget(7, 4096, 0o1600) >= 0",
    ] {
        assert!(!lab.inherits_sandbox("lab", code), "{code}");
    }

    // `untidy` pipelines two requests. The first wakes `inspector`, which unloads `untidy`. The node therefore reads
    // the second request only after `inspector` has taken over the sandbox's IP address.
    let late = r#"
connection.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
connection.sendall(b"GET /function/inspector.lab HTTP/1.1\r\nHost: gateway\r\n\r\n"
    b"PUT /kv/untidy HTTP/1.1\r\nHost: gateway\r\nContent-Length: 1\r\n\r\n1")
"#;
    lab.inherits_sandbox("lab", late);
    lab.inherits_sandbox("lab", "");
}

mod long {
    use super::*;

    #[test]
    fn recycled_sandboxes_run_each_functions_current_code() {
        let lab = Lab::start();
        let code = |word: &str| format!("import bramble\nprint('{word}', bramble.kv.add('calls'))");
        for name in ["a", "b", "c"] {
            lab.deploy(python(name, "lab", &code(name)));
        }
        let call_all = |words: [&str; 3], first: u32| {
            thread::scope(|scope| {
                for (function, word) in ["a.lab", "b.lab", "c.lab"].into_iter().zip(words) {
                    let lab = &lab;
                    scope.spawn(move || {
                        for count in first..first + 8 {
                            assert_eq!(lab.call(function, ""), format!("{word} {count}\n"));
                        }
                    });
                }
            });
        };
        call_all(["a", "b", "c"], 1);

        let source = json!({"files": {"handler.py": code("edited")}});
        change(&lab.client, "PUT", "/api/v1/functions/lab/b/source", &source);
        let node = lab.demo.leader();
        let agent = lab.demo.pid(&node);
        kill_process(Pid::from_raw(agent).unwrap(), Signal::KILL).unwrap();
        lab.demo.wait("the node to restart", || {
            let response = lab.client.try_send("GET", "/system/functions", "")?;
            (lab.demo.pid(&node) != agent && response.status == 200).then_some(())
        });
        // Starting `d` unloads function `b`, which then needs its edited code in order to start again.
        lab.deploy(python("d", "lab", "print('d')"));
        assert_eq!(lab.call("d.lab", ""), "d\n");
        call_all(["a", "edited", "c"], 9);
        let log = fs::read_to_string(lab.demo.node_file(&node, "log")).unwrap();
        assert!(!log.contains("replica=r5"), "{log}");

        let passphrase = "green-otter-paper-violet";
        let backup = lab
            .client
            .post("/api/v1/backup", json!({"passphrase": passphrase}).to_string());
        for name in ["a", "b", "c"] {
            change(
                &lab.client,
                "DELETE",
                "/system/functions",
                &json!({"functionName": name, "namespace": "lab"}),
            );
        }
        let admin = lab.demo.client().with("x-bramble-passphrase", passphrase);
        let restored = admin.post(
            "/api/v1/restore/selection?confirmed=true&select=namespace:lab",
            backup.body,
        );
        assert_eq!(restored.status, 200, "{}", restored.text());
        call_all(["a", "edited", "c"], 17);
    }
}
