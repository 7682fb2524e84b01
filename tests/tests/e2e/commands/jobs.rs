//! `bramble map` and `bramble job`.

use std::{
    io::{BufRead, BufReader, Read, Write},
    process::{Child, Command, Stdio},
};

use serde_json::{Value, json};
use tests::{
    classroom::{change, python},
    demo::{Client, Demo, program},
    reserved::Reserved,
};

use super::operator::{CommandResult, Operator, two_nodes};

/// A handler that echoes its input. The item `bad` fails, and the item `slow` blocks until the function is called with
/// `go`.
const HANDLER: &str = r#"
import bramble, time

def handle(event, context):
    if event.body == b"go":
        bramble.kv.add("go")
    while event.body == b"slow" and not bramble.kv.get("go"):
        time.sleep(0.05)
    return {"statusCode": 500 if event.body == b"bad" else 200, "body": event.body.decode()}
"#;

fn start() -> (Demo, Operator) {
    let (demo, operator) = (two_nodes(), Operator::new());
    operator.log_in(&demo);
    let mut function = python("repeat", "openfaas-fn", HANDLER);
    function["labels"] = json!({"bramble.public": "true"});
    function["envVars"] = json!({"exec_timeout": "55s"});
    demo.deploy(function);
    (demo, operator)
}

fn column(result: &CommandResult, field: &str) -> Vec<Value> {
    result
        .out
        .lines()
        .map(|line| serde_json::from_str::<Value>(line).unwrap()[field].take())
        .collect()
}

/// A running `bramble map` command whose stdin stays open.
struct OpenJob(Child);

impl OpenJob {
    fn start(operator: &Operator) -> Self {
        let mut command = operator.command(&["map", "repeat", "--input=text", "--unordered"]);
        Self(
            command
                .stdin(Stdio::piped())
                .stdout(Stdio::piped())
                .stderr(Stdio::piped())
                .spawn()
                .unwrap(),
        )
    }

    /// Sends `items`, and returns the next result.
    fn send(&mut self, items: &str) -> Value {
        writeln!(self.0.stdin.as_mut().unwrap(), "{items}").unwrap();
        let line = BufReader::new(self.0.stdout.as_mut().unwrap()).lines().next();
        serde_json::from_str::<Value>(&line.unwrap().unwrap()).unwrap()["result"].take()
    }

    fn fails_with(mut self, code: i32, message: &str) {
        let mut error = String::new();
        self.0.stderr.take().unwrap().read_to_string(&mut error).unwrap();
        assert!(error.contains(message), "{error}");
        assert_eq!(self.0.wait().unwrap().code(), Some(code));
    }
}

#[test]
fn map_command_runs_jobs_but_the_public_port_does_not() {
    let (demo, operator) = start();
    // This step comes first, because it expects an empty list of jobs.
    jobs_cannot_be_started_through_the_public_port(&demo);
    map_command_reads_each_input_format_and_reports_failures(&demo, &operator);
}

fn map_command_reads_each_input_format_and_reports_failures(demo: &Demo, operator: &Operator) {
    let check = |format, input: &[u8], results: &[&str], error: &str| {
        let result =
            operator.run_with_input(&["map", "repeat", "-n", "openfaas-fn", "--input", format], input);
        assert_eq!(column(&result, "result"), results, "{result:?}");
        assert_eq!(result.code, i32::from(!error.is_empty()), "{result:?}");
        assert!(
            result.err.contains(error) && result.err.is_empty() == error.is_empty(),
            "{result:?}"
        );
    };
    check("json", b"", &[], "");
    check("json", b"[\"a\",\n2]", &["a", "2"], "");
    check("json", b"[1]\n[2]\n", &["[1]", "[2]"], "");
    check("json-lines", b"[1,2]\n", &["[1,2]"], "");
    check("text", "\u{feff}\"süß\r\n\nz".as_bytes(), &["\"süß", "", "z"], "");
    check("text", b"bad\ngood\n", &["bad", "good"], "1 of 2 items failed");
    check("text", b"a\n\xff\nb\n", &["a"], "line 2 is not valid UTF-8");
    check("text", &vec![b'a'; 2 << 20], &[], "line 1 is longer than 1 MiB");
    check("json", b"1\noops\n", &["1"], "item 1 is not valid JSON");
    check("json", b"plain words\n", &[], "add `--input text`");

    operator.write_file("items.json", "\u{feff}[\"süß\",\r\n2]\r\n");
    let result = operator.run_with_input(&["map", "repeat", "--file", "items.json"], "\"unread\"");
    assert_eq!(column(&result, "result"), ["süß", "2"], "{result:?}");
    let result = operator.run("map repeat --file missing.json");
    assert!(
        result.code == 5 && result.err.contains("missing.json does not exist"),
        "{result:?}"
    );

    // This input is larger than the job's coordinator and the sockets can buffer.
    let large = format!("\"{}\"\n", "x".repeat(200_000)).repeat(150);
    let result = operator.run_with_input(&["map", "repeat", "--nodes=1"], large.clone());
    assert_eq!(
        column(&result, "index"),
        (0..150).collect::<Vec<_>>(),
        "{}",
        result.err
    );
    assert!(column(&result, "node").windows(2).all(|pair| pair[0] == pair[1]));
    let result = operator.run_with_input(&["map", "repaet"], large.clone());
    assert!(
        result.code == 5 && result.err.contains("Did you mean repeat?"),
        "{result:?}"
    );
    let result = Operator::new().run_with_input(&["map", "repeat", "-g", &demo.portal], large);
    assert_eq!(result.code, 4, "{result:?}");

    let on_terminal = Command::new("python3")
        .args([
            "-c",
            "import pty; pty.spawn(['sh', '-c', 'seq 3 | \"$BRAMBLE\" map repeat'])",
        ])
        .env("BRAMBLE", program())
        .env("OPENFAAS_CONFIG", operator.home.path().join("logins"))
        .envs([("TERM", "xterm"), ("OPENFAAS_URL", &demo.portal)])
        .output();
    let screen = String::from_utf8(on_terminal.unwrap().stdout).unwrap();
    assert!(screen.contains("###] 3 of 3 done"), "{screen:?}");
}

#[test]
fn map_command_reports_a_cancelled_or_interrupted_job() {
    let (demo, operator) = start();
    operator.succeeds("job limits --time 30m");
    operator.succeeds("job limits --borrowed-workers 8");
    assert_eq!(operator.run("job limits --time 48h").code, 1);
    assert_eq!(
        operator.succeeds("job limits"),
        "Time limit: 30 min\nWorkers beyond a quota: 8\n"
    );

    let mut job = OpenJob::start(&operator);
    assert_eq!(job.send("slow\nquick"), "quick");
    let list = operator.succeeds("job list");
    let row: Vec<_> = list.lines().nth(1).unwrap().split_whitespace().collect();
    assert_eq!(row[1..4], ["repeat", "admin", "running"]);
    let cancel = format!("job cancel {}", row[0]);
    operator.succeeds(&cancel);
    job.fails_with(1, "cancelled by admin");
    operator.succeeds("invoke repeat --body go");
    assert!(operator.succeeds(&cancel).contains("already ended"));
    assert_eq!(operator.run("job cancel unknown").code, 5);

    let mut job = OpenJob::start(&operator);
    assert_eq!(job.send("first"), "first");
    let jobs: Value = serde_json::from_str(&operator.succeeds("job list --json")).unwrap();
    demo.plug("unplug", jobs[0]["coordinator"].as_str().unwrap());
    job.fails_with(3, "the connection broke");
}

fn jobs_cannot_be_started_through_the_public_port(demo: &Demo) {
    let port = Reserved::new();
    change(
        &demo.client(),
        "PUT",
        "/api/v1/gateway",
        &json!({"public_port": port.address.port()}),
    );
    let visitor = Client::new(&format!("http://{}", port.address));
    demo.wait("the public port", || {
        visitor
            .try_send("POST", "/function/repeat", "1")
            .filter(|response| response.status == 200)
    });
    assert_eq!(visitor.post("/map/repeat", "[1]").status, 404);
    assert_eq!(
        visitor
            .signed_in("admin", &demo.password)
            .post("/map/repeat", "[1]")
            .status,
        404
    );
    assert_eq!(demo.client().get("/api/v1/jobs").json(), json!([]));
}
