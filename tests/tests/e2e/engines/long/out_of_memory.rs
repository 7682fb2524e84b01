//! Tests a node that runs out of memory, using the kernel's real OOM killer.

use std::io::Write as _;

use api::Memory;
use serde_json::json;
use tests::{
    capped::{CappedDemo, oom_kills},
    classroom::{change, docker, python},
    demo::{Demo, engine},
};

const NODE_MEMORY: Memory = Memory::from_mib(256);

/// Allocates up to 512 MiB in child processes, and stops when one is killed. Each child is smaller than the node
/// process, so the kernel would kill the node if it chose by size alone.
const GREEDY: &str = r#"
import os, signal

def handle(event, context):
    if event.body != b"fill":
        return "alive"
    if int(open("/proc/self/oom_score_adj").read()) < 500:
        return "the kernel would not prefer this process"
    # A card's node has a score of -500 and a demo's has 0, so this restores the distance.
    os.write(os.open("/proc/self/oom_score_adj", os.O_WRONLY), b"1000")
    children = []
    try:
        for _ in range(32):
            child = os.fork()
            if child == 0:
                ballast = b"x" * (16 << 20)
                os.kill(os.getpid(), signal.SIGSTOP)
            children.append(child)
            pid, status = os.waitpid(-1, os.WUNTRACED)
            if os.WIFSIGNALED(status):
                children.remove(pid)
                return "lost a process"
        return "it all fits"
    finally:
        for child in children:
            os.kill(child, signal.SIGKILL)
"#;

#[test]
fn oom_killer_kills_the_greedy_function_instead_of_the_node() {
    if engine() != "docker" {
        _ = std::io::stderr().write_all(b"\nnot run: a node out of memory (no Docker)\n");
        return;
    }
    let capped = CappedDemo::start(Demo::builder().nodes(1), NODE_MEMORY);
    let (demo, client) = (&capped.demo, capped.demo.client());
    let mut greedy = python("greedy", "openfaas-fn", GREEDY);
    // Set the function's memory limit so high that the node runs out of memory before the limit is reached.
    greedy["limits"] = json!({"memory": "800Mi"});
    greedy["requests"] = json!({"memory": "24Mi"});
    greedy["envVars"] = json!({"exec_timeout": "2m"});
    demo.deploy(greedy);
    demo.deploy(json!({"service": "bystander", "image": "bramble/echo:latest"}));
    let survivors = || {
        let bystander = demo.containers("bystander-").concat();
        (
            demo.pid(&demo.leader()),
            docker(&["inspect", "--format={{.State.Pid}}", &bystander[0]]),
        )
    };
    let (before, kills) = (survivors(), oom_kills());

    let response = client.post("/function/greedy", "fill");

    // The kernel may kill the whole replica along with the child process.
    assert!(
        response.text() == "lost a process" || response.status.is_server_error(),
        "{response:?}"
    );
    demo.wait("the memory to run out", || {
        oom_kills() > kills && capped.groups[0].peak().bytes() > NODE_MEMORY.bytes() / 10 * 9
    });
    let new = json!({"service": "new", "image": "bramble/echo:latest"});
    change(&client, "POST", "/system/functions", &new);
    for name in ["greedy", "bystander", "new"] {
        demo.wait(&format!("{name} to respond"), || {
            client.post(&format!("/function/{name}"), "alive").text() == "alive"
        });
    }
    assert_eq!(survivors(), before);
}
