//! Tests that one kind of sandbox suits functions with any limits and files, on real containers.

use serde_json::{Value, json};
use tests::{
    classroom::{change, python},
    console::Console,
    demo::{Demo, program_on},
};

use super::{
    demo_hosts::public_folder,
    packages::{wheel, wheel_file_name},
};

/// A handler that reports the limits under which its first line ran, and uses half of its memory for a file.
const INSPECTOR: &str = r#"
import dice, os, socket

def limit(*files):
    paths = ["/sys/fs/cgroup/" + file for file in files]
    return int(open(next(filter(os.path.exists, paths))).read().split()[0].replace("max", "-1"))

memory = limit("memory.max", "memory/memory.limit_in_bytes") >> 20
cpu = limit("cpu.max", "cpu/cpu.cfs_quota_us")

def handle(event, context):
    with open("/tmp/half", "w") as file:
        os.posix_fallocate(file.fileno(), 0, int(os.environ["bramble_memory_limit"]) // 2)
    files = [dice.NAME, len(open("table.txt").read()), open("/var/openfaas/secrets/word").read()]
    return {"body": {"sandbox": socket.gethostname(), "memory": memory, "cpu": cpu, "files": files}}
"#;

#[test]
fn functions_with_different_limits_and_large_files_share_a_sandbox() {
    assert_sandbox_is_shared(&Demo::builder().nodes(1).engine("docker").start());
}

fn assert_sandbox_is_shared(demo: &Demo) {
    let client = demo.client();
    let path = format!("/api/v1/packages/wheels/{}", wheel_file_name("dice"));
    assert!(client.send("PUT", &path, wheel("dice", "")).status.is_success());
    change(
        &client,
        "POST",
        "/system/secrets",
        &json!({"name": "word", "value": "otter"}),
    );
    // Only one of these fits on the node at a time.
    for (name, limits) in [
        ("small", json!({"memory": "420Mi", "cpu": "900m"})),
        ("large", json!({"memory": "520Mi"})),
    ] {
        let mut function = python(name, "openfaas-fn", INSPECTOR);
        function["source"]["files"]["table.txt"] = "x".repeat(200_000).into();
        function["source"]["files"]["requirements.txt"] = "dice".into();
        function["secrets"] = json!(["word"]);
        function["labels"] = json!({"com.openfaas.scale.zero": "true", "com.openfaas.scale.max": "1"});
        function["requests"] = json!({"memory": limits["memory"]});
        function["limits"] = limits;
        demo.deploy(function);
        demo.wait_for_ready(name, 1);
    }
    let sandbox_of = |name: &str, memory: u64, cpu: i64| -> Value {
        let response = client.get(&format!("/function/{name}"));
        assert_eq!(response.status, 200, "{}", response.text());
        let mut found = response.json();
        // A parent interpreter adds to the limit.
        assert!(
            (memory..memory + 32).contains(&found["memory"].as_u64().unwrap()),
            "{found}"
        );
        assert_eq!(found["cpu"], cpu);
        assert_eq!(found["files"], json!(["dice", 200_000, "otter"]));
        found["sandbox"].take()
    };
    // On a busy machine, the clean-up can time out, and the node then uses another sandbox.
    demo.wait("one sandbox to shrink and grow again", || {
        let first = sandbox_of("large", 520, -1);
        sandbox_of("small", 420, 90_000) == first && sandbox_of("large", 520, -1) == first
    });
}

/// Each of these writes one endless file for the input `bytes`, and endless empty files for `files`.
const PYTHON: &str = "
def fill(kind, folder):
    number = 0
    while kind != 'nothing':
        number += kind == 'files'
        with open(f'{folder}/{number}', 'a') as file:
            file.write('x' * 100000 * (kind == 'bytes'))
    open('/tmp/small', 'w').write('x' * 2000000)
    return 'fine'
";
const JAVASCRIPT: &str = "
const fs = require('fs'), text = 'x'.repeat(100000), kind = prompt();
while (kind === 'bytes') fs.appendFileSync('/tmp/large', text);
for (let number = 0; kind === 'files'; number++) fs.writeFileSync(`/tmp/${number}`, '');
fs.writeFileSync('/tmp/small', text.repeat(20));
console.log('fine');
";
const SHELL: &str = "
read kind
[ $kind = bytes ] && cat /dev/zero >/tmp/large
while [ $kind = files ]; do number=$((number + 1)); : >/tmp/$number; done
head -c 2000000 /dev/zero >/tmp/small && echo fine
";

mod long {
    use super::*;

    #[test]
    fn limits_change_through_docker_if_control_groups_are_not_writable() {
        let folder = public_folder();
        let builder = Demo::builder().command(program_on("docker-group"));
        assert_sandbox_is_shared(&builder.nodes(1).engine("docker").data(folder.path()).start());
    }

    #[test]
    fn function_that_fills_tmp_gets_an_explanation_and_recovers() {
        let demo = Demo::builder().nodes(1).engine("docker").start();
        let client = demo.client();
        let handler =
            format!("{PYTHON}def handle(event, context): return fill(event.body.decode().strip(), '/tmp')");
        let script = format!("{PYTHON}print(fill(input(), '.'))");
        for (name, runtime, file, code) in [
            ("handler", "python", "handler.py", handler.as_str()),
            ("script", "python", "handler.py", script.as_str()),
            ("javascript", "javascript", "handler.js", JAVASCRIPT),
            ("shell", "shell", "handler.sh", SHELL),
        ] {
            demo.deploy(json!({
                "service": name,
                "source": {"runtime": runtime, "files": {file: code}},
                "limits": {"memory": "40Mi"},
                "labels": {"com.openfaas.scale.zero": "true", "com.openfaas.scale.max": "1"},
                "envVars": {"exec_timeout": "60s"},
            }));
            demo.wait_for_ready(name, 1);
            let call = |kind: &str| {
                client
                    .post(&format!("/function/{name}"), format!("{kind}\n"))
                    .text()
            };
            for kind in ["bytes", "files"] {
                let error = call(kind);
                // A script's runtime may survive and delete the call's folder before the watchdog has measured it.
                let expected = if name == "script" {
                    "the files that it"
                } else {
                    "of its 40 MiB"
                };
                assert!(error.contains(expected), "{name}, {kind}: {error}");
                assert_eq!(call("nothing").trim(), "fine", "{name}, {kind}");
                if name != "handler" {
                    let mut console = Console::start(&client, &format!("openfaas-fn/{name}"));
                    console.type_in(&format!("{kind}\n"));
                    let exit = console.finish().to_string();
                    assert!(exit.contains("the files that it wrote"), "{name}, {kind}: {exit}");
                    assert_eq!(call("nothing").trim(), "fine", "{name}, {kind} in the console");
                }
            }
            let replica = demo.function(name)["placements"][0].take();
            assert_eq!(replica["restarts"].as_u64().unwrap_or(0), 0, "{replica}");
        }
    }
}
