//! Keeps the folder of each version in step with the orders. Each has a task of its own, so none waits for another.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
    future::pending,
    sync::Arc,
    time::Duration,
};

use api::Message;
use tokio::{
    sync::watch,
    task::spawn_blocking,
    time::{Instant, sleep, timeout},
};
use tokio_util::sync::{CancellationToken, DropGuard};
use tracing::warn;

use super::{Store, store::Target};
use crate::{
    engine::{EngineError, Progress},
    folders::FunctionVersion,
    migrate,
};

/// The delay before retrying after a failure.
const RETRY_DELAY: Duration = Duration::from_secs(2);

/// A kind of file that functions receive.
pub(crate) trait Kind: Clone + Send + Sync + 'static {
    /// The name used in logs, such as `secrets`.
    const NAME: &'static str;
    /// What the orders say about the files of one version.
    type Order: Clone + fmt::Debug + PartialEq + Send + Sync + 'static;

    fn store(&self) -> &Store;

    /// Makes one attempt to provide the files of `order`. The future may be dropped at any time.
    fn update(
        &self,
        target: &Target,
        order: &Self::Order,
    ) -> impl Future<Output = Result<(), Shortfall>> + Send;

    /// Completes when an attempt that has failed is worth repeating early.
    fn may_succeed(&self) -> impl Future<Output = ()> + Send {
        pending()
    }

    /// Frees whatever only the versions that are not `kept` have needed. This may block.
    fn prune(&self, _kept: &BTreeSet<FunctionVersion>) {}
}

/// What an incomplete attempt means for a replica that is about to start. The attempt is repeated in any case.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Shortfall {
    /// The replica can start on the files that are present.
    Tolerable,
    /// The start waits, and shows this reason.
    Waits(Message),
    /// The start fails.
    Fails(Message),
}

/// The orders for the files of each version on this node.
pub(crate) type Needed<K> = BTreeMap<FunctionVersion, <K as Kind>::Order>;

/// The latest attempt for one version.
struct Attempt<K: Kind> {
    order: K::Order,
    ended: Instant,
    result: Result<(), Shortfall>,
}

/// The task that provides the files of one order.
struct Worker<K: Kind> {
    order: K::Order,
    has_shared: bool,
    _stops: DropGuard,
}

/// The files of one kind on this node. Clones share the same state.
#[derive(Clone)]
pub(crate) struct FunctionFiles<K: Kind> {
    pub(super) kind: K,
    /// `None` until the first orders arrive.
    wanted: watch::Receiver<Option<Needed<K>>>,
    /// The map starts empty, so files written before a restart are fetched again.
    attempts: Arc<watch::Sender<BTreeMap<FunctionVersion, Attempt<K>>>>,
}

impl<K: Kind> FunctionFiles<K> {
    pub(crate) fn new(kind: K, wanted: watch::Receiver<Option<Needed<K>>>) -> Self {
        Self {
            kind,
            wanted,
            attempts: Arc::default(),
        }
    }

    /// Provides the wanted files, and removes those that no local replica needs. Nothing is removed until the orders and
    /// the replicas are known, because an earlier agent's replicas have the folders mounted.
    ///
    /// `leaving` returns the versions whose replicas are still shutting down, or `None` if that is unknown.
    pub(crate) async fn follow(mut self, leaving: impl Fn() -> Option<BTreeSet<FunctionVersion>>) {
        let mut workers = BTreeMap::new();
        loop {
            let mut is_settled = true;
            if let Some(wanted) = self.take_orders(&mut workers) {
                let leaving = leaving();
                is_settled = leaving.as_ref().is_some_and(BTreeSet::is_empty);
                let kept = leaving.map(|mut kept| {
                    kept.extend(wanted.keys().cloned());
                    kept
                });
                self.start_workers(wanted, kept.as_ref(), &mut workers);
                // A replica that newer orders want back is in neither set.
                if let Some(kept) = kept
                    && matches!(self.wanted.has_changed(), Ok(false))
                {
                    is_settled &= self.keep_only(kept).await;
                }
            }
            tokio::select! {
                changed = self.wanted.changed() => if changed.is_err() { return },
                () = sleep(RETRY_DELAY), if !is_settled => {}
            }
        }
    }

    /// Whether the latest orders have a replica of `owner`.
    pub(crate) fn is_wanted(&self, owner: &FunctionVersion) -> bool {
        let wanted = self.wanted.borrow();
        wanted.as_ref().is_some_and(|wanted| wanted.contains_key(owner))
    }

    /// Returns the latest orders, and stops the workers of all earlier ones.
    fn take_orders(&mut self, workers: &mut BTreeMap<FunctionVersion, Worker<K>>) -> Option<Needed<K>> {
        // The borrow holds back new orders, whose replicas could otherwise rely on files that are about to go.
        let latest = self.wanted.borrow_and_update();
        let wanted = latest.as_ref()?;
        workers.retain(|owner, worker| wanted.get(owner) == Some(&worker.order));
        self.attempts
            .send_modify(|attempts| attempts.retain(|owner, _| workers.contains_key(owner)));
        Some(wanted.clone())
    }

    fn start_workers(
        &self,
        wanted: Needed<K>,
        kept: Option<&BTreeSet<FunctionVersion>>,
        workers: &mut BTreeMap<FunctionVersion, Worker<K>>,
    ) {
        let shared_folders = migrate::shared_folders(&self.kind.store().home);
        for (owner, order) in wanted {
            let shared = shared_folders
                .get(&owner.function)
                .filter(|_| kept.is_some_and(|kept| migrate::owns_shared_folder(&owner, kept)));
            let has_shared = shared.is_some();
            if workers
                .get(&owner)
                .is_some_and(|worker| worker.has_shared == has_shared)
            {
                continue;
            }
            let target = Target {
                owner: owner.clone(),
                shared: shared.cloned(),
                superseded: CancellationToken::new(),
            };
            let worker = Worker {
                order: order.clone(),
                has_shared,
                _stops: target.superseded.clone().drop_guard(),
            };
            workers.insert(owner, worker);
            let superseded = target.superseded.clone();
            tokio::spawn(superseded.run_until_cancelled_owned(self.clone().provide(target, order)));
        }
    }

    /// Makes attempts until the files of `order` are complete.
    async fn provide(self, target: Target, order: K::Order) {
        loop {
            let result = self.kind.update(&target, &order).await;
            let is_complete = result.is_ok();
            let attempt = Attempt {
                order: order.clone(),
                ended: Instant::now(),
                result,
            };
            self.attempts.send_modify(|attempts| {
                if !target.superseded.is_cancelled() {
                    attempts.insert(target.owner.clone(), attempt);
                }
            });
            if is_complete {
                return;
            }
            _ = timeout(RETRY_DELAY, self.kind.may_succeed()).await;
        }
    }

    /// Returns whether all other versions have been removed.
    async fn keep_only(&self, kept: BTreeSet<FunctionVersion>) -> bool {
        let kind = self.kind.clone();
        let removed = spawn_blocking(move || {
            let removed = kind.store().keep_only(&kept);
            kind.prune(&kept);
            removed.inspect_err(|error| warn!(%error, "failed to remove {}", K::NAME))
        });
        matches!(removed.await, Ok(Ok(())))
    }

    /// Waits until a replica of `owner` can start on the files of the latest orders.
    ///
    /// # Errors
    /// Fails if they are currently unavailable.
    pub(super) async fn wait_for(
        &self,
        owner: &FunctionVersion,
        progress: &Progress,
    ) -> Result<(), EngineError> {
        let (mut wanted, mut attempts) = (self.wanted.clone(), self.attempts.subscribe());
        let started = Instant::now();
        loop {
            let latest = {
                let (wanted, attempts) = (wanted.borrow_and_update(), attempts.borrow_and_update());
                let order = wanted.as_ref().and_then(|wanted| wanted.get(owner));
                let attempt = attempts
                    .get(owner)
                    .filter(|attempt| Some(&attempt.order) == order);
                attempt.map(|attempt| (attempt.result.clone(), attempt.ended))
            };
            match latest {
                Some((Ok(()) | Err(Shortfall::Tolerable), _)) => return Ok(()),
                // The cause of an earlier failure may have gone.
                Some((Err(Shortfall::Fails(reason)), ended)) if ended >= started => {
                    return Err(EngineError::Refused(reason));
                }
                Some((Err(Shortfall::Waits(reason)), _)) => progress(reason),
                _ => {}
            }
            tokio::select! {
                Ok(()) = wanted.changed() => {}
                _ = attempts.changed() => {}
            }
        }
    }
}
