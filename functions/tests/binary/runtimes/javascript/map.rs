//! Compares `bramble.map` with `Array.prototype.map`, using a mock job coordinator.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpListener;
use std::sync::Arc;
use std::thread;

use serde_json::{Value, json};

use super::super::UserFunction;
use super::start;
use crate::servers::files_response;

const SETTINGS: (&str, &str) = (
    "settings.js",
    "exports.n = 1; exports.times = (x) => x * exports.n;",
);

/// Code prepended to each test case. `check` calls `bramble.map` first, so that side effects of computing the expected
/// result cannot affect the workers.
const CHECK: &str = "const bramble = require('bramble'); \
    async function check(work, items = [1, 2, 3]) { \
      const found = await bramble.map(work, items, { chunkSize: 2 }); \
      require('assert').deepStrictEqual(found, await Promise.all(items.map(work))); console.log(true) }";

/// Starts a mock coordinator that passes each chunk to `work`, with the job's id and version. Returns the value for
/// `kv_url`.
fn coordinator(work: impl Fn(&str, &str, &str) -> (u16, String) + Send + 'static) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = format!("http://{}/kv", listener.local_addr().unwrap());
    thread::spawn(move || {
        for (job, stream) in listener.incoming().enumerate() {
            let mut stream = BufReader::new(stream.unwrap());
            let lines = stream.by_ref().lines().map(|line| line.unwrap().to_lowercase());
            let head: Vec<_> = lines.take_while(|line| !line.is_empty()).collect();
            let header = |name: &str| head.iter().find_map(|line| line.strip_prefix(name)).unwrap();
            let body = stream.by_ref().take(header("content-length: ").parse().unwrap());
            if head[0].starts_with("post /system/files") {
                body.bytes().for_each(drop);
                stream
                    .get_mut()
                    .write_all(files_response(Ok(0)).as_bytes())
                    .unwrap();
                continue;
            }
            let mut results = String::new();
            for (index, chunk) in body.lines().enumerate() {
                let (status, text) = work(&job.to_string(), header("x-bramble-task: "), &chunk.unwrap());
                let result = serde_json::from_str(&text).unwrap_or(Value::String(text));
                results += &format!(
                    "{}\n",
                    json!({"index": index, "status": status, "result": result})
                );
            }
            write!(stream.get_mut(), "HTTP/1.0 200 OK\r\n\r\n{results}").unwrap();
        }
    });
    address
}

fn send_chunk(worker: &UserFunction, job: &str, version: &str, chunk: &str) -> (u16, String) {
    let headers = [("X-Bramble-Job", job), ("X-Bramble-Task", version)];
    let response = worker.running.request("POST", "/", &headers, chunk.as_bytes());
    (response.status, response.text())
}

/// Two replicas of one function.
struct ReplicaPair {
    caller: UserFunction,
    worker: Arc<UserFunction>,
    version: u32,
}

impl ReplicaPair {
    fn start() -> Self {
        let timeout = ("exec_timeout", "5m");
        let worker = Arc::new(start(&[timeout], &[("handler.js", "")]));
        let weak = Arc::downgrade(&worker);
        let address =
            coordinator(move |job, version, chunk| send_chunk(&weak.upgrade().unwrap(), job, version, chunk));
        let caller = start(&[timeout, ("kv_url", &address)], &[("handler.js", "")]);
        caller.running.get("");
        Self {
            caller,
            worker,
            version: 1,
        }
    }

    /// Runs a program and returns its log output, followed by its response.
    fn run(&mut self, program: &str) -> String {
        self.version += 1;
        for replica in [&self.caller, &*self.worker] {
            replica.save(self.version, &[("handler.js", program), SETTINGS]);
        }
        let logged = self.caller.log().len();
        let response = self.caller.running.get("").text();
        format!("{}{response}", &self.caller.log()[logged..])
    }
}

#[test]
fn map_matches_array_map_or_fails() {
    let mut pair = ReplicaPair::start();
    let mut failures = Vec::new();
    for section in include_str!("map.txt").split("\n## ").skip(1) {
        let (expected, cases) = section.split_once('\n').unwrap();
        let pattern = regex_lite::Regex::new(&format!("(?s){expected}")).unwrap();
        for case in cases.lines() {
            let output = pair.run(&format!("{CHECK}\n{}", case.replace('⏎', "\n")));
            if !pattern.is_match(output.trim_end()) {
                failures.push(format!("{case}\nexpected {expected}, found {output}"));
            }
        }
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

#[test]
fn random_jobs_give_the_same_results_as_array_map() {
    assert_eq!(
        ReplicaPair::start().run(include_str!("random_maps.js")),
        "40 jobs agree\n"
    );
}

#[test]
fn caller_runs_the_items_of_a_chunk_that_is_not_exact() {
    let worker = Arc::new(UserFunction::javascript(""));
    let weak = Arc::downgrade(&worker);
    let address = coordinator(move |job, version, chunk| {
        let chunk = chunk.replace(r#""isExact":true"#, r#""isExact":false"#);
        send_chunk(&weak.upgrade().unwrap(), job, version, &chunk)
    });
    let program = format!("{CHECK} check((x) => x * 2)");
    let caller = start(&[("kv_url", &address)], &[("handler.js", &program)]);
    assert_eq!(caller.running.get("").text(), "true\n");
    assert!(caller.log().contains("has not been updated"));
}

#[test]
fn map_mode_can_only_be_exact() {
    let program = "console.log(await require('bramble').map((x) => x, []))";
    for (mode, expected) in [("exact", "[]"), ("", "[]"), ("plain", "Remove the variable")] {
        let function = start(&[("map_mode", mode)], &[("handler.js", program)]);
        let text = function.running.get("").text();
        assert!(text.contains(expected), "{mode}: {text}");
    }
}
