//! Tests that a queued call always runs once it has been accepted, even while leaders are being killed. The nodes are
//! real processes and use the process engine.
//!
//! `BRAMBLE_QUEUED_CALLS=100000 cargo test -p tests --test e2e brambles::queue::` queues more calls, as `make test-all`
//! does.

use std::{
    collections::{BTreeMap, BTreeSet},
    convert::Infallible,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
    thread::{sleep, spawn},
    time::{Duration, Instant},
};

use bytes::Bytes;
use http::{Request, Response};
use http_body_util::{BodyExt, Full};
use hyper::{body::Incoming, server::conn::http1, service::service_fn};
use hyper_util::rt::TokioIo;
use parking_lot::Mutex;
use serde_json::json;
use tests::{
    demo::{Client, STEP_TIMEOUT, wait_for},
    table::{KEY, Pi, Table},
};
use tokio::{
    net::TcpListener,
    runtime::{Builder, Runtime},
};

/// How many calls are sent at the same time.
const CLIENTS: usize = 24;

/// The delay between one leader rejoining and the next being killed.
const PAUSE: Duration = Duration::from_secs(3);

/// How often each call has run, by call id.
type RunCounts = Arc<Mutex<BTreeMap<u64, u64>>>;

/// An HTTP server that receives the results of queued calls through `X-Callback-Url`.
struct Receiver {
    url: String,
    runs: RunCounts,
    _runtime: Runtime,
}

impl Receiver {
    fn start() -> Self {
        let runtime = Builder::new_multi_thread()
            .worker_threads(1)
            .enable_all()
            .build()
            .unwrap();
        let listener = runtime.block_on(TcpListener::bind("127.0.0.1:0")).unwrap();
        let (url, runs) = (
            format!("http://{}/", listener.local_addr().unwrap()),
            RunCounts::default(),
        );
        runtime.spawn(receive(listener, Arc::clone(&runs)));
        Self {
            url,
            runs,
            _runtime: runtime,
        }
    }

    /// Returns how many of `calls` have not run yet.
    fn missing(&self, calls: &BTreeSet<u64>) -> usize {
        let runs = self.runs.lock();
        calls.iter().filter(|call| !runs.contains_key(call)).count()
    }
}

async fn receive(listener: TcpListener, runs: RunCounts) {
    let record = move |result: Request<Incoming>| {
        let runs = Arc::clone(&runs);
        async move {
            let header = |name: &str| result.headers()[name].to_str().unwrap().to_owned();
            if header("x-function-status") == "200" {
                let call = header("x-call-id").parse().unwrap();
                *runs.lock().entry(call).or_default() += 1;
            }
            _ = result.into_body().collect().await;
            Ok::<_, Infallible>(Response::new(Full::new(Bytes::new())))
        }
    };
    while let Ok((connection, _)) = listener.accept().await {
        let service = service_fn(record.clone());
        tokio::spawn(http1::Builder::new().serve_connection(TokioIo::new(connection), service));
    }
}

/// Starts three voting controllers and deploys a function.
fn start_with_function() -> Table {
    let mut table = Table::new(3, KEY);
    // Only the nodes of a demo send callbacks to loopback.
    for pi in &mut table.pis {
        std::fs::create_dir_all(pi.folder.join("nodes")).unwrap();
        pi.extra_args.push(format!("--demo={}", pi.folder.display()));
    }
    table.power_on();
    table.pis[0].first_visit();
    table.wait_for_votes();
    // With the default retry delays, the last interrupted calls would take minutes to finish.
    let function = json!({
        "service": "echo",
        "image": "bramble/echo:latest",
        "labels": {"com.openfaas.scale.min": "6", "com.openfaas.scale.max": "6"},
        "annotations": {"com.openfaas.retry.min_wait": "1s", "com.openfaas.retry.max_wait": "5s"},
    });
    let response = table.pis[0].admin().post_json("/system/functions", &function);
    assert_eq!(response.status, 202, "{}", response.text());
    wait_for("the function's replicas", || {
        let function = table.pis[0].admin().get("/system/function/echo").json();
        (function["availableReplicas"] == 6).then_some(())
    });
    table
}

/// Returns the index of the Pi that is the leader.
fn leader(table: &Table) -> usize {
    wait_for("a leader", || {
        let nodes = table.pis[0].nodes();
        let leader = nodes.iter().find(|node| node["leader"] == true)?;
        let is_leader = |pi: &Pi| leader["address"] == pi.node_port.to_string();
        table.pis.iter().position(is_leader)
    })
}

/// Assigns call ids and records which calls were accepted.
#[derive(Default)]
struct SentCalls {
    next: AtomicU64,
    accepted: Mutex<BTreeSet<u64>>,
}

impl SentCalls {
    fn accepted(&self) -> usize {
        self.accepted.lock().len()
    }

    /// Sends calls one after another until `wanted` calls have been accepted. Switches to the next client whenever a
    /// call gets no response.
    fn send(&self, mut clients: impl Iterator<Item = Client>, wanted: usize) {
        let mut client = clients.next().unwrap();
        while self.accepted() < wanted {
            // Give every attempt a new call id, because an attempt that got no response may or may not have been
            // queued.
            let call = self.next.fetch_add(1, Relaxed);
            let caller = client.clone().with("x-call-id", &call.to_string());
            match caller.try_send("POST", "/async-function/echo", "") {
                Some(response) if response.status == 202 => _ = self.accepted.lock().insert(call),
                // The queue is full, or there is no leader.
                Some(_) => sleep(Duration::from_millis(200)),
                None => client = clients.next().unwrap(),
            }
        }
    }
}

#[test]
fn no_accepted_call_is_lost_while_leaders_are_killed() {
    let wanted = std::env::var("BRAMBLE_QUEUED_CALLS").map_or(400, |text| text.parse().unwrap());
    let (mut table, receiver) = (start_with_function(), Receiver::start());
    let client = |pi: &Pi| {
        pi.client()
            .with("x-callback-url", &receiver.url)
            .with_timeout(STEP_TIMEOUT)
    };
    let clients: Vec<Client> = table.pis.iter().map(client).collect();
    let (sent, started) = (Arc::<SentCalls>::default(), Instant::now());
    let sending: Vec<_> = (0..CLIENTS)
        .map(|number| {
            let (sent, clients) = (
                Arc::clone(&sent),
                clients.clone().into_iter().cycle().skip(number),
            );
            spawn(move || sent.send(clients, wanted))
        })
        .collect();
    wait_for("some calls to be queued", || {
        (sent.accepted() >= wanted.min(2000) / 2).then_some(())
    });
    let mut killed = 0;
    loop {
        let leader = leader(&table);
        table.pis[leader].unplug();
        table.pis[leader].power_on();
        killed += 1;
        table.wait_for_votes();
        if sent.accepted() >= wanted {
            break;
        }
        sleep(PAUSE);
    }
    sending.into_iter().for_each(|thread| thread.join().unwrap());

    let accepted = sent.accepted.lock();
    let dead_letters = || {
        format!(
            "dead letters: {}",
            table.pis[0].admin().get("/api/v1/calls?state=failed").text()
        )
    };
    // Restart the timeout whenever another call has run, because emptying a long queue can take longer than one
    // timeout.
    let mut missing = receiver.missing(&accepted);
    while missing > 0 {
        let fewer = || Some(receiver.missing(&accepted)).filter(|now| *now < missing);
        missing = wait::Wait::up_to(STEP_TIMEOUT).until_or_explain(
            &format!("{missing} more calls to run"),
            fewer,
            dead_letters,
        );
    }
    let runs = receiver.runs.lock();
    println!(
        "{} queued calls, {killed} leaders killed: {} repeated, {:.0} calls per second",
        accepted.len(),
        runs.values().filter(|times| **times > 1).count(),
        accepted.len() as f64 / started.elapsed().as_secs_f64()
    );
}
