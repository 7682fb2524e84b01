//! The route table, which maps functions to their ready replicas and is replaced atomically.
//!
//! The table is built from the leader's routes and the local replica addresses, both of which the agent provides. The
//! call counts of functions and replicas carry over from one table to the next, as do unchanged entries.
//!
//! While an older version of a function serves, its entry holds a second one with only the replicas of the latest version.
//! Calls that ask for the latest code use that one throughout.

mod double_buffer;
pub(crate) mod shared;

use std::{
    collections::{BTreeMap, BTreeSet, HashMap},
    net::{IpAddr, Ipv4Addr, SocketAddr},
    sync::Arc,
    time::Duration,
};

use api::{
    FunctionName, NodeId, ReplicaId, Timestamp,
    ids::DEFAULT_NAMESPACE,
    leader::sync::{FunctionRoute, RouteChanges, Routes},
    protection::Policy,
};
use tokio::sync::Notify;
use transport::Peer;

use self::double_buffer::{DoubleBuffer, Patch};
use crate::{
    connections::{local::Local, remote::Remote},
    count::{
        activity::{ReplicaLoad, Signals},
        counters::FunctionCounts,
        limiter::Limiter,
    },
};

/// How long a call waits for a replica, and then for the start of that replica's response.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Timeouts {
    pub(crate) wait: Duration,
    pub(crate) invoke: Duration,
}

/// One function and its ready replicas.
#[derive(Debug)]
pub(crate) struct Entry {
    pub(crate) function: FunctionName,
    pub(crate) counts: Arc<FunctionCounts>,
    pub(crate) targets: Vec<Target>,
    /// Whether the replicas limit their concurrent calls.
    pub(crate) is_limited: bool,
    /// Whether the function is served on the public port.
    pub(crate) is_public: bool,
    /// The access rules, if the function is protected.
    pub(crate) policy: Option<Arc<Policy>>,
    /// The bramble-wide timeout setting, or else the gateway's defaults.
    timeouts: Timeouts,
    /// The minimum response timeout, derived from the function's own time limit.
    own_limit: Duration,
    /// Whether the route lists no replica.
    is_empty: bool,
    /// The entry for the latest version, while an older one serves.
    latest: Option<Arc<Entry>>,
    /// Set only in that entry, to the lowest version of the source code that it takes calls for.
    pub(crate) since: Option<u64>,
}

/// How long the gateway waits beyond a function's own time limit, so that the watchdog can report what happened.
const WATCHDOG_GRACE_PERIOD: Duration = Duration::from_secs(5);

impl Entry {
    /// Returns the entry for a call that asks for this `version` of the source code.
    #[inline]
    pub(crate) fn for_version(self: &Arc<Self>, version: Option<u64>) -> &Arc<Self> {
        let latest = self.latest.as_ref();
        latest.filter(|latest| version >= latest.since).unwrap_or(self)
    }

    /// Returns how long a call waits for a replica. If the only replica has left the route during a long call, the wait
    /// lasts as long as that call may.
    pub(crate) fn wait_limit(&self) -> Duration {
        if self.is_empty {
            self.invoke_limit()
        } else {
            self.timeouts.wait
        }
    }

    /// Returns the time limit for the start of a response.
    pub(crate) fn invoke_limit(&self) -> Duration {
        self.timeouts.invoke.max(self.own_limit)
    }

    /// Returns the function's own time limit, or the gateway's if it has none.
    pub(crate) fn handler_limit(&self) -> Duration {
        self.own_limit
            .checked_sub(WATCHDOG_GRACE_PERIOD)
            .unwrap_or(self.invoke_limit())
    }
}

/// A replica that is ready and reachable.
#[derive(Clone, Debug)]
pub(crate) struct Target {
    pub(crate) replica: ReplicaId,
    pub(crate) load: Arc<ReplicaLoad>,
    pub(crate) location: ReplicaLocation,
}

impl Target {
    /// Returns the connections to the replica, if it is loaded on this node.
    pub(crate) fn loaded(&self) -> Option<&Arc<Local>> {
        match &self.location {
            ReplicaLocation::Local(local) => local.as_ref(),
            ReplicaLocation::Remote(_) => None,
        }
    }
}

/// The location of a replica.
#[derive(Clone, Debug)]
pub(crate) enum ReplicaLocation {
    /// On this node. Holds `None` while the replica is stopped.
    Local(Option<Arc<Local>>),
    /// On another node.
    Remote(Arc<Remote>),
}

/// Entries keyed by `name.namespace`, and also by `name` in the default namespace, so that lookups do not allocate.
type Entries = HashMap<Arc<str>, Arc<Entry>>;

impl Patch for Entries {
    type Change = Vec<(Arc<str>, Option<Arc<Entry>>)>;

    fn patch(&mut self, change: Self::Change) {
        for (name, entry) in change {
            match entry {
                Some(entry) => self.insert(name, entry),
                None => self.remove(&name),
            };
        }
    }
}

impl Patch for Routes {
    type Change = RouteChanges;

    fn patch(&mut self, change: RouteChanges) {
        self.apply(change);
    }
}

/// A snapshot of the routes.
#[derive(Debug, Default)]
pub(crate) struct Table {
    by_name: Arc<Entries>,
    /// This node's own replicas, including those that the leader does not route to.
    local: HashMap<ReplicaId, Target>,
    /// The local replica at each address, or `None` if several share it.
    by_address: BTreeMap<IpAddr, Option<ReplicaId>>,
    pub(crate) routes: Arc<Routes>,
}

impl Table {
    /// Looks up a function by `name` or `name.namespace`.
    pub(crate) fn find(&self, name: &str) -> Option<&Arc<Entry>> {
        self.by_name.get(name).or_else(|| {
            // Fall back to parsing the name, to handle unusual forms such as `env.`.
            let name: FunctionName = name.parse().ok()?;
            self.by_name.get(name.to_string().as_str())
        })
    }

    /// Like [`Self::find`], for a call that asks for this `version` of the source code.
    pub(crate) fn find_for(&self, name: &str, version: Option<u64>) -> Option<&Arc<Entry>> {
        Some(self.find(name)?.for_version(version))
    }

    pub(crate) fn local_replicas(&self) -> impl Iterator<Item = &Target> {
        self.local.values()
    }

    /// Returns the local replica that has `address` to itself.
    pub(crate) fn replica_at(&self, address: IpAddr) -> Option<&Target> {
        self.local
            .get(self.by_address.get(&address.to_canonical())?.as_ref()?)
    }

    /// Returns the local replica with this id.
    pub(crate) fn local_replica(&self, replica: ReplicaId) -> Option<&Target> {
        self.local.get(&replica)
    }
}

/// Builds route tables, and holds the state that carries over from one table to the next.
#[derive(Debug, Default)]
pub(crate) struct TableBuilder {
    signals: Arc<Signals>,
    /// The timeouts that apply if the bramble has no setting.
    defaults: Timeouts,
    routes: DoubleBuffer<Routes>,
    local: HashMap<ReplicaId, Option<Arc<Local>>>,
    /// The nodes that have replicas.
    remotes: HashMap<Peer, Arc<Remote>>,
    counts: BTreeMap<FunctionName, (Option<Timestamp>, Arc<FunctionCounts>)>,
    loads: HashMap<ReplicaId, Arc<ReplicaLoad>>,
    /// The replicas of each function that may still be serving calls from this gateway.
    called: BTreeMap<FunctionName, BTreeSet<ReplicaId>>,
    entries: DoubleBuffer<Entries>,
    /// The functions whose entries are out of date.
    stale: BTreeSet<FunctionName>,
    /// Notifiers for the waiting calls that the next table affects. Only those calls are woken, because waking every
    /// waiting call would slow down other traffic.
    affected: Vec<Arc<Notify>>,
}

impl TableBuilder {
    pub(crate) fn new(signals: Arc<Signals>, defaults: Timeouts) -> Self {
        Self {
            signals,
            defaults,
            ..Self::default()
        }
    }

    /// Replaces the routes. Returns `false` if they are older than the current ones.
    pub(crate) fn set_routes(&mut self, routes: Routes) -> bool {
        let newer = routes.revision >= self.routes.current().revision;
        if newer {
            let names = self
                .routes
                .current()
                .functions
                .keys()
                .chain(routes.functions.keys());
            self.stale.extend(names.cloned());
            self.routes = DoubleBuffer::new(routes);
        }
        newer
    }

    /// Applies `changes`. Returns `false` if they are not based on the current routes.
    pub(crate) fn change_routes(&mut self, changes: RouteChanges) -> bool {
        let applies = changes.since == self.routes.current().revision;
        if applies {
            self.stale.extend(changes.functions.keys().cloned());
            self.routes.patch(changes);
        }
        applies
    }

    /// Sets the addresses of local replicas, with `None` for stopped ones. Connections to unchanged addresses are kept,
    /// and outdated addresses receive no further calls.
    pub(crate) fn set_local(&mut self, addresses: &BTreeMap<ReplicaId, Option<SocketAddr>>) {
        let mut changed = BTreeSet::new();
        self.local.retain(|id, local| {
            let is_same = addresses.get(id) == Some(&local.as_ref().map(|local| local.address));
            if !is_same {
                changed.insert(*id);
                if let Some(local) = local {
                    local.retire();
                }
            }
            is_same
        });
        for (id, address) in addresses {
            self.local.entry(*id).or_insert_with(|| {
                changed.insert(*id);
                address.map(|address| Arc::new(Local::new(address)))
            });
        }
        let loads = changed.iter().filter_map(|id| self.loads.get(id));
        self.affected.extend(loads.map(|load| load.changed.clone()));
        let routes = self.routes.current().functions.iter();
        let affected = routes.filter(|(_, route)| routed(route).any(|id| changed.contains(id)));
        self.stale.extend(affected.map(|(function, _)| function.clone()));
    }

    /// Builds the current table, as seen from `node`.
    pub(crate) fn table(&mut self, node: NodeId) -> Arc<Table> {
        let routes = self.routes.current().clone();
        let mut table = Table {
            routes: routes.clone(),
            by_name: self.entries.current().clone(),
            local: HashMap::with_capacity(self.local.len()),
            by_address: BTreeMap::new(),
        };
        for (replica, local) in &self.local {
            let target = Target {
                replica: *replica,
                load: load_of(*replica, &mut self.loads, &self.signals),
                location: ReplicaLocation::Local(local.clone()),
            };
            table.local.insert(*replica, target);
            if let Some(local) = local
                && local.address.ip() != Ipv4Addr::LOCALHOST
            {
                table
                    .by_address
                    .entry(local.address.ip())
                    .and_modify(|shared| *shared = None)
                    .or_insert(Some(*replica));
            }
        }
        let mut changes = Vec::new();
        for function in std::mem::take(&mut self.stale) {
            self.affected.extend(
                self.counts
                    .get(&function)
                    .map(|(_, counts)| counts.route_changed.clone()),
            );
            let full = function.to_string();
            let short = (function.namespace() == DEFAULT_NAMESPACE).then(|| function.name());
            let names = short.into_iter().chain([full.as_str()]);
            let route = routes.functions.get(&function);
            let entry = route.map(|route| self.entry(&table, node, &function, route));
            changes.extend(names.map(|name| (name.into(), entry.clone())));
            if entry.is_none() {
                self.counts.remove(&function);
                self.called.remove(&function);
            }
        }
        self.entries.patch(changes);
        table.by_name = self.entries.current().clone();
        self.remotes.retain(|_, remote| Arc::strong_count(remote) > 1);
        self.loads.retain(|_, load| Arc::strong_count(load) > 1);
        Arc::new(table)
    }

    /// Drops the entries that the newly published table replaced, together with their connections, and wakes the
    /// affected calls.
    pub(crate) fn table_published(&mut self) {
        self.entries.catch_up();
        for calls in std::mem::take(&mut self.affected) {
            calls.notify_waiters();
        }
    }

    /// Returns those `replicas` of `function` that `node` can reach.
    fn targets(
        &mut self,
        table: &Table,
        node: NodeId,
        function: &FunctionName,
        replicas: &BTreeMap<ReplicaId, NodeId>,
    ) -> Vec<Target> {
        let targets = replicas.iter().filter_map(|(replica, replica_node)| {
            if *replica_node == node {
                return table.local.get(replica).cloned();
            }
            let peer = Peer {
                id: *replica_node,
                address: *table.routes.nodes.get(replica_node)?,
            };
            let remote = self
                .remotes
                .entry(peer)
                .or_insert_with(|| Arc::new(Remote::new(peer)));
            Some(Target {
                replica: *replica,
                load: load_of(*replica, &mut self.loads, &self.signals),
                location: ReplicaLocation::Remote(remote.clone()),
            })
        });
        let targets: Vec<Target> = targets.collect();
        for target in &targets {
            target.load.function.get_or_init(|| function.clone());
        }
        targets
    }

    /// Builds the entry of `function` for `table`, as seen from `node`.
    fn entry(
        &mut self,
        table: &Table,
        node: NodeId,
        function: &FunctionName,
        route: &FunctionRoute,
    ) -> Arc<Entry> {
        let targets = self.targets(table, node, function, &route.ready);
        let latest = route.latest.as_ref();
        let latest = latest.map(|latest| (latest, self.targets(table, node, function, &latest.replicas)));
        let in_flight = |replica: &ReplicaId| {
            self.loads
                .get(replica)
                .map_or(0, |load| load.own_in_flight() as usize)
        };
        let called = self.called.entry(function.clone()).or_default();
        called.retain(|replica| in_flight(replica) > 0);
        // Calls to replicas that have left the route must not count against the remaining replicas' limit.
        let leaving = called
            .iter()
            .filter(|replica| !route.ready.contains_key(*replica));
        let leaving = leaving.map(in_flight).sum();
        if leaving > 0 {
            // Rebuild this entry for the next table, so that the extra allowance for those calls shrinks as they
            // finish.
            self.stale.insert(function.clone());
        }
        called.extend(targets.iter().map(|target| target.replica));
        let (created, counts) = self.counts.entry(function.clone()).or_default();
        if let Some(current) = route.created
            && created.replace(current).is_some_and(|before| before != current)
        {
            // The function was recreated under the same name.
            *counts = Arc::default();
        }
        let setting = table.routes.gateway.upstream_timeout();
        let own_limit = route.limit_s.map(|limit| Duration::from_secs(limit.into()));
        let empty = || Entry {
            function: function.clone(),
            is_public: route.public,
            policy: route.policy.clone(),
            timeouts: setting.map_or(self.defaults, |limit| Timeouts {
                wait: limit,
                invoke: limit,
            }),
            own_limit: own_limit.map_or(Duration::ZERO, |limit| limit + WATCHDOG_GRACE_PERIOD),
            counts: counts.clone(),
            is_empty: true,
            is_limited: false,
            targets: Vec::new(),
            latest: None,
            since: None,
        };
        // These calls skip the function's queue, which is sized for the other replicas. Each replica's own limit applies.
        let latest = latest.map(|(latest, targets)| Entry {
            is_empty: latest.replicas.is_empty(),
            since: Some(latest.since),
            targets,
            ..empty()
        });
        Arc::new(Entry {
            is_empty: route.ready.is_empty(),
            is_limited: limit(&targets, &route.limits, &counts.limiter, leaving),
            targets,
            latest: latest.map(Arc::new),
            ..empty()
        })
    }

    /// Returns the name, creation time and counts of every function called through this gateway.
    pub(crate) fn counts(
        &self,
    ) -> impl Iterator<Item = (&FunctionName, Option<Timestamp>, &Arc<FunctionCounts>)> {
        let counts = self.counts.iter();
        counts
            .map(|(function, (created, counts))| (function, *created, counts))
            .filter(|(.., counts)| !counts.is_unused())
    }

    pub(crate) fn load(&self, replica: ReplicaId) -> Option<&Arc<ReplicaLoad>> {
        self.loads.get(&replica)
    }
}

/// Returns every replica that `route` sends any calls to, some of them twice.
pub(crate) fn routed(route: &FunctionRoute) -> impl Iterator<Item = &ReplicaId> {
    let latest = route.latest.iter().flat_map(|latest| latest.replicas.keys());
    route.ready.keys().chain(latest)
}

/// Returns the load of `replica`, and adds it to `loads` if the replica is new.
fn load_of(
    replica: ReplicaId,
    loads: &mut HashMap<ReplicaId, Arc<ReplicaLoad>>,
    signals: &Arc<Signals>,
) -> Arc<ReplicaLoad> {
    let load = loads.entry(replica).or_insert_with(|| ReplicaLoad::new(signals));
    load.clone()
}

/// Sets the concurrency limits of the replicas and of their function, and returns whether there is a limit.
///
/// `leaving` is the number of calls still running on replicas that have left the route. The function's limit stays
/// unchanged while it has no replicas.
fn limit(targets: &[Target], limits: &BTreeMap<ReplicaId, u32>, limiter: &Limiter, leaving: usize) -> bool {
    let mut total = Some(0_usize);
    for target in targets {
        let limit = limits.get(&target.replica);
        if let Some(limit) = limit {
            target.load.set_limit(*limit);
        }
        total = total
            .zip(limit)
            .map(|(sum, limit)| sum.saturating_add(*limit as usize));
    }
    if !targets.is_empty() {
        limiter.resize(total.map_or(usize::MAX, |sum| sum.saturating_add(leaving)));
    }
    !targets.is_empty() && total.is_some()
}

#[cfg(test)]
mod tests;
