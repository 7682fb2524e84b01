//! The route table, which maps functions to their ready replicas and is replaced atomically.
//!
//! The table is built from the leader's routes and the local replica addresses, both of which the agent provides. The
//! call counts of functions and replicas carry over from one table to the next, as do unchanged entries.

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

use crate::{
    activity::Signals,
    counters::{FunctionCounts, ReplicaLoad},
    double_buffer::{DoubleBuffer, Patch},
    limiter::Limiter,
    local::Local,
    remote::Remote,
};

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
    /// The bramble-wide timeout setting. It applies separately to waiting for a replica and to waiting for that
    /// replica's response.
    timeout: Option<Duration>,
    /// The minimum response timeout, derived from the function's own time limit.
    own_limit: Duration,
}

/// How long the gateway waits beyond a function's own time limit, so that the watchdog can report what happened.
const WATCHDOG_GRACE_PERIOD: Duration = Duration::from_secs(5);

impl Entry {
    /// Returns how long a call waits for a replica, or `fallback` if the bramble has no setting.
    pub(crate) fn wait_limit(&self, fallback: Duration) -> Duration {
        self.timeout.unwrap_or(fallback)
    }

    /// Returns the time limit for the start of a response, using `fallback` if the bramble has no setting.
    pub(crate) fn invoke_limit(&self, fallback: Duration) -> Duration {
        self.timeout.unwrap_or(fallback).max(self.own_limit)
    }

    /// Returns the function's own time limit, or the gateway's if it has none.
    pub(crate) fn handler_limit(&self, fallback: Duration) -> Duration {
        self.own_limit
            .checked_sub(WATCHDOG_GRACE_PERIOD)
            .unwrap_or(self.invoke_limit(fallback))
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
    pub(crate) signals: Arc<Signals>,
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
        let affected = routes.filter(|(_, route)| route.ready.keys().any(|id| changed.contains(id)));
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
                load: self
                    .loads
                    .entry(*replica)
                    .or_insert_with(|| ReplicaLoad::new(&self.signals))
                    .clone(),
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

    /// Builds the entry of `function` for `table`, as seen from `node`.
    fn entry(
        &mut self,
        table: &Table,
        node: NodeId,
        function: &FunctionName,
        route: &FunctionRoute,
    ) -> Arc<Entry> {
        let targets = route.ready.iter().filter_map(|(replica, replica_node)| {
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
                load: self
                    .loads
                    .entry(*replica)
                    .or_insert_with(|| ReplicaLoad::new(&self.signals))
                    .clone(),
                location: ReplicaLocation::Remote(remote.clone()),
            })
        });
        let targets: Vec<Target> = targets.collect();
        for target in &targets {
            target.load.function.get_or_init(|| function.clone());
        }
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
        let own_limit = route.limit_s.map(|limit| Duration::from_secs(limit.into()));
        Arc::new(Entry {
            function: function.clone(),
            is_public: route.public,
            policy: route.policy.clone(),
            timeout: table.routes.gateway.upstream_timeout(),
            own_limit: own_limit.map_or(Duration::ZERO, |limit| limit + WATCHDOG_GRACE_PERIOD),
            counts: counts.clone(),
            is_limited: limit(&targets, &route.limits, &counts.limiter, leaving),
            targets,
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
mod tests {
    use api::Generation;

    use super::*;
    use crate::counters::Call;

    const LOCAL_NODE: NodeId = NodeId::from_number(1);
    const REMOTE_NODE: NodeId = NodeId::from_number(2);

    fn routes(number: u64, ready: &[(u64, NodeId)]) -> Routes {
        let ready = ready.iter().map(|(id, node)| (ReplicaId(*id), *node)).collect();
        Routes {
            revision: Generation { epoch: 1, number },
            nodes: BTreeMap::from([(REMOTE_NODE, "10.0.0.2:7443".parse().unwrap())]),
            functions: BTreeMap::from([(
                "env".parse().unwrap(),
                FunctionRoute {
                    ready,
                    ..FunctionRoute::default()
                },
            )]),
            ..Routes::default()
        }
    }

    fn replicas(table: &Table) -> Vec<u64> {
        table
            .find("env")
            .unwrap()
            .targets
            .iter()
            .map(|target| target.replica.0)
            .collect()
    }

    #[test]
    fn older_routes_are_refused() {
        let mut builder = TableBuilder::default();
        assert!(builder.set_routes(routes(5, &[(1, REMOTE_NODE)])));
        assert!(!builder.set_routes(routes(4, &[])));
        assert_eq!(replicas(&builder.table(LOCAL_NODE)), [1]);
    }

    #[test]
    fn function_is_found_with_or_without_the_default_namespace() {
        let mut builder = TableBuilder::default();
        builder.set_routes(routes(1, &[]));
        let table = builder.table(LOCAL_NODE);
        for name in ["env", "env.openfaas-fn", "env."] {
            assert!(table.find(name).is_some(), "{name}");
        }
        for name in ["en", "env.other", "ENV", ".env", ".openfaas-fn"] {
            assert!(table.find(name).is_none(), "{name}");
        }
    }

    #[test]
    fn local_replica_is_routable_once_its_address_is_known() {
        let mut builder = TableBuilder::default();
        builder.set_routes(routes(1, &[(1, LOCAL_NODE), (2, REMOTE_NODE)]));
        assert_eq!(replicas(&builder.table(LOCAL_NODE)), [2]);
        builder.set_local(&BTreeMap::from([(
            ReplicaId(1),
            Some("10.1.0.1:8080".parse().unwrap()),
        )]));
        assert_eq!(replicas(&builder.table(LOCAL_NODE)), [1, 2]);
    }

    #[test]
    fn function_timeout_can_only_extend_the_global_timeout() {
        let limit = |setting: Option<u32>, own: Option<u32>| {
            let mut routes = routes(1, &[]);
            routes.gateway.upstream_timeout_s = setting;
            for route in routes.functions.values_mut() {
                route.limit_s = own;
            }
            let mut builder = TableBuilder::default();
            builder.set_routes(routes);
            let (table, fallback) = (builder.table(LOCAL_NODE), Duration::from_secs(60));
            let entry = table.find("env").unwrap();
            (
                entry.wait_limit(fallback).as_secs(),
                entry.invoke_limit(fallback).as_secs(),
            )
        };
        assert_eq!(limit(None, None), (60, 60));
        assert_eq!(limit(None, Some(10)), (60, 60));
        assert_eq!(limit(None, Some(600)), (60, 605));
        assert_eq!(limit(Some(20), None), (20, 20));
        assert_eq!(limit(Some(300), Some(60)), (300, 300));
    }

    #[test]
    fn route_table_omits_replicas_on_unknown_nodes() {
        let mut builder = TableBuilder::default();
        builder.set_routes(routes(1, &[(1, NodeId::from_number(3))]));
        assert_eq!(replicas(&builder.table(LOCAL_NODE)), [0u64; 0]);
    }

    #[test]
    fn call_counts_last_until_the_function_is_removed() {
        let created_at = |number, ms| {
            let mut routes = routes(number, &[(2, REMOTE_NODE)]);
            for route in routes.functions.values_mut() {
                route.created = Some(Timestamp::from_millis(ms));
            }
            routes
        };
        let mut builder = TableBuilder::default();
        builder.set_routes(created_at(1, 10));
        let call = |table: &Table| Call::start(table.find("env").unwrap().counts.clone());
        drop(call(&builder.table(LOCAL_NODE)));
        builder.set_routes(created_at(2, 10));
        let late = call(&builder.table(LOCAL_NODE));
        let started = |builder: &TableBuilder| -> Vec<u64> {
            let counts = builder.counts();
            counts
                .map(|(function, created, counts)| counts.report(function, created).started)
                .collect()
        };
        assert_eq!(started(&builder), [2]);
        // Removing and redeploying the function resets its counts, whether or not a table is built in between.
        builder.set_routes(created_at(3, 20));
        drop(call(&builder.table(LOCAL_NODE)));
        drop(late);
        assert_eq!(started(&builder), [1]);
        builder.set_routes(Routes {
            functions: BTreeMap::new(),
            ..routes(4, &[])
        });
        builder.table(LOCAL_NODE);
        assert_eq!(started(&builder), [0u64; 0]);
    }

    #[test]
    fn incrementally_updated_route_table_matches_a_full_rebuild() {
        let names = ["env", "env.other", "cows.openfaas-fn"];
        let describe = |table: Arc<Table>| {
            names.map(|name| {
                let location = |target: &Target| match &target.location {
                    ReplicaLocation::Local(local) => Some(local.as_ref().map(|local| local.address)),
                    ReplicaLocation::Remote(_) => None,
                };
                let targets = table.find(name)?.targets.iter();
                Some(
                    targets
                        .map(|target| (target.replica, location(target)))
                        .collect::<Vec<_>>(),
                )
            })
        };
        let mut random = fastrand::Rng::with_seed(1);
        let (mut builder, mut full_routes, mut local) =
            (TableBuilder::default(), routes(0, &[]), BTreeMap::new());
        builder.set_routes(full_routes.clone());
        for number in 1..2000 {
            let replica = ReplicaId(random.u64(..4));
            if random.bool() {
                let address = random.bool().then(|| ([127, 0, 0, 1], random.u16(1..3)).into());
                if random.bool() {
                    local.insert(replica, address);
                } else {
                    local.remove(&replica);
                };
                builder.set_local(&local);
            } else {
                let route = FunctionRoute {
                    ready: [(replica, [LOCAL_NODE, REMOTE_NODE][random.usize(..2)])].into(),
                    ..FunctionRoute::default()
                };
                let name = names[random.usize(..3)].parse().unwrap();
                let changes = RouteChanges {
                    since: full_routes.revision,
                    revision: Generation { epoch: 1, number },
                    functions: [(name, random.bool().then_some(route))].into(),
                };
                full_routes.apply(changes.clone());
                assert!(if random.bool() {
                    builder.change_routes(changes.clone())
                } else {
                    builder.set_routes(full_routes.clone())
                });
                assert!(!builder.change_routes(changes), "the changes are stale");
            }
            let mut fresh = TableBuilder::default();
            fresh.set_routes(full_routes.clone());
            fresh.set_local(&local);
            assert_eq!(
                describe(builder.table(LOCAL_NODE)),
                describe(fresh.table(LOCAL_NODE)),
                "step {number}"
            );
        }
    }
}
