//! Interpreters that are forked from a sandbox's parent, on real containers.

use std::cell::Cell;

use serde_json::{Value, json};
use tests::{
    classroom::{change, python},
    demo::{Client, Demo},
};

/// A handler that describes how it started, and runs the code in the request.
const PROBE: &str = r#"
import contextlib, ctypes, numpy, os, random, resource, signal, socket, time

def others():
    return {int(pid) for pid in os.listdir("/proc") if pid.isdigit()} - {1, os.getpid()}

parent = min(others(), default=None)
# The parent forks twice, and the process in between may still exist. No other process shares the parent's group.
for pid in others() - {parent}:
    with contextlib.suppress(ProcessLookupError):
        while os.getpgid(pid) == parent:
            time.sleep(0.01)
start = {
    "is_fork": os.getcwd() not in open("/proc/self/cmdline").read(),
    "parent": [socket.gethostname(), parent],
    "random": random.random(),
    "numpy": numpy.random.rand(),
    "state": {
        "others": len(others()),
        "traces": [hasattr(numpy, "trace_of_a_call"), os.getenv("TRACE"), os.path.exists("/tmp/trace")],
        "settings": [resource.getrlimit(resource.RLIMIT_NOFILE), os.nice(0), sorted(os.sched_getaffinity(0))],
        "family": [os.getppid(), os.getpgrp() == os.getpid()],
        "descriptors": len(os.listdir("/proc/self/fd")),
    },
}

def handle(event, context):
    eval(compile(event.body, "request", "exec"), globals())
    return {"body": start}
"#;

/// Leaves behind whatever it can, and asserts that the parent and the watchdog are out of its reach.
const UNTIDY: &str = r#"
numpy.trace_of_a_call = os.environ["TRACE"] = open("/var/openfaas/secrets/word").read()
open("/tmp/trace", "w").close()
if not os.fork():
    os.setsid()
    time.sleep(600)
PTRACE_SEIZE = 0x4206
assert ctypes.CDLL(None).ptrace(PTRACE_SEIZE, parent, 0, 0) == -1
paths = [f"/proc/{pid}/{name}" for pid in (1, parent) for name in ("mem", "fd/0", "oom_score_adj")]
for path in *paths, "/run/sandbox/vacant", "/run/sandbox/imports":
    assert os.path.lexists(path) or "/fd/" in path
    assert not os.access(path, os.W_OK), path
sockets = {entry.stat().st_ino for entry in os.scandir("/proc/self/fd") if "socket" in os.readlink(entry)}
assert len(sockets) == 1, "only the channel for calls"
"#;

/// Starts processes that keep changing their ids by forking.
const FORK_BOMB: &str = r"
if not os.fork():
    os.setsid()
    for _ in range(5):
        os.fork()
    for _ in range(600):
        time.sleep(0.2)
        if os.fork():
            break
    os._exit(0)
";

/// A node with a shell function, `large`, that leaves no room for a probe.
struct Lab {
    demo: Demo,
    client: Client,
    deployed: Cell<u32>,
}

impl Lab {
    fn start() -> Self {
        let demo = Demo::builder().nodes(1).engine("docker").start();
        let client = demo.client();
        let secret = json!({"name": "word", "namespace": "openfaas-fn", "value": "otter"});
        change(&client, "POST", "/system/secrets", &secret);
        let deployed = Cell::new(0);
        let lab = Self {
            demo,
            client,
            deployed,
        };
        let source = json!({"runtime": "shell", "files": {"handler.sh": "echo 1"}});
        lab.deploy_asleep(json!({"service": "large", "source": source}), "600Mi");
        lab
    }

    /// Deploys Python code, and returns the function's name.
    fn deploy(&self, code: &str, memory: &str) -> String {
        let name = format!("f{}", self.deployed.replace(self.deployed.get() + 1));
        self.deploy_asleep(python(&name, "openfaas-fn", code), memory);
        name
    }

    fn deploy_asleep(&self, mut function: Value, memory: &str) {
        function["labels"] = json!({
            "com.openfaas.scale.zero": "true", "com.openfaas.scale.min": "0", "com.openfaas.scale.max": "1",
        });
        function["requests"] = json!({"memory": memory});
        function["limits"] = json!({"memory": memory});
        function["secrets"] = json!(["word"]);
        change(&self.client, "POST", "/system/functions", &function);
    }

    fn call(&self, name: &str, code: &str) -> Value {
        let response = self.client.post(&format!("/function/{name}"), code.to_owned());
        assert_eq!(response.status, 200, "{code}: {}", response.text());
        response.json()
    }

    /// Runs `code` in a new, forked function, after unloading the previous one. Returns its name and its report.
    fn occupy(&self, code: &str) -> (String, Value) {
        let name = self.demo.wait("a forked function", || {
            self.call("large", "");
            let name = self.deploy(PROBE, "300Mi");
            (self.call(&name, "")["is_fork"] == true).then_some(name)
        });
        let report = self.call(&name, code);
        (name, report)
    }
}

#[test]
fn nothing_passes_between_the_forks_of_a_parent() {
    let lab = Lab::start();
    // On a busy machine, the clean-up can time out, and the node then uses another sandbox.
    lab.demo.wait("two forks of one parent", || {
        let (first, second) = (lab.occupy(UNTIDY).1, lab.occupy("").1);
        assert_eq!(first["state"], second["state"]);
        assert_eq!(second["state"]["others"], 1);
        assert_eq!(second["state"]["family"], json!([1, true]));
        assert!(first["random"] != second["random"] && first["numpy"] != second["numpy"]);
        first["parent"] == second["parent"]
    });
    let clean = lab.occupy(FORK_BOMB).1;
    for code in [
        "os.kill(parent, signal.SIGSTOP)",
        "os.kill(parent, signal.SIGINT)",
        "resource.prlimit(parent, resource.RLIMIT_NOFILE, (100, 100))",
        "os.setpriority(os.PRIO_PROCESS, parent, 19)",
        "os.sched_setaffinity(parent, [min(os.sched_getaffinity(0))])",
        "",
    ] {
        assert_eq!(lab.occupy(code).1["state"], clean["state"], "before `{code}`");
    }
}

mod long {
    use super::*;

    #[test]
    fn a_forked_function_survives_crashes_edits_and_a_suspended_parent() {
        let lab = Lab::start();
        let (name, _) = lab.occupy("");
        let crash = |code: &str| {
            let response = lab.client.post(&format!("/function/{name}"), code.to_owned());
            assert!(response.text().contains("37"), "{}", response.text());
        };
        crash("os._exit(37)");
        let source = json!({"files": {"handler.py": format!("{PROBE}\nstart['edited'] = True")}});
        change(
            &lab.client,
            "PUT",
            &format!("/api/v1/functions/openfaas-fn/{name}/source"),
            &source,
        );
        lab.demo
            .wait("the edit", || lab.call(&name, "")["edited"] == true);
        assert_eq!(lab.call(&name, "")["is_fork"], true);
        crash("os.kill(parent, signal.SIGSTOP); os._exit(37)");
        assert_eq!(lab.call(&name, "")["is_fork"], false);
    }

    #[test]
    fn a_parent_does_not_count_towards_the_memory_limit() {
        // The parent imports these libraries, but the function never does.
        const CODE: &str = r#"
import os

def unused():
    import numpy, pygal, requests

def handle(event, context):
    data = b"x" * (int(event.body) << 20)
    return {"body": {"is_fork": os.getcwd() not in open("/proc/self/cmdline").read()}}
"#;
        let lab = Lab::start();
        let name = lab.deploy(CODE, "64Mi");
        assert_eq!(lab.call(&name, "54")["is_fork"], true);
        let response = lab.client.post(&format!("/function/{name}"), "70");
        assert!(response.text().contains("memory"), "{}", response.text());
        assert_eq!(lab.call(&name, "1")["is_fork"], true);
    }
}
