//! Publishes each new table to the calls, which read it without a lock.

use std::{collections::BTreeSet, sync::Arc};

use api::{FunctionName, NodeId, ReplicaId, Timestamp, leader::sync::FunctionCounters};
use arc_swap::{ArcSwap, Guard};
use parking_lot::Mutex;
use tokio::sync::watch;

use crate::{
    config::GatewayConfig,
    count::{
        activity::{ReplicaLoad, Signals},
        counters::FunctionCounts,
    },
    table::{Entry, Table, TableBuilder, Target, Timeouts},
};

/// The current [`Table`], and the builder of the next one.
#[derive(Debug)]
pub(crate) struct SharedTable {
    node: NodeId,
    current: ArcSwap<Table>,
    builder: Mutex<TableBuilder>,
    /// Signalled whenever a new table is published.
    changed: watch::Sender<()>,
}

impl SharedTable {
    pub(crate) fn new(config: &GatewayConfig, signals: Arc<Signals>) -> Self {
        let defaults = Timeouts {
            wait: config.wait_limit,
            invoke: config.invoke_limit,
        };
        Self {
            node: config.node,
            current: ArcSwap::default(),
            builder: Mutex::new(TableBuilder::new(signals, defaults)),
            changed: watch::Sender::new(()),
        }
    }

    /// Returns the current table, for a brief look.
    pub(crate) fn load(&self) -> Guard<Arc<Table>> {
        self.current.load()
    }

    /// Returns the current table, for a caller that may keep it.
    pub(crate) fn load_full(&self) -> Arc<Table> {
        self.current.load_full()
    }

    /// Returns the current entry of the function `name` or `name.namespace`.
    pub(crate) fn find(&self, name: &str) -> Option<Arc<Entry>> {
        self.load().find(name).cloned()
    }

    /// Returns a receiver that is notified whenever a new table is published.
    pub(crate) fn changes(&self) -> watch::Receiver<()> {
        self.changed.subscribe()
    }

    /// Applies `change` to the builder, and publishes the resulting table.
    pub(crate) fn change<T>(&self, change: impl FnOnce(&mut TableBuilder) -> T) -> T {
        let mut builder = self.builder.lock();
        let result = change(&mut builder);
        self.current.store(builder.table(self.node));
        builder.table_published();
        drop(builder);
        self.changed.send_replace(());
        result
    }

    pub(crate) fn replica_load(&self, replica: ReplicaId) -> Option<Arc<ReplicaLoad>> {
        self.builder.lock().load(replica).cloned()
    }

    /// Describes each function that was called through this gateway, given its name, creation time and counts.
    pub(crate) fn map_counts<T>(
        &self,
        describe: impl Fn(&FunctionName, Option<Timestamp>, &FunctionCounts) -> T,
    ) -> Vec<T> {
        let builder = self.builder.lock();
        builder
            .counts()
            .map(|(function, created, counts)| describe(function, created, counts))
            .collect()
    }

    /// Reports the counts that satisfy `predicate`, with this gateway's calls to each replica.
    pub(crate) fn counters(
        &self,
        mut predicate: impl FnMut(&FunctionCounts) -> bool,
    ) -> Vec<FunctionCounters> {
        let table = self.load_full();
        let builder = self.builder.lock();
        builder
            .counts()
            .filter(|(.., counts)| predicate(counts))
            .map(|(function, created, counts)| {
                let mut report = counts.report(function, created);
                let route = table.routes.functions.get(function);
                let replicas = route.into_iter().flat_map(|route| route.ready.keys());
                report.replicas = replicas
                    .map(|replica| {
                        (
                            *replica,
                            builder.load(*replica).map_or(0, |load| load.own_in_flight()),
                        )
                    })
                    .filter(|(_, own)| *own > 0)
                    .collect();
                report
            })
            .collect()
    }

    /// Uses the replicas on these nodes only as a last resort, for the next few seconds.
    pub(crate) fn avoid_nodes(&self, nodes: &BTreeSet<NodeId>, now_ms: u64) {
        if nodes.is_empty() {
            return;
        }
        let table = self.load();
        for (name, route) in &table.routes.functions {
            let targets = table
                .find(&name.to_string())
                .into_iter()
                .flat_map(|entry| &entry.targets);
            let is_avoided = |target: &&Target| {
                route
                    .ready
                    .get(&target.replica)
                    .is_some_and(|node| nodes.contains(node))
            };
            targets
                .filter(is_avoided)
                .for_each(|target| target.load.avoid(now_ms));
        }
    }
}
