//! Benchmarks the program from the course's primes worksheet. It measures thirty concurrent runs, and a function's
//! first run on one Pi and on four Pis.

use std::{
    thread::{self, sleep},
    time::{Duration, Instant},
};

use serde_json::json;
use tests::{
    classroom::{change, python},
    demo::Client,
    timing::median,
};

use crate::{
    bramble::Bramble,
    costs::Meter,
    function::namespace,
    options,
    table::{self, verdict},
};

const MODEL_ANSWER: &str = include_str!("../../../web/course/en/04-faster-together/teacher/answer.py");
const EXPECTED: &str = "There are 41538 primes below 500000.";

/// A replacement for the worksheet's handler, which does the same work without starting a job and returns the CPU time
/// it used.
const STOPWATCH: &str = "
import time

def handle(event, context):
    began = time.thread_time()
    assert sum(map(count_primes, range(0, LIMIT, BLOCK))) == 41538
    return str(time.thread_time() - began)
";

/// Only the default namespace may run thirty jobs at once.
const DEFAULT_NAMESPACE: &str = "openfaas-fn";
const RUNS: usize = 30;
const ARRIVAL_PERIOD: Duration = Duration::from_secs(6);
const ROUNDS: usize = 3;

struct Bench {
    bramble: Bramble,
    client: Client,
}

impl Bench {
    fn start(cpu: &str) -> Self {
        let bramble = Bramble::start(options::measured().cpu(cpu), 1);
        let client = bramble.admin.clone().with_timeout(Duration::from_secs(120));
        Self { bramble, client }
    }

    /// Deploys a function as the course does, and returns its path.
    fn deploy(&self, name: &str, namespace: &str, code: &str) -> String {
        let mut function = python(name, namespace, &format!("{code}# {name}.{namespace}\n"));
        function["envVars"] = json!({"handler_template": "bramble", "map_mode": "exact"});
        change(&self.client, "POST", "/system/functions", &function);
        format!("/function/{name}.{namespace}")
    }

    /// Starts thirty runs at a fixed rate, and compares the time until the last response with the theoretical minimum.
    fn thirty_runs(&self, layout: &str, namespaces: &[String]) {
        table::heading(&format!(
            "Thirty runs of the primes worksheet {layout}, started within six seconds"
        ));
        let cores = thread::available_parallelism().map_or(1, usize::from).min(16);
        let stopwatches: Vec<_> = (0..cores)
            .map(|index| {
                self.deploy(
                    &format!("stopwatch-{index}"),
                    &namespaces[index],
                    &[MODEL_ANSWER, STOPWATCH].concat(),
                )
            })
            .collect();
        let paths: Vec<_> = (0..RUNS)
            .map(|index| self.deploy(&format!("primes-{index}"), &namespaces[index], MODEL_ANSWER))
            .collect();
        self.bramble.demo().wait_for_stable_containers();
        // Measure the CPU time on all cores at once, because each core is slower while the others are busy.
        let cpu_time = |path: &str| self.client.get(path).text().parse().expect("it returns a number");
        let cpu_times = [(); ROUNDS].map(|()| staggered(&stopwatches, Duration::ZERO, cpu_time));
        let seconds_per_run = median(cpu_times.concat()) / cores as f64;
        let interval = ARRIVAL_PERIOD.div_f64(RUNS as f64);
        // However fast the computer is, it cannot finish until the last run has been started and computed.
        let needed =
            (seconds_per_run * RUNS as f64).max((ARRIVAL_PERIOD - interval).as_secs_f64() + seconds_per_run);

        let (meter, started) = (Meter::start(&self.bramble), Instant::now());
        let before = meter.read();
        let outcomes = staggered(&paths, interval, |path| is_correct(&self.client, path));
        let seconds = started.elapsed().as_secs_f64();
        let ratio = seconds / needed;
        table::row(
            "Until the last response",
            format!(
                "{seconds:.1} s, {ratio:.2} times their CPU time ({needed:.1} s); aim 1.3: {}",
                verdict(ratio <= 1.3)
            ),
        );
        table::unwanted(
            "Runs that failed",
            outcomes.iter().filter(|is_correct| !**is_correct).count(),
        );
        table::row("Cost per run", meter.read().per_call(&before, RUNS));
    }

    /// Returns the duration in seconds of a new function's first run on `nodes` nodes, including the time to start its
    /// workers.
    fn first_run(&self, name: &str, nodes: usize) -> f64 {
        let path = self.deploy(name, &namespace(0), MODEL_ANSWER);
        self.bramble.demo().wait_for_stable_containers();
        let client = self
            .client
            .clone()
            .with("x-bramble-race", &format!("nodes={nodes}"));
        let started = Instant::now();
        assert!(is_correct(&client, &path), "the worksheet failed");
        let seconds = started.elapsed().as_secs_f64();
        let removal = json!({"functionName": name, "namespace": namespace(0)});
        change(&self.client, "DELETE", "/system/functions", &removal);
        seconds
    }

    fn speed_up(&self) {
        table::heading("The worksheet's first run, on Pis that are capped at 0.35 cores");
        let [one, four] = [1, 4].map(|nodes| {
            let rounds = (0..ROUNDS).map(|round| self.first_run(&format!("primes-{nodes}-{round}"), nodes));
            median(rounds.collect())
        });
        let ratio = one / four;
        table::row(
            "Four Pis against one",
            format!(
                "{four:.2} s against {one:.2} s, {ratio:.2} times as fast; aim 3.6: {}",
                verdict(ratio >= 3.6)
            ),
        );
    }
}

fn is_correct(client: &Client, path: &str) -> bool {
    let response = client.try_send("GET", path, "");
    response.is_some_and(|response| response.status == 200 && response.text() == EXPECTED)
}

/// Runs `call` for each path, starting the calls `interval` apart without waiting for earlier calls to finish.
fn staggered<T: Send>(paths: &[String], interval: Duration, call: impl Fn(&str) -> T + Sync) -> Vec<T> {
    let (started, call) = (Instant::now(), &call);
    thread::scope(|scope| {
        let threads = (0..).zip(paths).map(|(index, path)| {
            sleep((interval * index).saturating_sub(started.elapsed()));
            scope.spawn(move || call(path))
        });
        let threads: Vec<_> = threads.collect();
        threads
            .into_iter()
            .map(|thread| thread.join().expect("the call returns"))
            .collect()
    })
}

pub(crate) fn run() {
    let lesson = Bench::start("off");
    lesson.thirty_runs("in a lesson", &lesson.bramble.demo().open_lesson(RUNS).1);
    drop(lesson);
    Bench::start("off").thirty_runs("in one namespace", &vec![DEFAULT_NAMESPACE.to_owned(); RUNS]);
    Bench::start("0.35").speed_up();
}
