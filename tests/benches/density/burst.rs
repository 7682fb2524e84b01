//! Measures deploying and calling thirty new functions at once, with default settings and no lesson in progress.

use std::{thread, time::Instant};

use serde_json::json;
use tests::{classroom::change, http_client::runtime};

use crate::{
    bramble::Bramble,
    function::Function,
    load::{self, Call},
    options, table,
};

pub(crate) fn run() {
    for namespaces in options::layouts() {
        table::heading(&format!(
            "Thirty new functions at once {}, until the last response",
            table::layout(namespaces)
        ));
        let bramble = Bramble::start(options::measured(), namespaces);
        bramble.watch(|| {
            let first = Function::many("first", 30, namespaces);
            burst(&bramble, "On a nearly empty bramble", &first);
            for function in first {
                let removal = json!({"functionName": function.name, "namespace": function.namespace});
                change(&bramble.admin, "DELETE", "/system/functions", &removal);
            }
            bramble.deploy_asleep(&Function::many("f", 300, namespaces));
            bramble
                .demo()
                .wait("the first burst's containers to be removed", || {
                    ["first-", "reused-"]
                        .iter()
                        .all(|prefix| bramble.demo().containers(prefix).concat().is_empty())
                });
            burst(
                &bramble,
                "Beside 300 functions at zero",
                &Function::many("second", 30, namespaces),
            );
        });
    }
}

fn burst(bramble: &Bramble, name: &str, functions: &[Function]) {
    let docker_run = bramble.docker_run_at_rest();
    let started = Instant::now();
    let start = |function: &Function| {
        change(
            &bramble.admin,
            "POST",
            "/system/functions",
            &function.deployment(json!({})),
        );
        runtime().block_on(Call::send(&bramble.admin, function, started))
    };
    let calls: Vec<_> = thread::scope(|scope| {
        let threads: Vec<_> = functions
            .iter()
            .map(|function| scope.spawn(|| start(function)))
            .collect();
        threads
            .into_iter()
            .map(|thread| thread.join().expect("the deployment succeeds"))
            .collect()
    });
    table::ratio(name, load::percentile(&calls, 100), docker_run, 3.0);
    load::print_failures("  Calls that failed", &calls);
}
