//! Provides local functions with their source code.
//!
//! ```text
//! <home>/hello.openfaas-fn@5/current          which code runs: `9`, and in a second line perhaps `fallback 7`
//! <home>/hello.openfaas-fn@5/9/handler.py     the replicas of version 5 find it as /home/app/function/9/handler.py
//! <home>/hello.openfaas-fn@5/zone             the bramble's time zone
//! ```

mod folder;
mod pointer;
#[cfg(test)]
mod tests;

use std::{
    collections::{BTreeMap, BTreeSet},
    fs, io,
    path::PathBuf,
    sync::Arc,
};

use api::{
    Message, NodeId,
    functions::source::{CodeFallback, MAX_SOURCE_BYTES, SOURCE_PATH, SourceRequest, SourceResponse},
    leader::sync::DesiredReplica,
    message,
};
use tokio::sync::watch;

use super::{
    FunctionFiles, Needed, Store,
    data::Cache,
    follow::{Kind, Shortfall},
    home_of, leader,
    packages::{self, Installer},
    store::Target,
};
use crate::{
    engine::{EngineError, Progress, publish_file},
    folders::{FunctionVersion, entries},
};
use folder::Contents;
pub(super) use folder::remove_replaced;
pub(crate) use pointer::{Mode, Pointer};

/// Large enough for the saved code and its fallback at the maximum size, even if half of the characters need escaping.
const MAX_RESPONSE_BYTES: usize = 8 * MAX_SOURCE_BYTES;

/// The file that names the bramble's time zone.
const ZONE_FILE: &str = "zone";

/// What the orders say about the code of one version.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Order {
    source: u64,
    fallback: Option<CodeFallback>,
    is_update: bool,
    pub(crate) time_zone: Option<String>,
}

/// The code that the replicas of one version can see.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Code {
    /// `None` until code has been written.
    pub(crate) pointer: Option<Pointer>,
    /// Why the latest code is incomplete, if it is waiting for wheels, data files or room.
    pub(crate) delay: Option<Message>,
}

/// The code of each version on this node.
pub(crate) type CodeByVersion = BTreeMap<FunctionVersion, Code>;

/// Source code as files. Clones share the same state.
#[derive(Clone, Debug)]
pub(crate) struct SourceFiles {
    store: Store,
    installer: Installer,
    cache: Cache,
    code: Arc<watch::Sender<CodeByVersion>>,
}

/// The source code on this node.
pub(crate) type SourceCode = FunctionFiles<SourceFiles>;

/// Why an attempt is incomplete.
#[derive(Debug)]
enum Problem {
    /// The leader has sent other code than the ordered one.
    OtherCode,
    /// Wheels or data files are missing, or the code cannot be stored.
    Delayed(Message),
    Failed(Message),
}

/// Returns the directory that holds the source code of the functions on `node`.
pub fn home(node: NodeId) -> PathBuf {
    home_of(node, "sources")
}

/// Returns the code that the desired replicas need.
pub(crate) fn wanted<'a>(
    desired: impl Iterator<Item = &'a DesiredReplica>,
    time_zone: Option<&str>,
) -> Needed<SourceFiles> {
    let orders = desired.filter_map(|replica| {
        let order = Order {
            source: replica.source?,
            fallback: replica.fallback,
            is_update: replica.is_update,
            time_zone: time_zone.map(str::to_owned),
        };
        Some((FunctionVersion::of(replica), order))
    });
    orders.collect()
}

impl Order {
    /// Whether `pointer` gives ordinary calls the code that this order allows them.
    fn is_served_by(&self, pointer: &Pointer) -> bool {
        let is_rejected = self.fallback.is_some_and(|fallback| fallback.is_rejected);
        let last_resort = pointer.fallback_version().unwrap_or(pointer.saved);
        pointer.saved == self.source && !is_rejected
            || self
                .fallback
                .is_some_and(|fallback| fallback.version == last_resort)
    }
}

impl SourceCode {
    /// Ensures that code for `desired` is present, if it has any. Waits while its packages are installed, unless its
    /// fallback can serve.
    ///
    /// # Errors
    /// Fails if the source code is currently unavailable.
    pub(crate) async fn ensure(
        &self,
        desired: &DesiredReplica,
        progress: &Progress,
    ) -> Result<(), EngineError> {
        if desired.source.is_none() {
            return Ok(());
        }
        self.wait_for(&FunctionVersion::of(desired), progress).await
    }

    /// Subscribes to the code that replicas can see.
    pub(crate) fn code(&self) -> watch::Receiver<CodeByVersion> {
        self.kind.code.subscribe()
    }
}

impl SourceFiles {
    /// Starts from the code that an earlier agent has left, because its replicas may still be running.
    pub(crate) fn new(store: Store, installer: Installer) -> Self {
        let folders = entries(&store.home);
        let found = folders.iter().filter_map(|folder| {
            let pointer = Pointer::read(folder);
            Some((FunctionVersion::of_folder(folder)?, Code { pointer, delay: None }))
        });
        Self {
            code: Arc::new(watch::Sender::new(found.collect())),
            cache: Cache::beside(&store.home),
            store,
            installer,
        }
    }

    /// Writes the time zone. Unlike the code, it never waits for a download.
    async fn write_time_zone(&self, target: &Target, zone: String) -> Result<(), Problem> {
        let file = target.owner.folder(&self.store.home).join(ZONE_FILE);
        if fs::read(file).is_ok_and(|written| written == zone.as_bytes()) {
            return Ok(());
        }
        let written = self.store.write(target, move |directory, _| {
            publish_file(&directory.join(ZONE_FILE), zone.as_bytes())
        });
        written.await.map_err(|error| self.unwritable(&error))
    }

    fn unwritable(&self, error: &io::Error) -> Problem {
        Problem::Delayed(message!(
            "replicas.source-unwritable",
            "failed to store source code in {path}: {error}",
            path = self.store.home.display(),
            error = error.to_string()
        ))
    }

    async fn fetch(&self, target: &Target, order: &Order) -> Result<(), Problem> {
        if let Some(zone) = order.time_zone.clone() {
            self.write_time_zone(target, zone).await?;
        }
        let request = SourceRequest {
            function: target.owner.function.clone(),
            version: Some(target.owner.version),
        };
        let response = self
            .store
            .download(SOURCE_PATH, &request, MAX_RESPONSE_BYTES)
            .await;
        let mut saved: SourceResponse = response.ok_or_else(|| {
            Problem::Failed(message!(
                "replicas.source-unavailable",
                "its source code cannot be fetched because no controller is responding; retrying"
            ))
        })?;
        // Either new orders are on their way, or the leader is of the previous release and has sent the code of the
        // newest version on this node.
        if saved.version != order.source {
            return Err(Problem::OtherCode);
        }
        let fallback = match saved.fallback.take() {
            Some(fallback) => Some(self.prepare(target, *fallback).await),
            None => None,
        };
        let (version, is_rejected) = (saved.version, saved.is_rejected);
        let (contents, delay) = match (self.prepare(target, saved).await, fallback) {
            (Ok(saved), None) if order.is_update => (Contents::OnTrial(saved, None), None),
            (Ok(saved), None) => (Contents::Saved(saved), None),
            (Ok(saved), Some(Ok(old))) if is_rejected => (Contents::Rejected(saved, old), None),
            (Ok(saved), Some(Ok(old))) => (Contents::OnTrial(saved, Some(old)), None),
            // The saved code may be the repair of a file that the fallback has lost.
            (Ok(saved), Some(Err(delay))) if !is_rejected => (Contents::OnTrial(saved, None), Some(delay)),
            (Err(delay), Some(Ok(old))) => (Contents::Delayed(version, old), Some(delay)),
            (Err(delay), _) | (_, Some(Err(delay))) => return Err(Problem::Delayed(delay)),
        };
        let cache = self.cache.clone();
        let written = self.store.write(target, move |directory, is_shared| {
            if is_shared {
                contents.write_shared(directory, &cache)
            } else {
                contents.write(directory, &cache)
            }
        });
        written.await.map_err(|error| self.unwritable(&error))?;
        delay.map_or(Ok(()), |delay| Err(Problem::Delayed(delay)))
    }

    /// Returns `code` if its wheels are installed, once its data files are cached.
    async fn prepare(&self, target: &Target, code: SourceResponse) -> Result<SourceResponse, Message> {
        if let Some(wheels) = &code.packages {
            self.installer.ensure(wheels)?;
        }
        let (bulk, leader) = (self.installer.bulk(), leader(&self.store.gateway));
        self.cache.fill(bulk, leader, target, &code.data).await?;
        Ok(code)
    }
}

impl Kind for SourceFiles {
    const NAME: &'static str = "source code";
    type Order = Order;

    fn store(&self) -> &Store {
        &self.store
    }

    async fn update(&self, target: &Target, order: &Order) -> Result<(), Shortfall> {
        let result = self.fetch(target, order).await;
        let pointer = Pointer::read(&target.owner.folder(&self.store.home));
        let can_serve = pointer
            .as_ref()
            .is_some_and(|pointer| order.is_served_by(pointer));
        let delay = match &result {
            Err(Problem::Delayed(reason)) => Some(reason.clone()),
            _ => None,
        };
        let code = Code { pointer, delay };
        self.code.send_if_modified(|all| {
            !target.superseded.is_cancelled() && all.insert(target.owner.clone(), code.clone()) != Some(code)
        });
        result.map_err(|problem| match problem {
            _ if can_serve => Shortfall::Tolerable,
            Problem::OtherCode => Shortfall::Waits(message!(
                "replicas.source-pending",
                "the latest source code has not reached this Pi yet; retrying"
            )),
            Problem::Delayed(reason) if reason == packages::installing() => Shortfall::Waits(reason),
            Problem::Delayed(reason) | Problem::Failed(reason) => Shortfall::Fails(reason),
        })
    }

    async fn may_succeed(&self) {
        self.installer.finished().await;
    }

    fn prune(&self, kept: &BTreeSet<FunctionVersion>) {
        self.code.send_if_modified(|all| {
            let before = all.len();
            all.retain(|owner, _| kept.contains(owner));
            all.len() != before
        });
        self.cache.prune();
    }
}
