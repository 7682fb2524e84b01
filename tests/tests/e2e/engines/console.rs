//! Tests running programs in the interactive console, through the API and with `bramble run`.

use std::{fs, process::Command};

use serde_json::{Value, json};
use tests::{
    classroom::{change, python},
    console::Console,
    demo::{Client, Demo, engine, program},
};

use crate::commands::operator::Operator;

const WORK: &str = "openfaas-fn/work";
const SOURCE: &str = "/api/v1/functions/openfaas-fn/work/source";

/// A program that keeps a running total in memory. A correct total shows that the process has not restarted.
const ADDER: &str = "total = 0\nwhile True:\n    total += int(input(f'<{total}>'))";

/// Uses `bramble run` on a terminal: corrects a typing mistake, and presses Ctrl+C.
const TERMINAL: &str = r#"
import os, pty, signal, sys
signal.alarm(120)
pid, terminal = pty.fork()
if pid == 0:
    os.execv(sys.argv[1], [sys.argv[1], "run", "work"])
for prompt, keys in (b"<0>", "4ü\x7f2\r"), (b"<42>", "\x03"):
    seen = b""
    while prompt not in seen:
        seen += os.read(terminal, 4096)
    os.write(terminal, keys.encode())
print(os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1]))
"#;

fn one_node(engine: &'static str) -> Demo {
    let demo = Demo::builder().nodes(1).engine(engine).start();
    demo.deploy(python("work", "openfaas-fn", ADDER));
    demo
}

fn save(demo: &Demo, code: &str) {
    let mut files = demo.client().get(SOURCE).json()["files"].take();
    files["handler.py"] = code.into();
    change(&demo.client(), "PUT", SOURCE, &json!({"files": files}));
}

fn run(demo: &Demo, code: &str) -> Console {
    save(demo, code);
    Console::start(&demo.client(), WORK)
}

#[track_caller]
fn assert_reports(exit: &Value, expected: &str) {
    assert!(exit["error"]["text"].to_string().contains(expected), "{exit}");
}

/// Finds a process with `argument` on its command line, and returns that process's cgroups.
fn process_with(argument: &str) -> Option<String> {
    fs::read_dir("/proc").unwrap().flatten().find_map(|entry| {
        let arguments = fs::read_to_string(entry.path().join("cmdline")).ok()?;
        arguments.split('\0').find(|other| *other == argument)?;
        fs::read_to_string(entry.path().join("cgroup")).ok()
    })
}

fn cpu_weight(groups: &str) -> u32 {
    let mut files = groups.lines().flat_map(|line| {
        let group = line.rsplit(':').next().unwrap();
        [
            format!("/sys/fs/cgroup{group}/cpu.weight"),
            format!("/sys/fs/cgroup/cpu{group}/cpu.shares"),
        ]
    });
    let weight = files.find_map(|file| fs::read_to_string(&file).ok().filter(|_| file.contains("docker")));
    weight.unwrap().trim().parse().unwrap()
}

#[test]
fn bramble_run_works_with_pipes_and_a_terminal() {
    let (demo, operator) = (one_node("process"), Operator::new());
    operator.log_in(&demo);
    let mut terminal = Command::new("python3");
    terminal.args(["-c", TERMINAL]).arg(program());
    let output = terminal
        .env("OPENFAAS_CONFIG", operator.home.path().join("logins"))
        .output()
        .unwrap();
    assert_eq!(output.stdout, b"130\n", "{output:?}");

    save(
        &demo,
        "import shutil, sys\nshutil.copyfileobj(sys.stdin.buffer, sys.stdout.buffer)\nprint(sys.argv[1:], file=sys.stderr)\nsys.exit(7)",
    );
    let input: Vec<u8> = (0..=255).chain([1]).cycle().take(2 << 20).collect();
    let result = operator.run_with_input(&["run", "work", "--", "-a", "b c"], input.clone());
    assert_eq!((result.code, &*result.err), (7, "['-a', 'b c']\n"));
    assert!(result.raw == input);

    for (runtime, file, code) in [
        (
            "javascript",
            "handler.js",
            "console.log(`Hi ${prompt()}`); process.exit(3)",
        ),
        ("shell", "handler.sh", "read name; echo Hi $name; exit 3"),
    ] {
        demo.deploy(json!({"service": runtime, "source": {"runtime": runtime, "files": {file: code}}}));
        let result = operator.run_with_input(&["run", runtime], "Zoë\n");
        assert_eq!((result.code, &*result.out), (3, "Hi Zoë\n"), "{result:?}");
    }
    assert_eq!(operator.run("run nothing").code, 5);

    // A console run wakes a function that has no replicas. An error in the run is reported in the same way as an error
    // in a call.
    save(&demo, "count = 1\nprint(cuont)");
    demo.scale("work", 0);
    demo.wait_for_ready("work", 0);
    let result = operator.run("run work");
    assert!(
        result.code == 1 && result.err.contains("Did you mean"),
        "{result:?}"
    );
    demo.wait("the error to be listed", || {
        demo.function("work")["error"]
            .to_string()
            .contains("cuont")
            .then_some(())
    });

    save(&demo, "while True: print('again')");
    assert!(operator.succeeds("run-limit 1s").contains("1 s"));
    let result = operator.run("run work");
    assert!(
        result.code != 0 && result.err.contains("time limit of 1 s"),
        "{}",
        result.err
    );

    a_trial_loads_code_without_a_call_and_returns_to_zero(&demo);
    runs_say_why_the_latest_version_cannot_start(&demo);
}

fn a_trial_loads_code_without_a_call_and_returns_to_zero(demo: &Demo) {
    let (client, path) = (demo.client(), "/api/v1/functions/openfaas-fn/idle");
    let handler = |body: &str| json!({"files": {"handler.py": format!("def handle(req):\n    {body}\n")}});
    demo.deploy(python(
        "idle",
        "openfaas-fn",
        "def handle(req):\n    return 'first'\n",
    ));
    for (body, expected) in [("return 'second'", "passed"), ("return )", "failed")] {
        demo.scale("idle", 0);
        demo.wait_for_ready("idle", 0);
        change(&client, "PUT", &format!("{path}/source"), &handler(body));
        demo.wait("the trial's result", || {
            assert_eq!(client.post(&format!("{path}/trial"), "").status, 204);
            (demo.function("idle")["trial"]["result"] == expected).then_some(())
        });
        let calls = demo.wait_for_ready("idle", 0)["invocationCount"].as_f64();
        assert!(calls.unwrap_or_default() < 1.0);
    }
    assert_eq!(client.get("/function/idle").text(), "second");
    let items = client.post("/map/idle", "[1]");
    assert!(items.text().contains("second"), "{}", items.text());
    assert_eq!(
        client
            .post("/api/v1/functions/openfaas-fn/nothing/trial", "")
            .status,
        404
    );
}

fn runs_say_why_the_latest_version_cannot_start(demo: &Demo) {
    let client = demo.client();
    save(demo, "print('old')");
    demo.wait("the trial", || {
        (demo.function("work")["trial"]["result"] == "passed").then_some(())
    });
    let mut huge = python("work", "openfaas-fn", "print('new')");
    huge["requests"] = json!({"memory": "64Gi"});
    change(&client, "PUT", "/system/functions", &huge);
    let version = client.get(SOURCE).json()["version"].to_string();
    let editor = client.clone().with("x-function-version", &version);
    let run = client.post_json(&format!("/api/v1/functions/{WORK}/runs"), &json!({}));
    assert!(
        run.status == 503 && run.text().contains("memory"),
        "{}",
        run.text()
    );
    assert_eq!(editor.get("/function/work").status, 503);
    assert_eq!(client.get("/function/work").text(), "old\n");
}

#[test]
fn stopping_a_console_run_kills_its_processes_and_saves_regular_files() {
    let demo = one_node(engine());
    let marker = format!("left-running-{}", std::process::id());
    let mut console = run(
        &demo,
        &format!(
            "import os, signal, subprocess, sys
signal.signal(signal.SIGINT, signal.SIG_IGN)
subprocess.Popen([sys.executable, '-c', 'import signal; signal.pause()', '{marker}'], start_new_session=True)
os.mkdir('saves')
with open('saves/best.bin', 'wb') as file: file.write(bytes(range(256)) * 4096)
os.symlink('/etc/hosts', 'link')
os.symlink('/etc', 'folder')
unclosed = open('saves/scores', 'w')
unclosed.write('7')
print('niceness', os.nice(0) > 0)
signal.pause()"
        ),
    );
    console.expect("niceness True");
    let groups = demo.wait("the second process", || process_with(&marker));
    let weight_during_run = (engine() == "docker").then(|| cpu_weight(&groups));
    let exit = console.stop();
    assert!(exit["stopped"] == true && exit["version"].is_u64(), "{exit}");
    assert_reports(&exit, "not an ordinary file");
    assert_reports(&exit, "did not stop in time");
    assert_eq!(process_with(&marker), None);
    assert!(weight_during_run.is_none_or(|weight_during_run| cpu_weight(&groups) > 30 * weight_during_run));

    let list = "import glob, os\nprint(sorted(glob.glob('**', recursive=True)))\n";
    let mut console = run(
        &demo,
        &format!(
            "{list}assert open('saves/best.bin', 'rb').read() == bytes(range(256)) * 4096\nassert open('saves/scores').read() == '7'\nimport shutil\nshutil.rmtree('saves')"
        ),
    );
    console.expect("['handler.py', 'saves', 'saves/best.bin', 'saves/scores']");
    assert_eq!(console.finish()["code"], 0, "{}", console.output);

    // Editing the code during a console run does not affect the run, and the run does not overwrite the edit.
    let mut console = run(
        &demo,
        &format!(
            "open('/tmp/note', 'w').close()\n{list}input()\nos.remove('/tmp/note')\nopen('handler.py', 'w').write('0')"
        ),
    );
    console.expect("['handler.py']");
    save(&demo, "print('edited')");
    demo.wait("the edit", || {
        (demo.client().get("/function/work").text() == "edited\n").then_some(())
    });
    console.type_in("\n");
    assert_reports(&console.finish(), "handler.py");
    assert_eq!(
        demo.client().get(SOURCE).json()["files"]["handler.py"],
        "print('edited')"
    );

    let exit = run(
        &demo,
        "open('huge', 'wb').write(bytes(9 << 20))\nopen('small', 'w').write('1')",
    )
    .finish();
    assert_reports(&exit, "were not kept");
    let earlier = demo
        .client()
        .get(&format!("/api/v1/functions/{WORK}/earlier-files"))
        .json();
    assert_eq!(earlier["sets"][0]["files"]["small"]["bytes"], 1, "{earlier}");
    run(&demo, "import bramble\nprint(bramble.map(abs, [-1, -2]))").expect("[1, 2]");
}

#[test]
fn console_enforces_permissions_and_limits() {
    let demo = one_node("process");
    let (admin, (lesson, _)) = (demo.client(), demo.open_lesson(1));
    change(
        &admin,
        "POST",
        "/system/functions",
        &python("game", "pupil-1", ADDER),
    );
    let user =
        json!({"name": "ada", "password": "a long password", "role": "deployer", "namespaces": ["pupil-1"]});
    change(&admin, "POST", "/api/v1/users", &user);
    let ada = Client::new(&demo.portal).signed_in("ada", "a long password");
    let start = |function: &str| {
        ada.post(&format!("/api/v1/functions/{function}/runs"), "{}")
            .status
    };
    assert_eq!(start(WORK), 403);

    let disguised = [
        ("connection", "upgrade"),
        ("upgrade", "bramble-run"),
        ("x-bramble-task", "0"),
    ];
    let caller = disguised
        .iter()
        .fold(Client::new(&demo.portal), |client, (name, value)| {
            client.with(name, value)
        });
    assert_eq!(caller.get("/function/work/_/health").status, 200);

    let teacher_console = Console::start(&admin, "pupil-1/game");
    assert_eq!(ada.send("DELETE", &teacher_console.path, "").status, 404);
    let [mut first, second] = [(); 2].map(|()| Console::start(&ada, "pupil-1/game"));
    assert_eq!(start("pupil-1/game"), 429);
    first.stop();
    let third = Console::start(&ada, "pupil-1/game");

    change(
        &admin,
        "PUT",
        &format!("{lesson}/pause"),
        &json!({"paused": true}),
    );
    for mut console in [teacher_console, second, third] {
        assert_reports(&console.finish(), "paused");
    }
    assert_eq!(start("pupil-1/game"), 403);
}

mod long {
    use super::*;

    #[test]
    fn console_run_survives_a_disconnect_and_the_loss_of_the_leader() {
        let demo = Demo::builder().nodes(4).controllers(3).engine("process").start();
        let names = |wanted: bool| -> Vec<String> {
            let nodes = demo
                .nodes()
                .into_iter()
                .filter(|node| (node["votes"] == true) == wanted);
            nodes
                .map(|node| node["name"].as_str().unwrap().to_owned())
                .collect()
        };
        let voters = demo.wait("three voters", || {
            Some(names(true)).filter(|voters| voters.len() == 3)
        });
        let (leader, host) = (demo.leader(), names(false).remove(0));
        let mut deployment = python("work", "openfaas-fn", ADDER);
        deployment["constraints"] = json!([format!("node={host}")]);
        deployment["labels"] =
            json!({"com.openfaas.scale.zero": "true", "com.openfaas.scale.zero-duration": "2s"});
        change(&demo.client(), "POST", "/system/functions", &deployment);
        let client = demo.node_client(voters.iter().find(|name| **name != leader).unwrap());

        let mut console = Console::start(&client, WORK);
        console.expect("<0>");
        console.disconnect();
        console.type_in("5\n");
        demo.plug("unplug", &leader);
        demo.wait("the old leader to be marked as down", || {
            let nodes = client.try_send("GET", "/api/v1/nodes", "")?.json();
            nodes
                .as_array()?
                .iter()
                .any(|node| node["name"] == *leader && node["phase"] == "down")
                .then_some(())
        });
        console.expect("<5>");
        console.type_in("7\n");
        console.expect("<12>");
        assert_eq!(console.output, "<0>5\r\n<5>7\r\n<12>");

        demo.plug("unplug", &console.node);
        let lost = demo.wait("the run to be lost", || {
            client
                .try_send("GET", &console.path, "")
                .filter(|response| response.status == 410)
        });
        assert!(
            lost.text().contains(&format!("{host}, was lost")),
            "{}",
            lost.text()
        );
    }
}
