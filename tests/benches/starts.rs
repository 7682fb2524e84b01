//! Compares function start times with a plain `docker run`, and measures the cost of a deployment.
//!
//! Run it with `make bench PART=starts`. It uses four nodes, three of them controllers, on one Docker Engine.

use std::{thread::sleep, time::Duration};

use serde_json::{Value, json};
use tests::{
    classroom::{all_at_once, change, docker, python},
    demo::{Client, Demo},
    process_usage::ticks,
    timing::{bare_docker_run, docker_run, median, milliseconds},
};

const ROUNDS: usize = 7;
const DEPLOYMENTS: u32 = 50;

/// A handler that reads a secret at load time and returns it on every call.
const HANDLER: &str =
    "word = open('/var/openfaas/secrets/word').read()\ndef handle(event, context):\n    return word\n";

/// Prints how much slower `docker run` is on a user-defined network, like those that nodes use. On such a network,
/// Docker sets up a name server for each container.
fn separate_network() {
    let network = docker(&["network", "create", &format!("bench-{}", std::process::id())]);
    let (separate, bare) = (0..ROUNDS)
        .map(|_| (docker_run(&network), bare_docker_run()))
        .unzip();
    docker(&["network", "rm", &network]);
    print_row("docker run on a separate network", median(separate), median(bare));
}

fn print_row(name: &str, time: f64, bare: f64) {
    println!("{name:<46} {time:>7.0} ms {bare:>7.0} ms {:>7.2}", time / bare);
}

/// Returns the deployment for a Python function. If `is_pooled` is false, the function requests a user id that no
/// sandbox has, so it starts as if the sandbox pool were empty.
fn function(namespace: &str, is_pooled: bool) -> Value {
    let mut function = python("timed", namespace, HANDLER);
    function["secrets"] = json!(["word"]);
    if !is_pooled {
        function["annotations"] = json!({"com.openfaas.uid": "1000"});
    }
    function
}

struct Bench {
    demo: Demo,
    client: Client,
}

impl Bench {
    fn add_secret(&self, namespace: &str) {
        change(
            &self.client,
            "POST",
            "/system/secrets",
            &json!({"name": "word", "namespace": namespace, "value": "hello"}),
        );
    }

    fn deploy(&self, function: &Value) {
        change(&self.client, "POST", "/system/functions", function);
    }

    fn call(&self, name: &str, namespace: &str) {
        assert_eq!(
            self.client
                .post(&format!("/function/{name}.{namespace}"), "hello")
                .text(),
            "hello"
        );
    }

    fn remove(&self, name: &str, namespace: &str) {
        change(
            &self.client,
            "DELETE",
            "/system/functions",
            &json!({"functionName": name, "namespace": namespace}),
        );
    }

    /// Waits until the replicas from the previous measurement have stopped and the sandbox pools are full.
    fn settle(&self) {
        self.demo.wait("the replicas to stop", || {
            ["timed", "reused"]
                .iter()
                .all(|name| self.demo.containers(name).concat().is_empty())
        });
        self.demo.wait_for_stable_containers();
    }

    fn single_starts(&self, name: &str, function: &Value) {
        let (mut new, mut woken, mut bare) = (Vec::new(), Vec::new(), Vec::new());
        for _ in 0..ROUNDS {
            self.settle();
            new.push(milliseconds(|| {
                self.deploy(function);
                self.call("timed", "lab");
            }));
            change(
                &self.client,
                "POST",
                "/system/scale-function/timed",
                &json!({"serviceName": "timed", "namespace": "lab", "replicas": 0}),
            );
            self.settle();
            bare.push(bare_docker_run());
            woken.push(milliseconds(|| self.call("timed", "lab")));
            self.remove("timed", "lab");
        }
        let bare = median(bare);
        print_row(&format!("{name}, from zero replicas"), median(woken), bare);
        print_row(&format!("{name}, from deployment"), median(new), bare);
    }

    /// Deploys and calls all functions in `names` concurrently. Each name has the form `name.namespace`.
    fn burst(&self, row: &str, names: &[String], is_pooled: bool, before_removal: impl FnOnce(f64)) {
        fn split(name: &str) -> (&str, &str) {
            name.split_once('.').expect("the name has a namespace")
        }
        self.settle();
        let bare = median((0..5).map(|_| bare_docker_run()).collect());
        let time = milliseconds(|| {
            all_at_once(names, |name| {
                let (name, namespace) = split(name);
                let mut function = function(namespace, is_pooled);
                function["service"] = name.into();
                self.deploy(&function);
                self.call(name, namespace);
            })
        });
        print_row(row, time, bare);
        before_removal(bare);
        for (name, namespace) in names.iter().map(|name| split(name)) {
            self.remove(name, namespace);
        }
    }

    fn lesson(&self) {
        let (lesson, pupils) = self.demo.open_lesson(30);
        pupils.iter().for_each(|pupil| self.add_secret(pupil));
        let names: Vec<_> = pupils.iter().map(|pupil| format!("timed.{pupil}")).collect();
        self.burst("Thirty at once, in a lesson", &names, true, |bare| {
            let pause = |paused| {
                change(
                    &self.client,
                    "PUT",
                    &format!("{lesson}/pause"),
                    &json!({"paused": paused}),
                )
            };
            let is_served = || self.client.get("/function/timed.pupil-9").status == 200;
            print_row(
                "Pause all, until calls are refused",
                milliseconds(|| {
                    pause(true);
                    while is_served() {}
                }),
                bare,
            );
            self.settle();
            print_row(
                "Resume, until the first response",
                milliseconds(|| {
                    pause(false);
                    self.call("timed", "pupil-9");
                }),
                bare,
            );
        });
    }
}

/// Prints the CPU time of all nodes for one deployment. The functions have no replicas, so Docker plays no part.
fn growth() {
    let demo = Demo::builder().controllers(3).start();
    let client = demo.client();
    let all_ticks = || {
        demo.node_names()
            .iter()
            .map(|node| ticks(demo.pid(node)))
            .sum::<u64>()
    };
    let deploy = |number| {
        let function = json!({"service": format!("f{number}"), "image": "bramble/echo", "labels": {"com.openfaas.scale.min": "0"}});
        change(&client, "POST", "/system/functions", &function);
    };
    let [few, many] = [0..100, 100..1000].map(|numbers| {
        let timed = numbers.end - DEPLOYMENTS..numbers.end;
        (numbers.start..timed.start).for_each(deploy);
        let before = all_ticks();
        for number in timed {
            deploy(number);
            // Pause, so that the nodes receive each change separately rather than in batches.
            sleep(Duration::from_millis(50));
        }
        (all_ticks() - before) as f64 * 10.0 / f64::from(DEPLOYMENTS)
    });
    println!(
        "\nCPU time per deployment: {few:.1} ms with 100 functions, {many:.1} ms with 1,000; ratio {:.2}",
        many / few
    );
}

fn main() {
    let demo = Demo::builder().controllers(3).engine("docker").start();
    let bench = Bench {
        client: demo.client(),
        demo,
    };
    // A new namespace's network setting defaults to `closed`.
    change(
        &bench.client,
        "POST",
        "/system/namespace/",
        &json!({"name": "lab", "annotations": {"openfaas": "1"}}),
    );
    bench.add_secret("lab");
    // These two deployments create the images and the sandbox pools.
    bench
        .demo
        .deploy(json!({"service": "echo", "image": "bramble/echo:latest"}));
    bench.deploy(&python("first", "lab", "print('hello', end='')"));
    bench.call("first", "lab");

    println!(
        "{:<46} {:>10} {:>10} {:>7}",
        "Until the response", "Bramble", "docker run", "ratio"
    );
    bench.single_starts("Python", &function("lab", true));
    bench.single_starts("Python, empty pool", &function("lab", false));
    bench.single_starts(
        "Image",
        &json!({"service": "timed", "namespace": "lab", "image": "bramble/echo:latest"}),
    );
    bench.settle();
    separate_network();
    let names: Vec<_> = (0..30).map(|number| format!("timed-{number}.lab")).collect();
    bench.burst("Thirty at once, empty pool", &names, false, drop);
    bench.lesson();
    drop(bench);
    growth();
}
