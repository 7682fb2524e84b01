//! Updates on a Pi that four sleeping images fill. Each takes eight seconds to start.

use std::{
    collections::BTreeSet,
    sync::atomic::{AtomicBool, Ordering::Relaxed},
    thread,
    time::Duration,
};

use api::Memory;
use serde_json::json;
use tests::{capped::CappedDemo, classroom::change, demo::Demo};
use wait::Wait;

use crate::servers::{
    LIMIT,
    images::{self, Watchdog},
};

const NAMES: [&str; 4] = ["updated", "first", "second", "third"];

/// Updates one function four times, while `clients` keep it busy and the others are called steadily.
fn update_four_times(used_mib: u32, clients: usize) {
    let capped = CappedDemo::start(Demo::builder().nodes(1), Memory::from_mib(864));
    let (demo, client) = (&capped.demo, &capped.demo.client().with_timeout(LIMIT));
    let program = format!(
        "import runpy; data = bytes([1]) * ({used_mib} << 20); runpy.run_path('plain.py', run_name='__main__')"
    );
    let rest = format!(
        "ENV PORT=8080 START_DELAY=8\nCMD {}",
        json!(["python3", "-c", program])
    );
    let image = images::build(
        &format!("full-{used_mib}"),
        &images::system(),
        Watchdog::None,
        &rest,
    );
    let deploy = |method: &str, name: &str, version: u32| {
        let function = json!({
            "service": name,
            "image": image,
            "limits": {"memory": "200Mi"},
            "labels": {"com.openfaas.scale.zero": "true"},
            "envVars": {"VERSION": format!("v{version}")},
        });
        change(client, method, "/system/functions", &function);
    };
    let call = |name: &str, body: &'static str| {
        let response = client.post(&format!("/function/{name}"), body);
        assert_eq!(response.status, 200, "{name}: {}", response.text());
        response.text()
    };
    NAMES.iter().for_each(|name| deploy("POST", name, 0));
    NAMES.iter().for_each(|name| _ = call(name, "0"));

    let is_over = &AtomicBool::new(false);
    let keep_calling = |name: &str, body, pause| {
        let mut responses = BTreeSet::new();
        while !is_over.load(Relaxed) {
            responses.insert(call(name, body));
            thread::sleep(Duration::from_millis(pause));
        }
        responses
    };
    thread::scope(|scope| {
        // Field 22 is the time at which the process started.
        let neighbours = NAMES[1..]
            .iter()
            .map(|name| scope.spawn(|| keep_calling(name, "cut -d ' ' -f 22 /proc/1/stat", 500)));
        let neighbours = Vec::from_iter(neighbours);
        for _ in 0..clients {
            scope.spawn(|| keep_calling(NAMES[0], "0.3", 0));
        }
        let updates = scope.spawn(|| {
            for version in 1..=4 {
                deploy("PUT", NAMES[0], version);
                Wait::up_to(Duration::from_secs(45)).until("the update", || {
                    let replicas = demo.function(NAMES[0])["placements"].as_array().map(Vec::len);
                    call(NAMES[0], "0") == format!("v{version}") && replicas == Some(1)
                });
            }
        });
        let result = updates.join();
        is_over.store(true, Relaxed);
        result.unwrap();
        for neighbour in neighbours {
            assert_eq!(neighbour.join().unwrap().len(), 1, "a neighbour was restarted");
        }
    });
}

#[test]
fn small_versions_run_together() {
    update_four_times(10, 0);
}

#[test]
fn large_version_replaces_its_predecessor_between_two_calls() {
    update_four_times(170, 0);
}

#[test]
fn large_version_replaces_a_predecessor_that_is_never_idle() {
    update_four_times(170, 2);
}
