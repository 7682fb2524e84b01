//! The public interface of the gateway.

use std::{
    collections::BTreeMap,
    net::SocketAddr,
    sync::{Arc, atomic::AtomicU64},
    time::Duration,
};

use api::{
    Message, NodeId, ReplicaId,
    leader::sync::{BRIEF_COUNTERS, FunctionCounters, RouteChanges, Routes},
    memory::Obstacle,
};
use arc_swap::ArcSwap;
use http::HeaderValue;
use http1::Headers;
use parking_lot::{Mutex, MutexGuard};
use tokio::{
    sync::{Notify, Semaphore, watch},
    time::Instant,
};
use tracing::warn;
use transport::Client;

use crate::{
    accept::protection::MAX_LOOKUPS,
    count::{
        activity::{ReplicaLoad, Signals},
        counters::FunctionCounts,
    },
    headers::NODE,
    jobs::{JobCallers, JobLimit},
    route::arrival::LatestRevision,
    table::{Table, TableBuilder, Timeouts},
    timeline::OpenTraces,
    wake::backlog::Backlogs,
};

/// The gateway's configuration.
#[derive(Clone, Debug)]
pub struct GatewayConfig {
    /// This node's id.
    pub node: NodeId,
    /// The node's initial name, for the `X-Bramble-Node` response header.
    pub name: String,
    /// The version of this program (`X-Served-By`).
    pub version: String,
    /// The default timeout between sending the last chunk of a request and the start of the response. The response body
    /// has no time limit.
    pub invoke_limit: Duration,
    /// The default time that a request waits for a replica to become ready, or to have spare capacity.
    pub wait_limit: Duration,
    /// The maximum number of active and waiting calls per function on this node. Each call uses about 30 kB and two
    /// connections, so the limit leaves resources for other functions and the portal.
    pub max_calls: u32,
}

impl Default for GatewayConfig {
    fn default() -> Self {
        Self {
            node: NodeId::default(),
            name: String::new(),
            version: String::new(),
            invoke_limit: Duration::from_secs(60),
            wait_limit: Duration::from_secs(60),
            max_calls: 1000,
        }
    }
}

/// Receives calls and forwards them to local or remote replicas. Clones are cheap and share their state.
#[derive(Clone, Debug)]
pub struct Gateway(pub(crate) Arc<Inner>);

#[derive(Debug)]
pub(crate) struct Inner {
    pub(crate) config: GatewayConfig,
    pub(crate) client: Client,
    pub(crate) table: ArcSwap<Table>,
    table_builder: Mutex<TableBuilder>,
    /// Signalled whenever a new route table is published.
    pub(crate) changed: watch::Sender<()>,
    pub(crate) latest_revision: LatestRevision,
    /// Notified when a call starts waiting for a replica.
    pub(crate) wake: Notify,
    /// How many times a call has woken a local replica.
    pub(crate) wakes: AtomicU64,
    pub(crate) signals: Arc<Signals>,
    /// The reason why each called local replica is not running yet.
    pub(crate) obstacles: Mutex<BTreeMap<ReplicaId, Obstacle>>,
    /// The slow step that each starting local replica is at, if any.
    pub(crate) progress: Mutex<BTreeMap<ReplicaId, Message>>,
    /// The functions whose calls wait for a first replica.
    pub(crate) starting: Backlogs,
    /// The functions whose calls wait for a sleeping replica of this node.
    pub(crate) waking: Backlogs,
    pub(crate) job_callers: JobCallers,
    pub(crate) job_limit: JobLimit,
    pub(crate) traces: OpenTraces,
    /// Limits the number of concurrent credential checks that are sent to controllers.
    pub(crate) lookups: Semaphore,
    pub(crate) started: Instant,
    pub(crate) node_name: ArcSwap<HeaderValue>,
    pub(crate) served_by: HeaderValue,
    pub(crate) user_agent: HeaderValue,
}

impl Gateway {
    /// Creates a gateway without routes. `client` connects to the other nodes.
    ///
    /// # Panics
    /// If the configured name or version is not a valid header value.
    pub fn new(config: GatewayConfig, client: Client) -> Self {
        let signals = Arc::<Signals>::default();
        let defaults = Timeouts {
            wait: config.wait_limit,
            invoke: config.invoke_limit,
        };
        let builder = TableBuilder::new(signals.clone(), defaults);
        let inner = Arc::new(Inner {
            node_name: ArcSwap::from_pointee(header(config.name.clone())),
            served_by: header(format!("bramble/{}", config.version)),
            user_agent: header(format!("bramble-gateway/{}", config.version)),
            config,
            client,
            table: ArcSwap::default(),
            table_builder: Mutex::new(builder),
            changed: watch::Sender::new(()),
            latest_revision: LatestRevision::default(),
            wake: Notify::new(),
            wakes: AtomicU64::new(0),
            signals,
            obstacles: Mutex::default(),
            progress: Mutex::default(),
            starting: Backlogs::default(),
            waking: Backlogs::default(),
            job_callers: JobCallers::default(),
            job_limit: JobLimit::default(),
            traces: OpenTraces::default(),
            lookups: Semaphore::new(MAX_LOOKUPS),
            started: Instant::now(),
        });
        _ = inner.signals.gateway.set(Arc::downgrade(&inner));
        Self(inner)
    }

    /// This node's name.
    pub fn name(&self) -> String {
        let name = self.0.node_name.load();
        String::from_utf8_lossy(name.as_bytes()).into_owned()
    }

    /// Sets the node name for the `X-Bramble-Node` response header.
    ///
    /// # Panics
    /// If the name is not a valid header value.
    pub fn rename(&self, name: &str) {
        self.0.node_name.store(Arc::new(header(name.to_owned())));
    }

    /// Stores the leader's routes, unless they are older than the current routes.
    pub fn set_routes(&self, routes: Routes) {
        self.change(|builder| {
            let revision = routes.revision;
            if !builder.set_routes(routes) {
                warn!(%revision, "ignored routes that are older than the current ones");
            }
        });
    }

    /// Applies `changes` to the routes. Does nothing and returns `false` if `changes` are not based on the current
    /// revision.
    pub fn change_routes(&self, changes: RouteChanges) -> bool {
        self.change(|builder| builder.change_routes(changes))
    }

    /// Sets the HTTP addresses of local replicas. A stopped replica has `None`, and calls to it wait for an address.
    ///
    /// Once this returns, no call gets a connection to a replica's old address, but calls that are already connected
    /// continue. Before giving the address to another function, either use [`Self::hold`] to ensure that there are no
    /// such calls, or close their connections.
    pub fn set_local(&self, addresses: &BTreeMap<ReplicaId, Option<SocketAddr>>) {
        self.change(|builder| builder.set_local(addresses));
    }

    fn change<T>(&self, change: impl FnOnce(&mut TableBuilder) -> T) -> T {
        let mut builder = self.table_builder();
        let result = change(&mut builder);
        self.0.table.store(builder.table(self.0.config.node));
        builder.table_published();
        drop(builder);
        self.0.changed.send_replace(());
        result
    }

    pub(crate) fn table_builder(&self) -> MutexGuard<'_, TableBuilder> {
        self.0.table_builder.lock()
    }

    /// Returns the current routes.
    pub fn routes(&self) -> Arc<Routes> {
        self.0.table.load().routes.clone()
    }

    /// Returns a receiver that is notified whenever the routes change.
    pub fn changes(&self) -> watch::Receiver<()> {
        self.0.changed.subscribe()
    }

    /// Returns the counts since this gateway started, for every existing function that was called here. An invocation
    /// is counted by the gateway that the client called, with `started = finished + in_flight + waiting`. If the client
    /// disconnects before the response, the status is 499.
    pub fn counters(&self) -> Vec<FunctionCounters> {
        self.filtered_counters(|_| true)
    }

    /// Like [`Self::counters`], but returns only the functions with waiting calls, plus up to [`BRIEF_COUNTERS`] other
    /// functions with calls in flight.
    pub fn busy_counters(&self) -> Vec<FunctionCounters> {
        let mut slots = 0..BRIEF_COUNTERS;
        self.filtered_counters(|counts| counts.is_demanded() || counts.is_busy() && slots.next().is_some())
    }

    fn filtered_counters(&self, mut predicate: impl FnMut(&FunctionCounts) -> bool) -> Vec<FunctionCounters> {
        let table = self.0.table.load_full();
        let builder = self.table_builder();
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

    /// Returns the number of calls in flight on the local `replica`, from all gateways. A draining replica can stop
    /// when this is zero.
    pub fn local_in_flight(&self, replica: ReplicaId) -> u32 {
        self.local_load(replica).map_or(0, |load| load.local_in_flight())
    }

    pub(crate) fn local_load(&self, replica: ReplicaId) -> Option<Arc<ReplicaLoad>> {
        let builder = self.table_builder();
        builder.load(replica).cloned()
    }

    /// Waits until a call needs a replica, so that the agent can request one from the leader. Returns immediately if
    /// that has happened since this method last returned.
    pub async fn woken(&self) {
        self.0.wake.notified().await;
    }
}

fn header(text: String) -> HeaderValue {
    HeaderValue::try_from(text).expect("names and versions are printable")
}

impl Inner {
    /// Adds this node's name to the headers of a response.
    pub(crate) fn add_node_header(&self, headers: &mut Headers) {
        headers.insert(NODE, self.node_name.load().as_bytes());
    }

    /// Returns the milliseconds since the gateway started.
    pub(crate) fn now_ms(&self) -> u64 {
        u64::try_from(self.started.elapsed().as_millis()).unwrap_or(u64::MAX)
    }
}
