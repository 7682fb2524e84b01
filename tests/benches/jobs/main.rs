//! Benchmarks jobs: the speed-up on nodes of equal and of different speeds, the overhead per item compared with Dask,
//! and memory use.
//!
//! Run it as root with `make bench PART=jobs`, or one section with `make bench PART="jobs overhead"`.

use std::{
    fs,
    io::{BufRead, BufReader},
    process::{Command, Stdio},
    thread,
    time::{Duration, Instant},
};

use serde_json::{Value, json};
use tests::{
    classroom::python,
    demo::{Demo, program},
    process_usage::resident,
};

const SECTIONS: [(&str, fn()); 4] = [
    ("equal", equal),
    ("unequal", unequal),
    ("overhead", overhead),
    ("memory", memory),
];

const BENCH_FOLDER: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/benches/jobs");

/// The number of cores, and therefore of workers, on a virtual Pi.
const CORES: usize = 4;
const CPU_BOUND_ITEMS: u32 = 200;
const ROUNDS: usize = 3;

/// Python code that computes until it has used 40 ms of CPU time. A fixed amount of work would exaggerate the speed-up,
/// because some computers run more slowly while they are mostly idle.
const WORK: &str = "
import time

def handle(event, context):
    began = time.thread_time()
    while time.thread_time() - began < 0.04:
        sum(n * n % 7 for n in range(1000))
    return {'body': {'cpu': time.thread_time() - began}}
";

const IDENTITY: &str = "def handle(event, context):\n    return event.body\n";

fn main() {
    tests::sections::run(&SECTIONS);
}

fn numbers(count: u32) -> String {
    (0..count).map(|number| format!("{number}\n")).collect()
}

fn result(line: &str) -> Value {
    let mut line: Value = serde_json::from_str(line).expect("results are JSON");
    assert_eq!(line["status"], 200, "{line}");
    line["result"].take()
}

/// The measurements of one job.
struct Run {
    items: f64,
    seconds: f64,
    /// The CPU time that the items report.
    cpu_seconds: f64,
}

impl Run {
    fn measure(demo: &Demo, target: &str, items: u32) -> Self {
        let client = demo
            .node_client(&demo.leader())
            .with_timeout(Duration::from_secs(180));
        let started = Instant::now();
        let text = client.post(&format!("/map/{target}"), numbers(items)).text();
        let seconds = started.elapsed().as_secs_f64();
        assert_eq!(text.lines().count(), items as usize, "{text}");
        let cpu_seconds = text.lines().filter_map(|line| result(line)["cpu"].as_f64()).sum();
        Self {
            items: items.into(),
            seconds,
            cpu_seconds,
        }
    }

    fn rate(&self) -> f64 {
        self.items / self.seconds
    }

    fn print(&self, name: &str) {
        println!(
            "  {name:<16} {:>4} items {:>6.2} s {:>6.1} items/s {:>6.1} ms of CPU per item",
            self.items,
            self.seconds,
            self.rate(),
            self.cpu_seconds / self.items * 1000.0
        );
    }
}

/// Deploys a function and starts its workers on all nodes, or on a single node if `only` names one.
fn prepare(demo: &Demo, name: &str, code: &str, only: Option<&str>) {
    let workers = CORES * only.map_or(demo.node_names().len(), |_| 1);
    let mut function = python(name, "openfaas-fn", code);
    function["constraints"] = only.iter().map(|node| format!("node={node}")).collect();
    function["labels"] = json!({"com.openfaas.scale.min": workers.to_string()});
    assert_eq!(
        demo.client().post_json("/system/functions", &function).status,
        202
    );
    demo.wait_for_ready(name, workers);
    Run::measure(demo, name, workers.try_into().expect("there are few workers"));
    // Lets the nodes refill their pools of sandboxes.
    thread::sleep(Duration::from_secs(1));
}

fn equal() {
    let demo = Demo::builder().cpu("0.35").start();
    println!("Four equal nodes with 0.35 cores each, on {}", demo.engine);
    prepare(&demo, "work", WORK, None);
    let four = Run::measure(&demo, "work", CPU_BOUND_ITEMS);
    let one = Run::measure(&demo, "work?nodes=1", CPU_BOUND_ITEMS);
    one.print("one node");
    four.print("four nodes");
    println!("  speed-up: {:.2} (aim: 3.7)", four.rate() / one.rate());
}

fn unequal() {
    let percentages = [60, 40, 25, 15];
    let shares = percentages.map(|percent| format!("0.{percent}"));
    let demo = Demo::builder().cpu(&shares.join(",")).start();
    println!("Four unequal nodes, on {}", demo.engine);
    let nodes = fs::read_to_string(demo.data.join("nodes.list")).expect("the demo lists its nodes");
    prepare(&demo, "work", WORK, None);
    let all = Run::measure(&demo, "work", CPU_BOUND_ITEMS);
    let mut rates = 0.0;
    for (node, percent) in nodes.lines().zip(percentages) {
        prepare(&demo, node, WORK, Some(node));
        let alone = Run::measure(&demo, node, percent * 4 / 5);
        alone.print(&format!("0.{percent} cores alone"));
        rates += alone.rate();
    }
    all.print("together");
    println!(
        "  share of the summed rates: {:.0}% (aim: 90%)",
        all.rate() / rates * 100.0
    );
}

fn output(command: &mut Command) -> String {
    let output = command
        .stderr(Stdio::inherit())
        .output()
        .expect("the program is installed");
    assert!(output.status.success(), "{command:?} failed");
    String::from_utf8_lossy(&output.stdout).into_owned()
}

fn dask_seconds(workers: usize, items: u32) -> f64 {
    let target = program()
        .ancestors()
        .nth(2)
        .expect("the program is in target/PROFILE")
        .to_owned();
    let venv = target.join("dask");
    if !venv.join("bin/pip").exists() {
        output(Command::new("python3").args(["-m", "venv"]).arg(&venv));
    }
    let python = |arguments: &str| {
        output(
            Command::new(venv.join("bin/python"))
                .current_dir(BENCH_FOLDER)
                .args(arguments.split(' ')),
        )
    };
    python("-m pip install --quiet --disable-pip-version-check --requirement requirements.txt");
    python(&format!("time_dask.py {workers} {items} {ROUNDS}"))
        .trim()
        .parse()
        .expect("the script prints a number")
}

fn overhead() {
    let (items, workers) = (2000, 2 * CORES);
    println!(
        "Overhead for {items} trivial items on {workers} Python workers, not capped, median of {ROUNDS}"
    );
    let demo = Demo::builder().nodes(2).start();
    prepare(&demo, "identity", IDENTITY, None);
    let mut times = [(); ROUNDS].map(|()| Run::measure(&demo, "identity", items).seconds);
    times.sort_by(f64::total_cmp);
    demo.end();
    let [bramble, dask] =
        [times[ROUNDS / 2], dask_seconds(workers, items)].map(|time| time / f64::from(items) * 1000.0);
    println!(
        "  Bramble {bramble:.2} ms per item, Dask {dask:.2} ms; ratio: {:.2} (aim: below 1)",
        bramble / dask
    );
}

fn memory() {
    let items = 100_000;
    println!("Anonymous memory over {items} items of 200 bytes, on one node");
    let demo = Demo::builder().nodes(1).start();
    demo.deploy(json!({"service": "echo", "image": "bramble/echo:latest"}));
    let node = demo.leader();
    let address = fs::read_to_string(demo.node_file(&node, "http")).expect("the node is running");
    let bramble = |arguments: [&str; 2], input: &str| {
        let mut command = Command::new(program());
        command
            .args(arguments)
            .args(["--gateway", address.trim()])
            .env("OPENFAAS_CONFIG", demo.data.join("logins"));
        command.stdin(fs::File::open(demo.data.join(input)).expect("the input exists"));
        command
    };
    output(&mut bramble(["login", "--password-stdin"], "password"));
    let input: String = (0..items).map(|number| format!("\"{number:0200}\"\n")).collect();
    fs::write(demo.data.join("items"), input).expect("the demo's folder is writable");

    let report = |done| {
        println!(
            "  after {done:>6} items: coordinator {:.1} MiB",
            resident(demo.pid(&node), "RssAnon")
        )
    };
    report(0);
    let started = Instant::now();
    let mut map = bramble(["map", "echo"], "items")
        .stdout(Stdio::piped())
        .spawn()
        .expect("bramble runs");
    let (mut done, mut client) = (0, 0.0);
    for line in BufReader::new(map.stdout.take().expect("the output is piped")).lines() {
        assert_eq!(result(&line.expect("the output is text")), format!("{done:0200}"));
        done += 1;
        if done % (items / 5) == 0 {
            report(done);
        }
        if done == items / 10 * 9 {
            client = resident(map.id().cast_signed(), "RssAnon");
        }
    }
    assert!(map.wait().expect("bramble exits").success() && done == items);
    println!(
        "  {:.0} items/s; `bramble map` used {client:.1} MiB near the end",
        f64::from(items) / started.elapsed().as_secs_f64()
    );
}
