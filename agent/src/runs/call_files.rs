//! Saves the files that a call of a script has written. Its watchdog holds the response back meanwhile.
//!
//! The request's body has the frames with which a console run ends. All data from the replica is untrusted.

use std::{collections::BTreeSet, mem, time::Duration};

use api::{
    FunctionName, Message, NodeId,
    functions::source::{CODE_ARRIVAL_PREFIX, CallFiles, MAX_DATA_BYTES},
    message,
};
use futures_util::future::join_all;
use gateway::DrainedBody;
use http::Request;
use http_body::Body as _;
use tokio::{sync::Semaphore, time::timeout};
use transport::{Body, Peer, frames, read_body};

use super::{
    Host, Runs,
    session::{Collected, SMALL_BYTES},
};
use crate::{files::sources::Code, folders::FunctionVersion};

/// The size limit for a request, which leaves room for the files' names.
const MAX_REQUEST_BYTES: usize = MAX_DATA_BYTES + (1 << 20);

/// Limits the requests in memory. Only one at a time is large, so that console runs always have room for their files.
static SMALL_REQUESTS: Semaphore = Semaphore::const_new(48);
static LARGE_REQUESTS: Semaphore = Semaphore::const_new(1);

/// The time limit for waiting for room and receiving a request.
const RECEIVE_TIMEOUT: Duration = Duration::from_secs(15);

/// How long a call waits for its files to reach the replicas on this node, and those on other nodes.
const OWN_ARRIVAL_TIMEOUT: Duration = Duration::from_secs(10);
const OTHER_ARRIVAL_TIMEOUT: Duration = Duration::from_secs(3);

impl Runs {
    /// Saves the files that a call of `function` has written, and waits until the next call would find them. Returns the
    /// version that has them, unless nothing changed.
    ///
    /// # Errors
    /// The reason why the call must fail.
    pub async fn save_call_files(
        &self,
        function: &FunctionName,
        has_failed: bool,
        body: DrainedBody,
    ) -> Result<Option<u64>, Message> {
        let host = self.host.get().ok_or_else(not_received)?;
        let is_small = body
            .size_hint()
            .upper()
            .is_some_and(|size| size <= SMALL_BYTES as u64);
        let receive = async {
            let room = if is_small {
                &SMALL_REQUESTS
            } else {
                &LARGE_REQUESTS
            };
            let room = room.acquire().await.ok()?;
            let body = read_body(body, MAX_REQUEST_BYTES).await.ok()?;
            Some((
                room,
                Collected::receive(frames::read(&body[..]), RECEIVE_TIMEOUT).await,
            ))
        };
        let received = timeout(RECEIVE_TIMEOUT, receive).await.ok().flatten();
        let (room, mut collected) = received.ok_or_else(not_received)?;
        if let Some(reason) = collected.lost.take().or(collected.skipped.take()) {
            return Err(reason);
        }
        let files = CallFiles {
            run: collected.take_request(function.clone(), String::new(), has_failed.into()),
            originals: mem::take(&mut collected.originals),
        };
        let version = host.keeper.save_now(files).await?;
        drop((room, collected));
        if let Some(version) = version {
            host.wait_for_replicas(function, version).await;
        }
        Ok(version)
    }

    /// Responds to another node's request below [`CODE_ARRIVAL_PREFIX`]. `path` is the rest of its path.
    pub async fn wait_for_code(&self, path: &str) {
        if let Some(host) = self.host.get()
            && let Some((function, version)) = path.split_once('/')
            && let (Ok(function), Ok(version)) = (function.parse::<FunctionName>(), version.parse())
        {
            _ = timeout(OTHER_ARRIVAL_TIMEOUT, host.arrival(&function, version)).await;
        }
    }
}

impl Host {
    /// Waits until the replicas of `function` on this node have at least `version`, unless they are about to stop.
    async fn arrival(&self, function: &FunctionName, version: u64) {
        let is_behind = |(owner, code): (&FunctionVersion, &Code)| {
            owner.function == *function
                && code
                    .pointer
                    .as_ref()
                    .is_some_and(|pointer| pointer.saved < version)
                && self.source_code.is_wanted(owner)
        };
        let mut code = self.source_code.code();
        _ = code.wait_for(|all| !all.iter().any(is_behind)).await;
    }

    /// Waits briefly until the replicas of `function` have `version`. One that gets it later cannot overwrite its files,
    /// because the leader would refuse that.
    async fn wait_for_replicas(&self, function: &FunctionName, version: u64) {
        let routes = self.gateway.routes();
        let route = routes.functions.get(function);
        let mut nodes: BTreeSet<NodeId> = route
            .iter()
            .flat_map(|route| route.ready.values())
            .copied()
            .collect();
        nodes.remove(&self.client.id());
        let mut others = Vec::new();
        for id in nodes {
            let request =
                Request::get(format!("{CODE_ARRIVAL_PREFIX}{function}/{version}")).body(Body::empty());
            if let (Some(&address), Ok(request)) = (routes.nodes.get(&id), request) {
                others.push(self.client.request(Peer { id, address }, request));
            }
        }
        _ = tokio::join!(
            timeout(OWN_ARRIVAL_TIMEOUT, self.arrival(function, version)),
            timeout(OTHER_ARRIVAL_TIMEOUT, join_all(others)),
        );
    }
}

fn not_received() -> Message {
    message!(
        "files.call-not-received",
        "they did not reach the function's Pi in time; try again in a moment"
    )
}
