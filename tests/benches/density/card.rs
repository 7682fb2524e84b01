//! Measures a class on three Pis with slow cards, against the same class on a second bramble with unthrottled cards.

use std::{
    iter,
    path::Path,
    thread::{self, sleep},
    time::{Duration, Instant},
};

use serde_json::Value;
use tests::{
    classroom::{change, open_lesson, python},
    demo::Client,
    hosts::{BLKIO, Host, Lan, Pi},
    process_usage::ticks,
    timing::percentile,
};

use crate::{
    bramble::NODE_MEMORY,
    costs::{MS_PER_TICK, container_cpu_ms},
    options,
    rest::{self, Activity},
    table::{self, Aim},
};

const PIS: usize = 3;
const PUPILS: usize = 30;
const TIMEOUT: Duration = Duration::from_secs(240);

/// The most that the class should write.
const BUDGET_MIB: f64 = 8.0;

/// The quiet time after which the class's writes are counted. It is long enough to include a postponed refill.
const REFILL_SECONDS: u32 = 16;

pub(crate) fn run() {
    if !Path::new(BLKIO).exists() {
        return table::not_measured("A class on slow cards", "needs the blkio controller of cgroup v1");
    }
    table::heading("Thirty pupils on three unthrottled cards");
    let mut fast = Class::start(false);
    let (fast_run, _) = fast.run_new_programs();
    let fast_recovery = fast.recover_from_power_cut();
    let failures = fast.failures;
    drop(fast);

    table::heading("Thirty pupils on three cards that manage 100 writes a second");
    let mut slow = Class::start(true);
    let (slowest, mib) = slow.run_new_programs();
    table::duration(
        "A class on slow cards: slowest",
        slowest,
        ("unthrottled", fast_run),
        1.5,
    );
    table::ratio(
        "A class on slow cards: written",
        &format!("{mib:.1} MiB (budget: {BUDGET_MIB} MiB)"),
        mib / BUDGET_MIB,
        Aim::AtMost(1.0),
    );
    let recovery = slow.recover_from_power_cut();
    table::duration(
        "The class after a power cut: slowest",
        recovery,
        ("unthrottled", fast_recovery),
        1.5,
    );
    table::unwanted(
        "Both classes: pupils without the right response",
        failures + slow.failures,
    );
}

struct Class {
    lan: Lan,
    pis: [Pi; PIS],
    /// The pupils' namespaces.
    pupils: Vec<String>,
    failures: usize,
}

impl Class {
    /// Starts a lesson in which the teacher has run one program, and waits until the bramble is at rest.
    fn start(is_slow: bool) -> Self {
        let pis = [(); PIS].map(|()| Pi::with_new_card());
        let mut lan = Lan::create().expect("network namespaces are available");
        lan.add(PIS, "");
        let mut class = Self {
            lan,
            pis,
            pupils: Vec::new(),
            failures: 0,
        };
        class.for_each_pi(|pi, host| {
            pi.install(host);
            pi.memory = Some(NODE_MEMORY);
            host.program = options::program();
        });
        class.for_each_pi(Pi::power_on);
        let leader = &class.lan.hosts[class.lan.wait_for_controllers(PIS, TIMEOUT)];
        let teacher = leader.client();
        class.pupils = open_lesson(&teacher, &Client::new(&leader.url()), PUPILS).1;
        change(&teacher, "POST", "/system/functions", &program("openfaas-fn"));
        class.lan.wait("the teacher's program", TIMEOUT, |_| {
            call(&teacher, "openfaas-fn")
        });
        class.settle(rest::QUIET_SECONDS);
        class.for_each_pi(|pi, _| pi.drive.throttle(is_slow));
        class
    }

    fn for_each_pi(&mut self, action: impl Fn(&mut Pi, &mut Host)) {
        iter::zip(&mut self.pis, &mut self.lan.hosts).for_each(|(pi, host)| action(pi, host));
    }

    fn written_bytes(&self) -> u64 {
        self.pis.iter().map(|pi| pi.drive.written_bytes()).sum()
    }

    fn mib_since(&self, before: u64) -> f64 {
        (self.written_bytes() - before) as f64 / f64::from(1 << 20)
    }

    fn containers(&self) -> [usize; PIS] {
        self.pis.each_ref().map(Pi::containers)
    }

    /// Waits until the bramble is at rest, and all its writes have reached the cards.
    fn settle(&self, quiet_seconds: u32) {
        rest::wait(quiet_seconds, || Activity {
            changes: self.written_bytes(),
            cpu_ms: iter::zip(&self.pis, &self.lan.hosts)
                .map(|(pi, host)| ticks(host.pid()) * MS_PER_TICK + container_cpu_ms(pi.group()))
                .sum(),
        });
        self.pis.iter().for_each(|pi| pi.drive.flush());
    }

    /// Returns the slowest pupil's time in milliseconds, and the MiB written until the bramble is at rest again.
    fn run_new_programs(&mut self) -> (f64, f64) {
        let before = self.written_bytes();
        let slowest = self.all_pupils("A new program", Instant::now(), |client, pupil| {
            match client.try_send("POST", "/system/functions", program(pupil).to_string()) {
                Some(response) if response.status.is_success() => call(client, pupil),
                refusal => Err(format!("{refusal:?}")),
            }
        });
        self.settle(REFILL_SECONDS);
        let mib = self.mib_since(before);
        table::detail(
            "  Until at rest",
            format!("{mib:.1} MiB written; containers {:?}", self.containers()),
        );
        (slowest, mib)
    }

    /// Returns the milliseconds from the return of power until every pupil, trying once a second, has a response.
    fn recover_from_power_cut(&mut self) -> f64 {
        // No node may react to the loss of another.
        self.for_each_pi(|_, host| host.pause(true));
        self.for_each_pi(Pi::kill);
        let started = Instant::now();
        self.for_each_pi(Pi::power_on);
        self.all_pupils("After a power cut", started, |client, pupil| {
            loop {
                let outcome = call(client, pupil);
                if outcome.is_ok() || started.elapsed() > TIMEOUT {
                    return outcome;
                }
                sleep(Duration::from_secs(1));
            }
        })
    }

    /// Runs `work` for all pupils at once, and returns the milliseconds from `started` until the last has finished.
    fn all_pupils(
        &mut self,
        name: &str,
        started: Instant,
        work: impl Fn(&Client, &str) -> Result<(), String> + Sync,
    ) -> f64 {
        let (written, containers, work) = (self.written_bytes(), self.containers(), &work);
        let clients = self
            .lan
            .hosts
            .iter()
            .cycle()
            .map(|host| host.client().with_timeout(TIMEOUT));
        let (outcomes, times): (Vec<_>, Vec<_>) = thread::scope(|scope| {
            let threads = Vec::from_iter(self.pupils.iter().zip(clients).map(|(pupil, client)| {
                scope.spawn(move || (work(&client, pupil), started.elapsed().as_secs_f64() * 1000.0))
            }));
            threads
                .into_iter()
                .map(|thread| thread.join().expect("calls do not panic"))
                .unzip()
        });
        let [first, median, last] =
            [1, 50, 100].map(|percent| table::time(percentile(times.clone(), percent)));
        table::detail(name, format!("fastest {first}, median {median}, slowest {last}"));
        table::detail(
            "  Until the last response",
            format!(
                "{:.1} MiB written; containers {containers:?}, then {:?}",
                self.mib_since(written),
                self.containers()
            ),
        );
        for error in outcomes.into_iter().filter_map(Result::err) {
            self.failures += 1;
            table::detail("  Failed", error);
        }
        percentile(times, 100)
    }
}

impl Drop for Class {
    fn drop(&mut self) {
        self.for_each_pi(|pi, host| {
            pi.drive.throttle(false);
            pi.kill(host);
        });
    }
}

fn program(namespace: &str) -> Value {
    python("hello", namespace, &format!("print('Hello from {namespace}')\n"))
}

fn call(client: &Client, namespace: &str) -> Result<(), String> {
    let response = client
        .try_send("GET", &format!("/function/hello.{namespace}"), "")
        .ok_or("no response")?;
    if response.status == 200 && response.text() == format!("Hello from {namespace}\n") {
        Ok(())
    } else {
        Err(format!("{}: {}", response.status, response.text().trim()))
    }
}
