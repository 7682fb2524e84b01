//! Recognises requests that carry job items, and gives each `bramble.map` job its own interpreters.

use std::cell::RefCell;
use std::collections::VecDeque;
use std::fs;
use std::net::{IpAddr, Ipv4Addr};
use std::rc::{Rc, Weak};
use std::sync::{Arc, LazyLock};
use std::time::Duration;

use http1::Name;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::task::spawn_local;
use tokio::time::{sleep, timeout};

use super::failure::Failure;
use super::pool::{Launcher, Pool};
use crate::request::Head;

/// The maximum number of jobs that may have their own interpreters at once. All interpreters share the replica's
/// memory.
const MAX_JOBS: usize = 4;

/// How long a job item waits for one of the [`MAX_JOBS`] permits. After that, the item is rejected and the job's
/// coordinator has to retry.
const SLOT_TIMEOUT: Duration = Duration::from_secs(5);

/// How often unused interpreters are stopped. Polling is needed because replicas are not notified when a job ends.
const IDLE_CHECK_INTERVAL: Duration = Duration::from_secs(10);

/// How many recent job ids are remembered. This is more than the number of jobs that can run at once.
const MAX_SEEN_JOBS: usize = 64;

/// The request header with the id of the job that an item belongs to. Gateways remove this header from all other calls.
pub(super) const JOB: Name = Name::new("x-bramble-job");

/// The request header that marks a `bramble.map` item. Its value is the folder of the program that started the job.
/// The node also sends it with a version, to start a console run or to ask for the result of a trial.
pub(super) const TASK: Name = Name::new("x-bramble-task");

/// A header that every gateway adds to client requests. It exposes a forged [`TASK`] that was not removed.
const START_TIME: Name = Name::new("x-start-time");

/// The node's address on this container's network.
static NODE: LazyLock<Option<IpAddr>> =
    LazyLock::new(|| default_gateway(&fs::read_to_string("/proc/net/route").ok()?));

/// Returns the gateway of the default route.
fn default_gateway(routes: &str) -> Option<IpAddr> {
    let mut rows = routes
        .lines()
        .map(|line| line.split_whitespace().collect::<Vec<_>>());
    let default = rows.find(|row| row.get(1) == Some(&"00000000"))?;
    let address = u32::from_str_radix(default.get(2)?, 16).ok()?;
    Some(Ipv4Addr::from(address.to_ne_bytes()).into())
}

/// Returns whether a request is a genuine job item, and removes [`TASK`] if it is not. Items contain code, so they must
/// come from a job's coordinator through this node.
pub(crate) fn verify_item(head: &mut Head, peer: Option<IpAddr>) -> bool {
    if !head.headers.contains(TASK) {
        return false;
    }
    let peer = peer.map(|peer| peer.to_canonical());
    let is_item = !head.headers.contains(START_TIME)
        && peer.is_some_and(|peer| peer.is_loopback() || Some(peer) == *NODE);
    if !is_item {
        head.headers.remove(&[TASK]);
    }
    is_item
}

struct Worker {
    job: String,
    pool: Rc<Pool>,
    /// Whether an item has arrived since the last check.
    had_item: bool,
}

impl Worker {
    fn is_busy(&self) -> bool {
        Rc::strong_count(&self.pool) > 1
    }
}

/// The interpreters that run job items. They are separate from the interpreters for normal calls, so an item is never
/// blocked by the call that started its job.
pub(super) struct Workers {
    all: RefCell<Vec<Worker>>,
    seen: RefCell<VecDeque<String>>,
    slots: Arc<Semaphore>,
}

impl Workers {
    pub(super) fn new() -> Rc<Self> {
        Rc::new(Self {
            all: RefCell::default(),
            seen: RefCell::default(),
            slots: Arc::new(Semaphore::new(MAX_JOBS)),
        })
    }

    /// Returns the interpreter pool for `job`, and a permit to hold while the job item runs.
    pub(super) async fn admit(
        self: &Rc<Self>,
        launcher: &Rc<Launcher>,
        job: &str,
        version: &str,
    ) -> Result<(Rc<Pool>, OwnedSemaphorePermit), Failure> {
        let permit = timeout(SLOT_TIMEOUT, self.slots.clone().acquire_owned()).await;
        let permit = permit.ok().and_then(Result::ok).ok_or(Failure::NotReadyForItem)?;
        let (mut all, mut seen) = (self.all.borrow_mut(), self.seen.borrow_mut());
        if let Some(worker) = all.iter_mut().find(|worker| worker.job == job) {
            worker.had_item = true;
            return Ok((worker.pool.clone(), permit));
        }
        if !launcher.folder.join(version).is_dir() {
            return Err(Failure::VersionGone);
        }
        // A new job usually means that the previous job has finished, so stop idle interpreters to free memory. If this
        // job has been seen before, several jobs are taking turns, so keep the other jobs' interpreters.
        let is_new = !seen.iter().any(|other| other == job);
        if is_new {
            seen.push_front(job.to_owned());
            seen.truncate(MAX_SEEN_JOBS);
        }
        if is_new || all.len() >= MAX_JOBS {
            all.retain(Worker::is_busy);
        }
        let pool = Pool::new(launcher, version);
        all.push(Worker {
            job: job.to_owned(),
            pool: pool.clone(),
            had_item: true,
        });
        spawn_local(self.clone().stop_when_idle(Rc::downgrade(&pool)));
        Ok((pool, permit))
    }

    async fn stop_when_idle(self: Rc<Self>, pool: Weak<Pool>) {
        while pool.strong_count() > 0 {
            sleep(IDLE_CHECK_INTERVAL).await;
            self.all.borrow_mut().retain_mut(|worker| {
                Rc::as_ptr(&worker.pool) != pool.as_ptr()
                    || worker.is_busy()
                    || std::mem::take(&mut worker.had_item)
            });
        }
    }

    /// Makes each interpreter exit as soon as it has finished its current job items.
    pub(super) fn retire(&self) {
        self.all.borrow_mut().clear();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn job_items_from_clients_or_other_hosts_are_not_trusted() {
        for (peer, other_header, expected) in [
            ("127.0.0.1", "accept", true),
            ("127.0.0.1", "x-start-time", false),
            ("203.0.113.9", "accept", false),
        ] {
            let request = hyper::Request::builder()
                .header("x-bramble-task", "1")
                .header(other_header, "1");
            let mut head = Head::from(request.body(()).unwrap().into_parts().0);
            assert_eq!(verify_item(&mut head, peer.parse().ok()), expected);
            assert_eq!(head.headers.contains(TASK), expected);
        }
    }
}
