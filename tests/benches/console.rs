//! Benchmarks programs run in the console: startup time compared with plain `python3`, CPU use while idle, and the
//! effect on function calls.

use std::{
    fs,
    io::Read as _,
    process::{Command, Stdio},
    thread::sleep,
    time::{Duration, Instant},
};

use serde_json::json;
use tests::{
    classroom::{change, python},
    console::Console,
    demo::{Client, Demo, engine},
};

const PROMPT_PROGRAM: &str = "input('Name? ')";
const MEASUREMENT_TIME: Duration = Duration::from_secs(20);

/// Returns the median and the maximum, in milliseconds.
fn summary(times: impl Iterator<Item = Duration>) -> (f64, f64) {
    let mut times: Vec<f64> = times.map(|time| time.as_secs_f64() * 1e3).collect();
    times.sort_by(f64::total_cmp);
    (times[times.len() / 2], times[times.len() - 1])
}

fn plain_start() -> Duration {
    let (started, mut command) = (Instant::now(), Command::new("/usr/bin/python3"));
    let mut child = command
        .args(["-c", PROMPT_PROGRAM])
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    child.stdout.as_mut().unwrap().read_exact(&mut [0]).unwrap();
    let elapsed = started.elapsed();
    child.kill().unwrap();
    child.wait().unwrap();
    elapsed
}

fn console_start(client: &Client) -> Duration {
    let (started, mut console) = (Instant::now(), Console::start(client, "openfaas-fn/ask"));
    console.expect("Name?");
    let elapsed = started.elapsed();
    console.stop();
    elapsed
}

/// Returns the total CPU time of all threads in console programs and their supervisors. These processes are identified
/// by their working folders.
fn cpu_time_of_runs() -> Duration {
    let processes = fs::read_dir("/proc").unwrap().flatten().map(|entry| entry.path());
    let runs = processes.filter(|process| {
        fs::read_link(process.join("cwd"))
            .is_ok_and(|folder| folder.to_string_lossy().contains(".bramble/runs"))
    });
    let threads = runs.flat_map(|process| fs::read_dir(process.join("task")).unwrap().flatten());
    let times = threads.map(|thread| fs::read_to_string(thread.path().join("schedstat")).unwrap());
    let total = times
        .map(|line| line.split(' ').next().unwrap().parse::<u64>().unwrap())
        .sum();
    assert!(total > 0, "the run's processes are visible only to root");
    Duration::from_nanos(total)
}

fn measure_calls(client: &Client) -> (f64, f64) {
    let started = Instant::now();
    summary(
        (0..)
            .take_while(|_| started.elapsed() < MEASUREMENT_TIME)
            .map(|_| {
                sleep(Duration::from_millis(20));
                let started = Instant::now();
                assert_eq!(client.get("/function/hello").text(), "hello\n");
                started.elapsed()
            }),
    )
}

fn endless_loop(demo: &Demo, number: usize) -> Console {
    let (name, admin) = (format!("pupil{number}"), demo.client());
    change(
        &admin,
        "POST",
        "/api/v1/users",
        &json!({"name": name, "password": demo.password, "role": "deployer"}),
    );
    demo.deploy(python(
        &name,
        "openfaas-fn",
        "input()\nprint('looping')\nwhile True: pass",
    ));
    Console::start(
        &Client::new(&demo.portal).signed_in(&name, &demo.password),
        &format!("openfaas-fn/{name}"),
    )
}

fn main() {
    let demo = Demo::start();
    let client = demo.node_client(&demo.leader());
    demo.deploy(python("hello", "openfaas-fn", "print('hello')"));
    demo.deploy(python("ask", "openfaas-fn", PROMPT_PROGRAM));
    println!("Console runs ({} engine, four nodes)", engine());

    let mut waiting = Console::start(&client, "openfaas-fn/ask");
    waiting.expect("Name?");
    sleep(Duration::from_secs(1));
    let before = cpu_time_of_runs();
    let (quiet, _) = measure_calls(&client);
    println!(
        "CPU time of a run that waits for {MEASUREMENT_TIME:?}: {:?}",
        cpu_time_of_runs() - before
    );
    waiting.stop();

    let (plain, bramble): (Vec<_>, Vec<_>) = (0..51).map(|_| (plain_start(), console_start(&client))).unzip();
    let [plain, bramble] = [plain, bramble].map(|times| summary(times.into_iter()).0);
    println!(
        "first output, median: {bramble:.1} ms, against {plain:.1} ms for python3 ({:.1} times)",
        bramble / plain
    );

    let mut loops: Vec<_> = (0..30).map(|number| endless_loop(&demo, number)).collect();
    for console in &mut loops {
        console.type_in("\n");
        console.expect("looping");
    }
    let (median, slowest) = measure_calls(&client);
    println!(
        "a call beside 30 endless loops: median {median:.1} ms ({:.1} times that without), slowest {slowest:.0} ms",
        median / quiet
    );
    for console in &mut loops {
        let exit = console.stop();
        assert!(exit["stopped"] == true && exit["error"].is_null(), "{exit}");
    }
}
