//! Simulates the `curl` loops that pupils run in a shell to make a function scale out to other Pis.

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use bytes::Bytes;
use parking_lot::{Mutex, MutexGuard};
use serde_json::{Value, json};
use tokio::{
    task::{JoinHandle, JoinSet},
    time::{interval, sleep},
};
use tokio_util::sync::CancellationToken;

use crate::{
    demo::{Client, Demo},
    http_client::runtime,
};

/// The function that the request loops call. Each call lasts as long as the request specifies.
const FUNCTION: &str = "sleep";

/// Returns the request body that deploys the function used by the request loops.
pub fn function(labels: &Value) -> Value {
    json!({"service": FUNCTION, "image": "bramble/sleep:latest", "labels": labels})
}

/// Returns the node name of each ready replica of the function.
pub fn ready(demo: &Demo) -> Vec<String> {
    let function = demo.function(FUNCTION);
    let placements = function["placements"].as_array().into_iter().flatten();
    let ready = placements.filter(|placement| placement["phase"] == "ready");
    ready
        .filter_map(|placement| Some(placement["node"].as_str()?.to_owned()))
        .collect()
}

/// How a loop calls a function.
#[derive(Clone, Copy, Debug)]
pub enum Loop {
    /// `while true; do curl …; sleep PAUSE; done`: each call waits for the one before.
    Sequential(Duration),
    /// `while true; do curl … & sleep PAUSE; done`: calls start at a fixed interval.
    Every(Duration),
    /// A single burst of this many concurrent calls.
    AtOnce(usize),
}

/// A handle to a running [`Loop`].
#[derive(Debug)]
pub struct RunningLoop {
    stop: CancellationToken,
    calls: Arc<Mutex<Calls>>,
    task: JoinHandle<()>,
}

/// The results of a loop's calls so far.
#[derive(Debug, Default)]
pub struct Calls {
    /// The number of calls in progress.
    pub in_flight: u32,
    /// The durations of the calls that returned 200.
    pub succeeded: Vec<Duration>,
    /// The outcomes of the other calls.
    pub failed: Vec<String>,
}

impl Loop {
    /// Starts the loop. Each call runs for `call_duration`.
    pub fn run(self, demo: &Demo, call_duration: Duration) -> RunningLoop {
        let client = Client::new(&demo.portal)
            // Use a new connection for each call, as curl does.
            .with("connection", "close")
            .with("x-sleep", &format!("{}ms", call_duration.as_millis()));
        let (stop, calls) = (CancellationToken::new(), Arc::default());
        let task = runtime().spawn(repeat(self, client, Arc::clone(&calls), stop.clone()));
        RunningLoop { stop, calls, task }
    }
}

impl RunningLoop {
    /// Returns the results so far.
    pub fn calls(&self) -> MutexGuard<'_, Calls> {
        self.calls.lock()
    }

    /// Stops starting new calls.
    pub fn stop(&self) {
        self.stop.cancel();
    }

    /// Stops the loop, waits for the calls in flight, and returns the results.
    pub fn end(mut self) -> Calls {
        self.stop();
        runtime().block_on(&mut self.task).expect("a loop does not panic");
        std::mem::take(&mut *self.calls())
    }
}

async fn repeat(kind: Loop, client: Client, calls: Arc<Mutex<Calls>>, stop: CancellationToken) {
    let call = move || make_call(client.clone(), Arc::clone(&calls));
    let mut in_flight = JoinSet::new();
    match kind {
        Loop::Sequential(pause) => {
            while !stop.is_cancelled() {
                call().await;
                sleep(pause).await;
            }
        }
        Loop::Every(pause) => {
            let mut ticks = interval(pause);
            while stop.run_until_cancelled(ticks.tick()).await.is_some() {
                in_flight.spawn(call());
            }
        }
        Loop::AtOnce(count) => (0..count).for_each(|_| _ = in_flight.spawn(call())),
    }
    in_flight.join_all().await;
}

async fn make_call(client: Client, calls: Arc<Mutex<Calls>>) {
    let calls = || calls.lock();
    calls().in_flight += 1;
    let started = Instant::now();
    let response = client
        .exchange("GET", &format!("/function/{FUNCTION}"), Bytes::new())
        .await;
    let mut calls = calls();
    calls.in_flight -= 1;
    match response {
        Some(response) if response.status == 200 => calls.succeeded.push(started.elapsed()),
        Some(response) => calls
            .failed
            .push(format!("{}: {}", response.status, response.text())),
        None => calls.failed.push("no response".to_owned()),
    }
}
