//! Sends the files of a console run or a call to the leader.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use api::{
    Message,
    backoff::Backoff,
    encoding::versioned::{decode, encode},
    functions::source::{CALL_FILES_PATH, CallFiles, KeptFiles, MAX_DATA_BYTES, RUN_FILES_PATH, RunFiles},
    message,
};
use bytes::Bytes;
use gateway::Gateway;
use http::{Request, StatusCode};
use tokio::{
    sync::Semaphore,
    task::spawn_blocking,
    time::{Instant, sleep, timeout},
};
use tokio_util::sync::CancellationToken;
use transport::{Body, Client, Peer, read_body};

use super::leader;

/// How long a console waits for its files to be saved. It is long enough for a leader election.
const TOTAL_TIMEOUT: Duration = Duration::from_secs(45);

/// How long a call looks for a leader that takes its files, and how long it then waits for the result. The leader gives
/// up sooner.
const CALL_PATIENCE: Duration = Duration::from_secs(10);
const CALL_TIMEOUT: Duration = Duration::from_secs(25);

/// The first pause between attempts, and the interval between checks for a new leader.
const PAUSE: Duration = Duration::from_millis(200);

/// The longest pause between attempts.
const MAX_PAUSE: Duration = Duration::from_secs(2);

/// The longest pause once the console has stopped waiting, if the leader keeps asking for a retry. Each such attempt
/// may write to its card.
const MAX_LATER_PAUSE: Duration = Duration::from_secs(3600);

/// The memory for requests that wait for a leader, and how much of it even a small request takes.
const MAX_HELD_BYTES: usize = 3 * MAX_DATA_BYTES;
const MIN_HELD_BYTES: usize = 16 << 10;

const MAX_RESPONSE_BYTES: usize = 64 << 10;

/// The result of one attempt.
enum Reply {
    Result(StatusCode, KeptFiles),
    /// The leader did not take the request, or there is none.
    Declined,
    /// The leader does not know this kind of request.
    Unknown,
    /// The files may or may not have been stored.
    Interrupted,
}

/// Saves the files that console runs and calls write, by sending them to the leader.
#[derive(Clone, Debug)]
pub struct RunFileSaver {
    bulk: Client,
    gateway: Gateway,
    stop: CancellationToken,
    /// One permit for each byte that may be held.
    room: Arc<Semaphore>,
}

impl RunFileSaver {
    /// Creates a saver that finds the leader in the routes of `gateway`, and retries until `stop` is cancelled.
    pub fn new(bulk: Client, gateway: Gateway, stop: CancellationToken) -> Self {
        Self {
            bulk,
            gateway,
            stop,
            room: Arc::new(Semaphore::new(MAX_HELD_BYTES)),
        }
    }

    /// Saves `files` to the function that wrote them. If no leader accepts them in time, they are sent later.
    pub async fn save(&self, files: RunFiles) -> KeptFiles {
        let loss = Bytes::from(encode(&RunFiles {
            function: files.function.clone(),
            user: files.user.clone(),
            base: files.base,
            changes: BTreeMap::new(),
            killed: files.killed,
            failed: files.failed,
            emptied: BTreeSet::new(),
            lost: true,
        }));
        if files.changes.is_empty() && files.emptied.is_empty() {
            if files.lost {
                self.send_later(loss);
            }
            return KeptFiles::default();
        }
        let body = Bytes::from(spawn_blocking(move || encode(&files)).await.unwrap_or_default());
        let delivery = retry(|| self.attempt(body.clone()), MAX_PAUSE);
        if let Ok(kept) = timeout(TOTAL_TIMEOUT, delivery).await {
            return kept;
        }
        let problem = if self.send_later(body) {
            message!(
                "files.held",
                "the program's files have not been saved yet, because the controllers are unavailable or out of space; leave its Pi switched on, and it will keep trying"
            )
        } else {
            self.send_later(loss);
            message!(
                "files.unconfirmed",
                "the program's files may not have been kept, because no controller responded; check that the Pis are running"
            )
        };
        KeptFiles {
            version: None,
            problem: Some(problem.into()),
        }
    }

    /// Saves the files of a call, and returns the version that has them, unless nothing changed. They are never sent later.
    ///
    /// # Errors
    /// The reason why the call must fail.
    pub(crate) async fn save_now(&self, files: CallFiles) -> Result<Option<u64>, Message> {
        let body = Bytes::from(spawn_blocking(move || encode(&files)).await.unwrap_or_default());
        deliver_now(|| self.ask(CALL_FILES_PATH, body.clone())).await
    }

    /// Holds a request in memory until a leader accepts it. Returns `false` if there is no room for it.
    fn send_later(&self, body: Bytes) -> bool {
        // A request may take only half of the remaining room, so that large files cannot crowd out small ones.
        let size = body.len().max(MIN_HELD_BYTES);
        let permits = u32::try_from(size)
            .ok()
            .filter(|_| size <= self.room.available_permits() / 2);
        let Some(room) = permits.and_then(|permits| self.room.clone().try_acquire_many_owned(permits).ok())
        else {
            return false;
        };
        let saver = self.clone();
        tokio::spawn(self.stop.clone().run_until_cancelled_owned(async move {
            let kept = retry(|| saver.attempt(body.clone()), MAX_LATER_PAUSE).await;
            if let Some(problem) = kept.problem {
                tracing::warn!("failed to save all files of a console run that had already ended");
                tracing::debug!(problem = %problem.text);
            }
            drop(room);
        }));
        true
    }

    async fn attempt(&self, body: Bytes) -> Option<(StatusCode, KeptFiles)> {
        match self.ask(RUN_FILES_PATH, body).await {
            Reply::Result(status, kept) => Some((status, kept)),
            Reply::Declined | Reply::Unknown | Reply::Interrupted => None,
        }
    }

    /// Sends the files once. Gives up as soon as the leader changes, because an unplugged leader never closes its
    /// connection.
    async fn ask(&self, path: &str, body: Bytes) -> Reply {
        let Some(peer) = leader(&self.gateway) else {
            return Reply::Declined;
        };
        let replaced = async {
            while leader(&self.gateway).is_none_or(|current| current.id == peer.id) {
                sleep(PAUSE).await;
            }
        };
        tokio::select! {
            reply = self.send(peer, path, body) => reply.unwrap_or(Reply::Interrupted),
            () = replaced => Reply::Interrupted,
        }
    }

    async fn send(&self, peer: Peer, path: &str, body: Bytes) -> Option<Reply> {
        let request = Request::post(path).body(Body::from(body)).ok()?;
        let (head, body) = match self.bulk.request(peer, request).await {
            Ok(response) => response.into_parts(),
            Err(error) => return error.is_safe_to_retry().then_some(Reply::Declined),
        };
        let body = read_body(body, MAX_RESPONSE_BYTES).await.ok()?;
        Some(match decode(&body) {
            Ok(kept) => Reply::Result(head.status, kept),
            Err(_) if head.status == StatusCode::BAD_REQUEST => {
                let reason = message!("files.leader-cannot-read", "the leader could not read them");
                Reply::Result(head.status, KeptFiles::failed(reason))
            }
            Err(_) if head.status == StatusCode::NOT_FOUND => Reply::Unknown,
            Err(_) => Reply::Declined,
        })
    }
}

/// Makes attempts to save a call's files. Repeating one is safe, because the leader refuses files that have changed.
async fn deliver_now<F: Future<Output = Reply>>(
    mut attempt: impl FnMut() -> F,
) -> Result<Option<u64>, Message> {
    let (started, mut is_uncertain) = (Instant::now(), false);
    let reason = loop {
        match timeout(CALL_TIMEOUT, attempt()).await {
            Ok(Reply::Result(StatusCode::OK, kept)) => return Ok(kept.version),
            Ok(Reply::Result(_, kept)) => {
                break kept.problem.map(|problem| problem.text).unwrap_or_default();
            }
            Ok(Reply::Unknown) => {
                break message!(
                    "files.call-leader-outdated",
                    "the leader needs an update before calls can keep files"
                );
            }
            Ok(Reply::Declined) => {}
            Ok(Reply::Interrupted) | Err(_) => is_uncertain = true,
        }
        if started.elapsed() >= CALL_PATIENCE {
            break message!(
                "files.call-no-leader",
                "the leader is unavailable or busy; try again in a moment"
            );
        }
        sleep(PAUSE).await;
    };
    if is_uncertain {
        return Err(message!(
            "files.call-unconfirmed",
            "the leader stopped responding, so they may have been stored after all; check before you repeat the call"
        ));
    }
    Err(reason)
}

/// Makes attempts until one has a final result. The pauses grow up to `longest` while the leader asks for retries.
async fn retry<F: Future<Output = Option<(StatusCode, KeptFiles)>>>(
    mut attempt: impl FnMut() -> F,
    longest: Duration,
) -> KeptFiles {
    let mut pause = Duration::ZERO;
    loop {
        let max = match attempt().await {
            Some((StatusCode::SERVICE_UNAVAILABLE | StatusCode::INSUFFICIENT_STORAGE, _)) => longest,
            Some((_, kept)) => return kept,
            None => MAX_PAUSE,
        };
        pause = Backoff::new(PAUSE, max).after(pause);
        sleep(pause).await;
    }
}

#[cfg(test)]
mod tests {
    use std::future::ready;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn files_of_a_call_are_saved_soon_or_given_up() {
        let saved = || {
            let kept = KeptFiles {
                version: Some(2),
                problem: None,
            };
            Reply::Result(StatusCode::OK, kept)
        };
        let conflict = || Reply::Result(StatusCode::FORBIDDEN, KeptFiles::failed("a conflict".into()));
        for (replies, expected) in [
            (vec![Reply::Declined, Reply::Interrupted, saved()], "Some(2)"),
            (vec![Reply::Declined, conflict(), saved()], "a conflict"),
            (vec![Reply::Interrupted, conflict()], "may have been stored"),
            (vec![Reply::Unknown], "needs an update"),
            (Vec::new(), "unavailable or busy"),
        ] {
            let mut replies = replies.into_iter();
            let result = deliver_now(|| ready(replies.next().unwrap_or(Reply::Declined))).await;
            let found = result.map_or_else(|reason| reason.to_string(), |version| format!("{version:?}"));
            assert!(found.contains(expected), "{found}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn files_outlast_a_long_outage_without_wearing_out_the_leader() {
        let saved = KeptFiles {
            version: Some(2),
            problem: None,
        };
        let busy = (StatusCode::SERVICE_UNAVAILABLE, KeptFiles::default());
        let full = (StatusCode::INSUFFICIENT_STORAGE, KeptFiles::default());
        for (failure, expected) in [(None, 1000..2000), (Some(busy), 2..20), (Some(full), 2..20)] {
            let (start, mut attempts) = (Instant::now(), 0);
            let attempt = || {
                attempts += 1;
                ready(if start.elapsed().as_secs() < 3600 {
                    failure.clone()
                } else {
                    Some((StatusCode::OK, saved.clone()))
                })
            };
            assert_eq!(retry(attempt, MAX_LATER_PAUSE).await, saved);
            assert!(expected.contains(&attempts), "{attempts}");
        }
    }
}
