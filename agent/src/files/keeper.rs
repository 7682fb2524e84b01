//! Sends the files of a console run to the leader.

use std::time::Duration;

use api::{
    encoding::versioned::{decode, encode},
    functions::source::{KeptFiles, MAX_DATA_BYTES, RUN_FILES_PATH, RunFiles, too_much_data},
    message,
};
use bytes::Bytes;
use gateway::Gateway;
use http::{Request, StatusCode};
use http_body_util::{BodyExt as _, Limited};
use tokio::{
    task::spawn_blocking,
    time::{sleep, timeout},
};
use transport::{Body, Client, Peer};

use super::leader;

/// The total time limit for all attempts. It is long enough for a leader election.
const TOTAL_TIMEOUT: Duration = Duration::from_secs(45);

/// The first pause between attempts, and the interval between checks for a new leader.
const PAUSE: Duration = Duration::from_millis(200);

/// The longest pause between attempts.
const MAX_PAUSE: Duration = Duration::from_secs(2);

const MAX_RESPONSE_BYTES: usize = 64 << 10;

/// Saves the files that console runs write, by sending them to the leader.
#[derive(Clone, Debug)]
pub struct RunFileSaver {
    bulk: Client,
    gateway: Gateway,
}

impl RunFileSaver {
    /// Creates a saver that finds the leader in the routes of `gateway`.
    pub fn new(bulk: Client, gateway: Gateway) -> Self {
        Self { bulk, gateway }
    }

    /// Saves `files` to the function that wrote them. Keeps retrying if the leader changes.
    pub async fn save(&self, files: RunFiles) -> KeptFiles {
        if files.changes.is_empty() && files.emptied.is_empty() && !files.lost {
            return KeptFiles::default();
        }
        if files.changes.values().flatten().map(Vec::len).sum::<usize>() > MAX_DATA_BYTES {
            return KeptFiles::failed(too_much_data());
        }
        let body = Bytes::from(spawn_blocking(move || encode(&files)).await.unwrap_or_default());
        let unconfirmed = message!(
            "files.unconfirmed",
            "the program's files may not have been kept, because no controller responded; check that the Pis are running"
        );
        let mut result = KeptFiles {
            version: None,
            problem: Some(unconfirmed.into()),
        };
        let attempts = async {
            let mut pause = PAUSE;
            loop {
                if let Some((status, kept)) = self.attempt(body.clone()).await {
                    result = kept;
                    if status != StatusCode::SERVICE_UNAVAILABLE {
                        return;
                    }
                }
                sleep(pause).await;
                pause = MAX_PAUSE.min(pause * 2);
            }
        };
        _ = timeout(TOTAL_TIMEOUT, attempts).await;
        result
    }

    /// Sends the files once. Gives up as soon as the leader changes, because an unplugged leader never closes its
    /// connection.
    async fn attempt(&self, body: Bytes) -> Option<(StatusCode, KeptFiles)> {
        let peer = leader(&self.gateway)?;
        let replaced = async {
            while leader(&self.gateway).is_none_or(|current| current.id == peer.id) {
                sleep(PAUSE).await;
            }
        };
        tokio::select! {
            response = self.send(peer, body) => response,
            () = replaced => None,
        }
    }

    async fn send(&self, peer: Peer, body: Bytes) -> Option<(StatusCode, KeptFiles)> {
        let request = Request::post(RUN_FILES_PATH).body(Body::from(body)).ok()?;
        let (head, body) = self.bulk.request(peer, request).await.ok()?.into_parts();
        let body = Limited::new(body, MAX_RESPONSE_BYTES).collect().await.ok()?;
        Some((head.status, decode(&body.to_bytes()).ok()?))
    }
}
