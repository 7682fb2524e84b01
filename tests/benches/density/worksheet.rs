//! Benchmarks the program from the course's primes worksheet. It measures thirty concurrent runs, and a function's
//! first two runs on one Pi and on four Pis.

use std::{
    thread::{self, sleep},
    time::{Duration, Instant},
};

use serde_json::json;
use tests::{
    classroom::{change, python},
    demo::Client,
    timing::{median, milliseconds},
};

use crate::{
    bramble::Bramble,
    function::namespace,
    options,
    table::{self, Aim},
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
        self.bramble.wait_for_rest();
        // Measure the CPU time on all cores at once, because each core is slower while the others are busy.
        let cpu_time = |path: &str| self.client.get(path).text().parse().expect("it returns a number");
        let cpu_times = [(); ROUNDS].map(|()| staggered(&stopwatches, Duration::ZERO, cpu_time));
        let seconds_per_run = median(cpu_times.concat()) / cores as f64;
        let interval = ARRIVAL_PERIOD.div_f64(RUNS as f64);
        // However fast the computer is, it cannot finish until the last run has been started and computed.
        let needed =
            (seconds_per_run * RUNS as f64).max((ARRIVAL_PERIOD - interval).as_secs_f64() + seconds_per_run);

        let (before, started) = (self.bramble.meter.read(), Instant::now());
        let outcomes = staggered(&paths, interval, |path| is_correct(&self.client, path));
        let (work, elapsed) = (format!("Thirty jobs {layout}"), started.elapsed());
        table::duration(
            &work,
            elapsed.as_secs_f64() * 1000.0,
            ("their CPU time", needed * 1000.0),
            1.3,
        );
        table::unwanted(
            &format!("{work}: failed runs"),
            outcomes.iter().filter(|is_correct| !**is_correct).count(),
        );
        self.bramble.meter.read().print_since(&before, RUNS);
    }

    /// Returns the milliseconds that a new function's first two runs take on `nodes` nodes. The first includes starting
    /// its workers.
    fn two_runs(&self, name: &str, nodes: usize, failures: &mut usize) -> [f64; 2] {
        let path = self.deploy(name, &namespace(0), MODEL_ANSWER);
        self.bramble.wait_for_rest();
        let client = self
            .client
            .clone()
            .with("x-bramble-race", &format!("nodes={nodes}"));
        let times = ["First", "Second"].map(|run| {
            let before = self.bramble.meter.read();
            let time = milliseconds(|| *failures += usize::from(!is_correct(&client, &path)));
            table::detail(&format!("{run} run on {nodes} of the Pis"), table::time(time));
            self.bramble.meter.read().print_since(&before, 1);
            time
        });
        let removal = json!({"functionName": name, "namespace": namespace(0)});
        change(&self.client, "DELETE", "/system/functions", &removal);
        times
    }
}

pub(crate) fn speed_up() {
    table::heading("The primes worksheet, on Pis that are capped at 0.35 cores");
    let (bench, mut failures) = (Bench::start("0.35"), 0);
    let rounds = Vec::from_iter((0..options::rounds(ROUNDS)).map(|round| {
        [1, 4].map(|nodes| bench.two_runs(&format!("primes-{nodes}-{round}"), nodes, &mut failures))
    }));
    for (run, name, aim) in [(0, "first", 3.3), (1, "second", 3.6)] {
        let [one, four] = [0, 1].map(|size| median(rounds.iter().map(|round| round[size][run]).collect()));
        table::ratio(
            &format!("The worksheet's speed on four Pis: {name} run"),
            &format!("{} (one Pi: {})", table::time(four), table::time(one)),
            one / four,
            Aim::AtLeast(aim),
        );
    }
    table::unwanted("The worksheet: failed runs", failures);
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

pub(crate) fn thirty_jobs() {
    let lesson = Bench::start("off");
    lesson.thirty_runs("in a lesson", &lesson.bramble.demo().open_lesson(RUNS).1);
    drop(lesson);
    Bench::start("off").thirty_runs("in one namespace", &vec![DEFAULT_NAMESPACE.to_owned(); RUNS]);
}
