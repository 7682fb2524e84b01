//! Simulated users, who send requests through random nodes during faults and check that no acknowledged write is lost.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::{IpAddr, Ipv4Addr, SocketAddr},
    sync::Arc,
    time::Duration,
};

use parking_lot::Mutex;
use serde_json::{Value, json};
use tests::{
    http_client::{Client, TestResponse},
    in_process::{Received, serve_as_replica},
    linearizable::Requests,
};
use tokio::{
    net::TcpListener,
    task::JoinSet,
    time::{sleep, timeout},
};
use tokio_util::sync::CancellationToken;

/// The address of the single fake server that stands in for all replicas.
pub(crate) const REPLICA_ADDRESS: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 9000);

/// The first function uses the key-value store. The others are redeployed repeatedly, with at most as many replicas as
/// there are nodes.
const FUNCTIONS: [&str; 4] = ["store", "red", "green", "blue"];

/// The memory that each replica requests. Five replicas fit on a node, so there is room for all replicas only while
/// most nodes are up.
pub(crate) const REQUEST_MIB: u32 = 160;

/// A handle to the simulated users. Clones share their state.
#[derive(Clone)]
pub(crate) struct Users {
    nodes: Arc<[Client]>,
    writes: Arc<Mutex<RecordedWrites>>,
    received: Received,
    pub(crate) store: Requests,
    pub(crate) stop: CancellationToken,
}

#[derive(Default)]
struct RecordedWrites {
    secrets: BTreeSet<String>,
    /// The paths of queued calls, by their ids.
    calls: BTreeMap<String, String>,
    /// For each function, the number of the last deployment that was acknowledged.
    deployed: BTreeMap<&'static str, u64>,
    /// Unacknowledged deployments, which may still take effect at any time.
    in_doubt: BTreeSet<u64>,
    last_number: u64,
}

/// Sends a request, and returns the response if it succeeds within five seconds.
pub(crate) async fn try_request(
    node: &Client,
    method: &str,
    path: &str,
    body: Value,
) -> Option<TestResponse> {
    let body = if body.is_null() {
        String::new()
    } else {
        body.to_string()
    };
    let response = timeout(Duration::from_secs(5), node.exchange(method, path, body.into()));
    response
        .await
        .ok()?
        .filter(|response| response.status.is_success())
}

pub(crate) async fn list(node: &Client, path: &str) -> Result<Vec<Value>, String> {
    let response = try_request(node, "GET", path, Value::Null).await;
    let list = response.and_then(|response| response.json().as_array().cloned());
    list.ok_or_else(|| format!("GET {path} failed"))
}

impl Users {
    pub(crate) fn new(nodes: Arc<[Client]>) -> Self {
        Self {
            nodes,
            writes: Arc::default(),
            received: Received::default(),
            store: Requests::default(),
            stop: CancellationToken::new(),
        }
    }

    pub(crate) async fn serve_replicas(self) {
        let listener = TcpListener::bind(REPLICA_ADDRESS).await.unwrap();
        serve_as_replica(listener, Arc::new(200.into()), self.received).await;
    }

    pub(crate) async fn deploy_all(self) {
        for function in FUNCTIONS {
            assert!(
                self.deploy("POST", function, self.nodes.len()).await,
                "a bramble without faults refuses {function:?}"
            );
        }
    }

    /// Sends requests until `stop` is cancelled. If `ballast` is set, it also makes large writes, which force the nodes
    /// to write and send Raft snapshots.
    pub(crate) async fn work(self, ballast: bool) {
        let mut users = JoinSet::new();
        for node in self.nodes.iter().take(6) {
            let (store, pause) = (
                node.clone().with_path_prefix("/kv/~store"),
                Duration::from_secs(1),
            );
            users.spawn(
                self.store
                    .clone()
                    .run_client(store, fastrand::u64(..), pause, self.stop.clone()),
            );
        }
        for function in &FUNCTIONS[1..] {
            users.spawn(self.clone().exercise_function(function, ballast));
        }
        users.join_all().await;
    }

    async fn exercise_function(self, function: &'static str, ballast: bool) {
        while !self.stop.is_cancelled() {
            match fastrand::u8(..8) {
                0 => {
                    _ = self
                        .deploy("PUT", function, fastrand::usize(1..=self.nodes.len()))
                        .await
                }
                1 | 2 => self.queue_call(function).await,
                3 if ballast => self.write_ballast().await,
                3 | 4 => {
                    _ = try_request(
                        self.any_node(),
                        "GET",
                        &format!("/function/{function}"),
                        Value::Null,
                    )
                    .await
                }
                _ => self.create_secret().await,
            }
            sleep(Duration::from_millis(fastrand::u64(..2500))).await;
        }
    }

    async fn deploy(&self, method: &str, name: &'static str, replicas: usize) -> bool {
        let (number, replicas) = (self.next_number(), replicas.to_string());
        let deployment = json!({
            "service": name,
            "image": "bramble/env:latest",
            "requests": {"memory": format!("{REQUEST_MIB}Mi")},
            "labels": {"com.openfaas.scale.min": replicas, "com.openfaas.scale.max": replicas, "number": number.to_string()},
        });
        let response = try_request(self.any_node(), method, "/system/functions", deployment).await;
        match response {
            Some(_) => _ = self.writes.lock().deployed.insert(name, number),
            None => _ = self.writes.lock().in_doubt.insert(number),
        }
        response.is_some()
    }

    async fn create_secret(&self) {
        let name = format!("secret-{}", self.next_number());
        let secret = json!({"name": name, "value": "x"});
        if try_request(self.any_node(), "POST", "/system/secrets", secret)
            .await
            .is_some()
        {
            self.writes.lock().secrets.insert(name);
        }
    }

    async fn write_ballast(&self) {
        let secret = json!({"name": "ballast", "value": "x".repeat(300_000)});
        try_request(self.any_node(), "POST", "/system/secrets", secret).await;
        try_request(
            self.any_node(),
            "DELETE",
            "/system/secrets",
            json!({"name": "ballast"}),
        )
        .await;
    }

    async fn queue_call(&self, function: &str) {
        let path = format!("/call-{}", self.next_number());
        let address = format!("/async-function/{function}{path}");
        if let Some(response) = try_request(self.any_node(), "POST", &address, Value::Null).await {
            self.writes
                .lock()
                .calls
                .insert(response.header("x-call-id").to_owned(), path);
        }
    }

    /// Checks that every acknowledged write exists, and that every function responds through every node. Returns the
    /// expected replica count of each function.
    pub(crate) async fn verify(self) -> Result<BTreeMap<String, usize>, String> {
        let node = self.any_node();
        let secrets = list(node, "/system/secrets").await?;
        let functions = list(node, "/system/functions").await?;
        let calls = list(node, "/api/v1/calls").await?;
        self.verify_secrets(&secrets)?;
        self.verify_calls(&calls)?;
        let expected = self.verify_functions(&functions)?;
        for (number, node) in self.nodes.iter().enumerate() {
            let paths = FUNCTIONS.map(|name| format!("/function/{name}"));
            let responses = paths
                .iter()
                .map(|path| try_request(node, "GET", path, Value::Null));
            if futures_util::future::join_all(responses)
                .await
                .iter()
                .any(Option::is_none)
            {
                return Err(format!("not all functions respond through node {number}"));
            }
        }
        for node in &*self.nodes {
            if self
                .store
                .is_served(&node.clone().with_path_prefix("/kv/~store"))
                .await
            {
                return Ok(expected);
            }
        }
        Err("the key-value store does not respond".to_owned())
    }

    fn verify_secrets(&self, listed: &[Value]) -> Result<(), String> {
        let is_lost = |name: &&String| listed.iter().all(|secret| secret["name"] != **name);
        match self.writes.lock().secrets.iter().find(is_lost) {
            Some(name) => Err(format!("{name} was acknowledged, and is lost")),
            None => Ok(()),
        }
    }

    /// Checks that every acknowledged queued call has reached a replica.
    fn verify_calls(&self, listed: &[Value]) -> Result<(), String> {
        let received = self.received.lock();
        for (id, path) in &self.writes.lock().calls {
            if received.iter().all(|call| call.path != *path) {
                return Err(match listed.iter().find(|call| call["id"] == *id) {
                    Some(call) => format!("{path} was acknowledged, and has not run: {call}"),
                    None => format!("{path} was acknowledged, and is lost"),
                });
            }
        }
        Ok(())
    }

    fn verify_functions(&self, listed: &[Value]) -> Result<BTreeMap<String, usize>, String> {
        let writes = self.writes.lock();
        let find = |(name, last): (&&str, &u64)| {
            let lost = || format!("deployment {last} of {name} was acknowledged, and is lost");
            let function = listed
                .iter()
                .find(|function| function["name"] == *name)
                .ok_or_else(lost)?;
            let label = |name: &str| function["labels"][name].as_str().unwrap();
            let number = label("number").parse().unwrap();
            if number == *last || writes.in_doubt.contains(&number) {
                Ok((
                    (*name).to_owned(),
                    label("com.openfaas.scale.min").parse().unwrap(),
                ))
            } else {
                Err(lost())
            }
        };
        writes.deployed.iter().map(find).collect()
    }

    pub(crate) fn any_node(&self) -> &Client {
        &self.nodes[fastrand::usize(..self.nodes.len())]
    }

    fn next_number(&self) -> u64 {
        let mut writes = self.writes.lock();
        writes.last_number += 1;
        writes.last_number
    }
}
