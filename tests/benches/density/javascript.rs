//! Compares a trivial warm JavaScript handler with the same file on Express and Node.js.
//!
//! Both run without containers, and wrk calls them directly on the loopback interface. Bramble's replica includes its
//! watchdog. Express is measured alone, and behind that watchdog as in OpenFaaS's `node22` template.

use std::{
    fs,
    process::{Command, Stdio},
};

use serde_json::json;
use tests::{
    demo::{Client, wait_for},
    process::{Background, output},
    reserved::Reserved,
    timing::median,
};

use crate::{
    options::{self, in_repository},
    table::{self, Aim},
};

const HANDLER: &str =
    "module.exports = async (event, context) => context.status(200).succeed(`Hello ${event.query.name}`);\n";
const QUERY: &str = "/?name=Ada";

/// Node.js needs a few seconds of calls to compile the code that they use.
const WARM_UP_SECONDS: u32 = 3;

pub(crate) fn run() {
    table::heading("A trivial warm JavaScript handler, against Express on Node.js");
    let demo = options::measured().nodes(1).engine("process").start();
    demo.deploy(json!({
        "service": "hello",
        "source": {"runtime": "javascript", "files": {"handler.js": HANDLER}},
        "envVars": {"handler_template": "node22"},
        // The gateway sees none of the calls, so the function would seem idle.
        "labels": {"com.openfaas.scale.zero": "false", "com.openfaas.scale.max": "1"},
    }));
    let function = demo.function("hello");
    let replica = function["placements"][0]["address"]
        .as_str()
        .expect("the replica is ready");

    let folder = tempfile::tempdir().expect("a folder can be created");
    fs::create_dir(folder.path().join("function")).expect("the folder is writable");
    fs::write(folder.path().join("function/handler.js"), HANDLER).expect("the folder is writable");
    let (express, watchdog) = (Reserved::new(), Reserved::new());
    let _express = Background::start(
        Command::new(in_repository("scripts/tool"))
            .arg("node-with-express")
            .arg(in_repository(
                "functions/tests/differential/wrappers/on_express.cjs",
            ))
            .arg(express.address.port().to_string())
            .env("NODE_ENV", "production")
            .current_dir(&folder),
    );
    let _watchdog = Background::start(
        Command::new(options::program().with_file_name("builtin/fwatchdog"))
            .envs([("mode", "http"), ("suppress_lock", "true")])
            .env("bramble_listen_address", "127.0.0.1")
            .env("bramble_metrics_port", "0")
            // The watchdog needs a process to supervise.
            .env("fprocess", "setpriv --pdeathsig KILL sleep infinity")
            .env("port", watchdog.address.port().to_string())
            .env("upstream_url", format!("http://{}", express.address))
            .stdout(Stdio::null())
            .stderr(Stdio::null()),
    );

    let urls = [
        replica.to_owned(),
        express.address.to_string(),
        watchdog.address.to_string(),
    ]
    .map(|address| format!("http://{address}"));
    for url in &urls {
        wait_for(&format!("the right response from {url}"), || {
            let response = Client::new(url).try_send("GET", QUERY, "");
            response.is_some_and(|response| response.text() == "Hello Ada")
        });
    }
    for url in &urls[..2] {
        rate(url, 16, WARM_UP_SECONDS);
    }
    for connections in [1, 16] {
        compare(&urls, connections);
    }
}

fn compare(urls: &[String; 3], connections: u32) {
    let rounds = (0..options::rounds(5)).map(|_| urls.each_ref().map(|url| rate(url, connections, 1)));
    let rounds = Vec::from_iter(rounds);
    let rates = [0, 1, 2].map(|server| median(rounds.iter().map(|round| round[server]).collect()));
    for (server, name) in [(1, "Express alone"), (2, "Express behind the watchdog")] {
        table::ratio(
            &format!("Warm JavaScript calls, {connections} at a time"),
            &format!("{:.0}/s ({name}: {:.0}/s)", rates[0], rates[server]),
            // Compare within each round, because the computer's speed can vary between rounds.
            median(rounds.iter().map(|round| round[0] / round[server]).collect()),
            Aim::AtLeast(1.0),
        );
    }
}

/// Returns the requests per second, or NaN if wrk reports none.
fn rate(url: &str, connections: u32, seconds: u32) -> f64 {
    let arguments = [
        format!("-c{connections}"),
        format!("-d{seconds}s"),
        format!("{url}{QUERY}"),
    ];
    let text = output(Command::new("wrk").arg("-t1").args(arguments));
    if text.contains("Non-2xx") || text.contains("Socket errors") {
        println!("{text}");
        table::unwanted("Warm JavaScript calls: rounds with failures", 1);
    }
    let rate = text
        .lines()
        .find_map(|line| line.strip_prefix("Requests/sec:")?.trim().parse().ok());
    rate.unwrap_or(f64::NAN)
}
