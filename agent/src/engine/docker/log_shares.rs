//! Limits how fast each namespace writes logs to this node's SD card, regardless of the images that it uses.
//!
//! Docker has no rate limit for logs, but it forwards output only as fast as attached clients read it. The agent
//! therefore attaches to the containers of limited namespaces, and stops reading while a namespace is over its share.
//! The function's writes then block, and no lines are lost.

use std::{
    collections::{HashMap, HashSet},
    sync::Arc,
    time::Duration,
};

use api::{
    FunctionName,
    access::shares::{LOG_POOL, LOG_SHARE_LABEL, Resource},
    ids::DEFAULT_NAMESPACE,
};
use bollard::{
    Docker,
    models::{ContainerSummary, ContainerSummaryStateEnum as Shown},
    query_parameters::AttachContainerOptionsBuilder,
};
use futures_util::StreamExt;
use parking_lot::Mutex;
use tokio::time::{Instant, sleep};
use tokio_util::task::AbortOnDropHandle;

use super::labels::FUNCTION;

/// The number of log bytes that a namespace may write at once after being idle. The combined allowance for all
/// namespaces is larger, so that one namespace cannot use it up.
const BURST: u64 = 4 << 20;
const POOL_BURST: u64 = 8 * BURST;

/// Docker's storage overhead per line, in bytes.
const LINE_OVERHEAD: u64 = 32;

/// How long a namespace's logs show a notice after it was last throttled.
const NOTICE_DURATION: Duration = Duration::from_secs(60);

/// The state of a rate limiter: the time at which all output so far would have been written at the allowed rate.
#[derive(Clone, Copy, Debug, Default)]
struct Debt(Option<Instant>);

impl Debt {
    /// Adds `bytes` at a `rate` per second, and returns how long the writer has to pause.
    fn charge(&mut self, bytes: u64, rate: u64, burst: u64, now: Instant) -> Duration {
        let time = |bytes: u64| Duration::from_secs_f64(bytes as f64 / rate.max(1) as f64);
        let paid_off = self.0.unwrap_or(now).max(now) + time(bytes);
        self.0 = Some(paid_off);
        (paid_off - now).saturating_sub(time(burst))
    }
}

#[derive(Debug, Default)]
struct Account {
    /// The namespace's log rate limit in bytes per second, taken from its newest container.
    rate: u64,
    debt: Debt,
    paused_at: Option<Instant>,
}

#[derive(Debug, Default)]
struct Ledger {
    namespaces: HashMap<String, Account>,
    /// The rate limiter shared by all namespaces except `openfaas-fn`.
    pool: Debt,
}

impl Ledger {
    fn charge(&mut self, namespace: &str, bytes: u64, now: Instant) -> Duration {
        let Some(account) = self.namespaces.get_mut(namespace) else {
            return Duration::ZERO;
        };
        let mut pause = account.debt.charge(bytes, account.rate, BURST, now);
        if namespace != DEFAULT_NAMESPACE {
            pause = pause.max(self.pool.charge(bytes, LOG_POOL, POOL_BURST, now));
        }
        if !pause.is_zero() {
            account.paused_at = Some(now);
        }
        pause
    }
}

/// Watches the output of the containers that have a log rate limit.
#[derive(Debug, Default)]
pub(super) struct LogShares {
    ledger: Arc<Mutex<Ledger>>,
    /// The reader task for each container id, or `None` while the container is being stopped.
    readers: Mutex<HashMap<String, Option<AbortOnDropHandle<()>>>>,
}

/// Returns a container's namespace and log rate limit, or `None` if it has no limit.
fn share_of(container: &ContainerSummary) -> Option<(String, u64)> {
    let labels = container.labels.as_ref()?;
    let function: FunctionName = labels.get(FUNCTION)?.parse().ok()?;
    Some((
        function.namespace().to_owned(),
        labels.get(LOG_SHARE_LABEL)?.parse().ok()?,
    ))
}

impl LogShares {
    /// Attaches to the running `containers` that are not watched yet, and forgets those that have exited.
    pub(super) fn watch(&self, docker: &Docker, containers: &[ContainerSummary]) {
        let alive = containers
            .iter()
            .filter(|container| matches!(container.state, Some(Shown::RUNNING | Shown::PAUSED)));
        // A vacant sandbox stays attached, because its next function is in the same namespace.
        let ids: HashSet<_> = alive
            .clone()
            .filter_map(|container| container.id.as_ref())
            .collect();
        let mut limited: Vec<_> = alive
            .filter_map(|container| Some((container, container.id.as_ref()?, share_of(container)?)))
            .collect();
        limited.sort_by_key(|(container, ..)| container.created);
        let (mut readers, mut ledger) = (self.readers.lock(), self.ledger.lock());
        readers
            .retain(|id, reader| ids.contains(id) && reader.as_ref().is_none_or(|task| !task.is_finished()));
        // Keep a namespace's rate limiter after its containers exit, so that restarting them does not grant a new
        // burst.
        let now = Instant::now();
        ledger
            .namespaces
            .retain(|_, account| account.debt.0.is_some_and(|paid_off| paid_off > now));
        for (container, id, (namespace, rate)) in limited {
            ledger.namespaces.entry(namespace.clone()).or_default().rate = rate;
            if container.state == Some(Shown::RUNNING) && !readers.contains_key(id) {
                let read = read(docker.clone(), id.clone(), namespace, Arc::clone(&self.ledger));
                readers.insert(id.clone(), Some(AbortOnDropHandle::new(tokio::spawn(read))));
            }
        }
    }

    /// Detaches from a container that is about to be stopped. Otherwise, Docker would wait until its output has been
    /// read.
    pub(super) fn detach(&self, id: &str) {
        self.readers.lock().insert(id.to_owned(), None);
    }

    /// Forgets a container that has been stopped, so that it is watched again if it starts again.
    pub(super) fn forget(&self, id: &str) {
        self.readers.lock().remove(id);
    }

    /// Returns a notice for the logs of `namespace` if it was throttled recently.
    pub(super) fn notice(&self, namespace: &str) -> Option<String> {
        let ledger = self.ledger.lock();
        let account = ledger.namespaces.get(namespace)?;
        account.paused_at.filter(|at| at.elapsed() < NOTICE_DURATION)?;
        Some(format!(
            "bramble: output is being throttled because the namespace {namespace} logs more than its \
             share of {} per second. Print less, or ask an admin for a larger share.",
            Resource::Logs.amount(account.rate)
        ))
    }
}

/// Reads a container's output as fast as its namespace's log rate limit allows.
async fn read(docker: Docker, id: String, namespace: String, ledger: Arc<Mutex<Ledger>>) {
    let options = AttachContainerOptionsBuilder::default()
        .stream(true)
        .stdout(true)
        .stderr(true);
    // If attaching fails, it is retried after the next container listing.
    let Ok(mut attached) = docker.attach_container(&id, Some(options.build())).await else {
        return;
    };
    while let Some(Ok(output)) = attached.output.next().await {
        let output = output.into_bytes();
        let lines = output.iter().filter(|byte| **byte == b'\n').count() as u64;
        let pause = ledger.lock().charge(
            &namespace,
            output.len() as u64 + lines * LINE_OVERHEAD,
            Instant::now(),
        );
        if !pause.is_zero() {
            sleep(pause).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ledger(namespaces: &[&str], rate: u64) -> Ledger {
        let account = |name: &&str| {
            (
                (*name).to_owned(),
                Account {
                    rate,
                    ..Account::default()
                },
            )
        };
        Ledger {
            namespaces: namespaces.iter().map(account).collect(),
            pool: Debt::default(),
        }
    }

    #[test]
    fn throttling_one_namespace_does_not_affect_another() {
        let (mut ledger, now) = (ledger(&["ada", "ben"], 1 << 16), Instant::now());
        assert_eq!(ledger.charge("ada", BURST, now), Duration::ZERO);
        assert_eq!(ledger.charge("ada", 2 << 16, now), Duration::from_secs(2));
        assert_eq!(ledger.charge("ben", 100, now), Duration::ZERO);
        assert_eq!(
            ledger.charge("ada", 100, now + Duration::from_secs(3)),
            Duration::ZERO
        );
    }

    #[test]
    fn namespaces_share_an_overall_log_rate_limit() {
        let names = ["a", "b", "c", "d", "e", "f", "g", "h", "i", "j"];
        let (mut ledger, now) = (ledger(&names, LOG_POOL), Instant::now());
        let pauses = names.map(|name| ledger.charge(name, BURST, now));
        assert!(pauses[0].is_zero() && !pauses[9].is_zero(), "{pauses:?}");
    }
}
