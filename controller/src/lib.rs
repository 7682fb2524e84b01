//! The controller: replicated state, planning, and the management API. Does the I/O for the decisions in `cluster`.
//!
//! ```text
//! HTTP (http, auth) ────┐                   ┌─► watch ─► sync_server ─► agents' sync answers
//! agents (sync_server) ─┼─► propose ─► raft ┤
//! reconciler ───────────┘                  └─► watch ─► reconciler: plan, propose
//! ```
//!
//! - [`raft`]: the log, the state machine, the network between members, the handle with `propose` and `watch`
//! - `sync_server`: holds agents' sync requests, and the leader's memory
//! - `reconciler`: the leader's loop
//! - [`auth`], `http`: authentication, and the management API; `change`: what users change
//! - `live`: live data for open pages; `show`: the projector
//! - `waiting_nodes`: admission of nodes; `members`: choice of controllers; `founding`: setup of a new bramble; `card_password`:
//!   a forgotten admin password
//! - `standstill`: what is so while nobody can lead
//! - `secrets`, `vault`: sealed storage of secrets, and their delivery to the nodes that need them
//! - `source`: delivery of functions' source code to the nodes that run them
//! - `images`, `registry`, `builds`: resolving image names, and images that users push or have built
//! - `queue`: calls that run later, and functions that run by a schedule or for messages
//! - `kv`: what functions keep
//! - `backup`: backups, and what becomes of them in another bramble
//! - `recovery`: going on from one controller's copy, and controllers that return late
//! - `lessons`: what teachers and pupils do
//! - `settings`, `https`: the portal's name and the time zone; certificates for browsers
//! - `updates`: new versions of this program for all nodes
//! - `connection`, `outbound`: connections and requests to hosts elsewhere
//!
//! Not here: decisions (`cluster`), invocations (`gateway`), the portal's pages (`web`).
//!
//! What other crates await is boxed, so that it is compiled once, here, and not into each program that contains a controller.

pub mod access;
mod backup;
mod functions;
#[doc(hidden)]
pub mod fuzz;
mod http;
mod kv;
mod leader;
mod lessons;
mod nodes;
mod outbound;
mod placement;
mod queue;
mod settings;
mod updates;
mod views;

use std::{net::SocketAddr, path::PathBuf, sync::Arc};

use ::http::{Request, StatusCode};
use api::{
    Generation, NodeId,
    backup::BACKUP_PATH,
    https::CERTIFICATES_PATH,
    secrets::{KEY_PATH, SECRETS_PATH},
    source::SOURCE_PATH,
    store::Catalogue,
    sync::{LatestRoutes, MAX_REQUEST_BYTES, PROBLEM_PREFIX, ROUTES_PATH, SYNC_PATH, SyncRequest},
    versioned::{decode, encode},
};
use axum::{
    Router,
    body::{Body, Bytes, to_bytes},
    response::{IntoResponse, Response},
};
use cluster::{Action, Command, Recovery, State};
use futures_util::FutureExt as _;
use gateway::Gateway;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use transport::Client;
use zeroize::Zeroizing;

pub use access::auth::{Auth, AuthError, SESSION_COOKIE, SessionToken, cookies, is_browser};
pub use leader::vault::VaultError;

pub use access::card_password::CARD_PASSWORD_PATH;
pub use access::code_rate_limiter::Visitor;
pub use kv::{KV_ANSWER, KV_PREFIX};
pub use nodes::founding::Founding;
pub use nodes::recovery::RECOVER_PATH;
pub use queue::{CALLER, UNKNOWN_CALLER};
pub use settings::https::HTTPS_PORT;
pub use views::metrics::PORT as METRICS_PORT;
pub use views::show::Plugs;

use access::code_rate_limiter::CodeRateLimiter;
use functions::builds::{turns::BuildTurns, upload::UploadRoom};
use kv::KeyValueStore;
use leader::clock::Clock;
use leader::sync_server::SyncServer;
use leader::vault::Vault;
use lessons::Joins;
use nodes::meetings::Meetings;
use nodes::waiting_nodes::WaitingNodes;
use queue::CallQueue;
use raft::{
    BoxFuture, InitializeError, Leadership, OpenError, Peers, ProposeError, Raft, RaftConfig, Timings,
};
use views::live::Live;

/// Path prefix of calls between controllers on the node-to-node port; the name of the call follows.
pub const RAFT_PREFIX: &str = "/v1/raft/";

/// The configuration of a controller.
#[derive(Clone)]
pub struct ControllerConfig {
    /// The node that it runs on.
    pub id: NodeId,
    /// Directory of the log and its snapshots.
    pub dir: PathBuf,
    /// The settings for founding the bramble; `None` if another node founded it.
    pub founding: Option<Founding>,
    /// The admin's password: set whenever it is given and this controller leads.
    pub admin_password: Option<String>,
    /// Client for long transfers from other nodes: images and logs.
    pub bulk: Client,
    /// Directory of the queued calls' requests.
    pub queue_dir: PathBuf,
    /// This node's gateway, which makes queued calls.
    pub gateway: Gateway,
    /// A key that only this node can derive; it encrypts the key that secrets are sealed with.
    pub vault_key: Zeroizing<[u8; 32]>,
    /// The built-in functions offered in the store.
    pub catalogue: Catalogue,
}

/// Why a controller cannot start or run.
#[derive(Debug, thiserror::Error)]
pub enum ControllerError {
    /// The log or a snapshot cannot be opened.
    #[error("failed to open the stored state of the bramble")]
    Open(#[from] OpenError),
    /// It cannot initialise the log as the first member.
    #[error("failed to begin the bramble's log")]
    Initialize(#[from] InitializeError),
    /// The key for secrets cannot be created.
    #[error("failed to make the bramble's key")]
    Vault(#[from] VaultError),
    /// The first commands were not accepted.
    #[error("failed to found the bramble")]
    Found(#[from] ProposeError),
    /// The admin's password cannot be hashed.
    #[error("failed to set the admin's password")]
    Password(#[from] access::auth::PasswordError),
    /// The leader sent what only a newer version of this program understands.
    #[error("{0}")]
    Outdated(String),
    /// For instance, its disk failed. Opening it again finds what is really there.
    #[error("{0}")]
    Stopped(String),
}

impl ControllerError {
    /// Whether the disk has lost data that the controller had stored.
    pub fn is_damage(&self) -> bool {
        matches!(self, Self::Open(OpenError::Store { source, .. }) if source.is_damage())
    }

    /// Whether a newer version of this program would go on.
    pub fn is_outdated(&self) -> bool {
        match self {
            Self::Outdated(_) => true,
            Self::Open(OpenError::Store { source, .. }) => source.is_newer(),
            _ => false,
        }
    }
}

/// Runs a part that cannot fail and runs until it is stopped. On the heap: all parts together would fill a thread's stack.
fn always<'a>(part: impl Future<Output = ()> + Send + 'a) -> BoxFuture<'a, Result<(), ControllerError>> {
    Box::pin(part.map(Ok))
}

/// One controller. Clones share everything.
#[derive(Clone, Debug)]
pub struct Controller {
    pub(crate) id: NodeId,
    pub(crate) raft: Raft,
    pub(crate) sync_server: SyncServer,
    pub(crate) auth: Auth,
    pub(crate) clock: Clock,
    /// Client for long transfers from other nodes.
    pub(crate) bulk: Client,
    pub(crate) vault: Vault,
    pub(crate) live: Live,
    pub(crate) catalogue: Arc<Catalogue>,
    pub(crate) joining: WaitingNodes,
    pub(crate) meetings: Meetings,
    pub(crate) gateway: Gateway,
    pub(crate) queue: CallQueue,
    pub(crate) kv: KeyValueStore,
    pub(crate) claims: access::shares::PendingClaims,
    /// The log streams that users have open.
    pub(crate) log_streams: access::shares::Permits,
    pub(crate) build_turns: BuildTurns,
    /// Pupils who join at this moment.
    pub(crate) joins: Joins,
    pub(crate) upload_room: UploadRoom,
    /// Slows down guessing of the codes of the first visit and of lessons.
    pub(crate) code_rate_limiter: CodeRateLimiter,
    /// What a user asked for, after too many controllers were lost.
    pub(crate) recovery: Arc<watch::Sender<Option<Recovery>>>,
    config: Arc<ControllerConfig>,
}

impl std::fmt::Debug for ControllerConfig {
    /// Omits the password.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("ControllerConfig")
            .field("id", &self.id)
            .field("dir", &self.dir)
            .finish_non_exhaustive()
    }
}

impl Controller {
    /// Opens the controller's storage and joins Raft with its content. It does not stand for election before
    /// [`Controller::stand`].
    ///
    /// # Errors
    /// [`ControllerError`] if the storage cannot be opened.
    pub fn open(
        config: ControllerConfig,
        peers: Arc<dyn Peers>,
    ) -> BoxFuture<'static, Result<Self, ControllerError>> {
        Box::pin(Self::open_storage(config, peers))
    }

    async fn open_storage(config: ControllerConfig, peers: Arc<dyn Peers>) -> Result<Self, ControllerError> {
        let clock = Clock::new();
        let storage = RaftConfig {
            id: config.id,
            dir: config.dir.clone(),
            timings: Timings::default(),
        };
        let raft = Raft::open_waiting(storage, peers).await?;
        if config.founding.is_some() {
            raft.initialize([config.id]).await?;
        }
        let sync_server = SyncServer::new(raft.clone(), clock);
        let joining = WaitingNodes::default();
        let vault = Vault::new(config.id, &config.vault_key);
        Ok(Self {
            id: config.id,
            live: Live::new(sync_server.clone(), joining.clone()),
            catalogue: Arc::new(config.catalogue.clone()),
            auth: Auth::new(sync_server.clone(), raft.clone(), clock),
            sync_server,
            raft,
            clock,
            bulk: config.bulk.clone(),
            vault,
            joining,
            meetings: Meetings::default(),
            gateway: config.gateway.clone(),
            queue: CallQueue::new(config.queue_dir.clone()),
            kv: KeyValueStore::new(),
            claims: access::shares::PendingClaims::default(),
            log_streams: access::shares::Permits::new(http::MAX_LOG_STREAMS),
            build_turns: BuildTurns::default(),
            joins: Joins::default(),
            upload_room: UploadRoom::default(),
            code_rate_limiter: CodeRateLimiter::default(),
            recovery: Arc::default(),
            config: Arc::new(config),
        })
    }

    /// Runs until `stop`, and leads when elected; then checkpoints the last counts and closes the storage.
    ///
    /// # Errors
    /// [`ControllerError`] if the bramble cannot be founded, or the controller can no longer run.
    pub fn run(&self, stop: CancellationToken) -> BoxFuture<'_, Result<(), ControllerError>> {
        Box::pin(self.run_parts(stop))
    }

    async fn run_parts(&self, stop: CancellationToken) -> Result<(), ControllerError> {
        // Queued calls finish after `stop`, and may still write to the key-value store.
        let queue_ended = CancellationToken::new();
        let ended = tokio::select! {
            ended = async {
                tokio::try_join!(
                    Box::pin(nodes::founding::run(self, &self.config, &stop)),
                    always(leader::reconciler::run(&self.sync_server, &self.raft, self.clock, stop.clone())),
                    always(functions::images::resolver::run(self.clone(), stop.clone())),
                    always(functions::secrets::keep_key(self, &stop)),
                    always(nodes::members::run(self, &stop)),
                    always(nodes::standstill::run(self, &stop)),
                    always(nodes::standstill::ask_around(self, &stop)),
                    always(queue::run(self, &stop).map(|()| queue_ended.cancel())),
                    always(kv::run(self, &queue_ended)),
                    always(updates::run(self, &stop)),
                )
            } => ended.map(drop),
            reason = self.raft.outdated() => Err(ControllerError::Outdated(reason)),
            reason = self.raft.stopped() => Err(ControllerError::Stopped(reason)),
        };
        self.live.close();
        self.raft.shutdown().await;
        ended
    }

    pub(crate) fn command(&self, action: impl Into<Action>) -> Command {
        Command::by_bramble(self.clock.wall(), action)
    }

    /// The state as this controller has applied it.
    pub fn state(&self) -> Arc<State> {
        self.raft.watch().borrow().clone()
    }

    /// The same as people are to see it: while nobody can lead, nobody can mark silent nodes as down.
    pub(crate) fn seen_state(&self) -> Arc<State> {
        let state = self.state();
        match self.sync_server.standstill.is_on() {
            true => state.as_seen(&self.sync_server.silent(&state), false),
            false => state,
        }
    }

    /// The name that the portal shows.
    pub fn name(&self) -> String {
        self.state().shown_name().to_owned()
    }

    /// Authentication of users.
    pub fn auth(&self) -> &Auth {
        &self.auth
    }

    /// Whether `node` is part of the bramble, and the version of the routes that this is taken from; `None` while
    /// this controller does not know yet.
    pub fn admits(&self, node: NodeId) -> Option<(Generation, bool)> {
        let state = self.raft.watch();
        let state = state.borrow();
        // The founder is a member before the state says so.
        state.is_founded().then(|| {
            (
                state.routes_revision(),
                node == self.id || state.node(node).is_some(),
            )
        })
    }

    /// Whether `node` is a member of Raft, as far as this controller's log goes. The log counts even before it is
    /// applied: otherwise a controller that is behind would reject the members that send it the missing entries.
    pub fn is_member(&self, node: NodeId) -> bool {
        self.raft.members().has(&node)
    }

    /// Whether this controller is only a learner for now, because its earlier log was damaged or given up.
    pub fn is_behind(&self) -> bool {
        self.raft.is_behind()
    }

    /// Whether this Pi's card has not answered for some seconds.
    pub fn card_stalls(&self) -> bool {
        self.raft.card_stalls()
    }

    /// Whether `node` was removed from the bramble. Only a leader can tell: any other controller may have missed that
    /// it was admitted again.
    pub fn has_removed(&self, node: NodeId) -> bool {
        self.raft.leadership().borrow().is_me && self.state().is_removed(node)
    }

    /// The term since which this controller leads, if it does, now and after every change.
    pub fn leadership(&self) -> watch::Receiver<Leadership> {
        self.raft.leadership()
    }

    /// Whether this controller leads and is followed by a majority, as far as it can tell.
    pub fn is_followed(&self) -> bool {
        self.raft.leadership().borrow().is_me && self.raft.has_majority()
    }

    /// Whether a user has ever changed anything: an unmodified bramble can dissolve into another one without loss.
    pub fn is_modified_by_user(&self) -> bool {
        self.raft.watch().borrow().is_modified_by_user()
    }

    /// The addresses of all nodes, as this controller knows them.
    pub fn address(&self, node: NodeId) -> Option<SocketAddr> {
        self.state().node(node).map(|node| node.facts.address)
    }

    /// Waits until the authority is stored in the replicated state.
    pub async fn keeps_authority(&self) {
        let mut state = self.raft.watch();
        // Fails only when the controller ends.
        _ = state.wait_for(|state| state.authority().is_some()).await;
    }

    /// The management API, with `portal` below `/ui/`.
    pub fn router(&self, portal: Router) -> Router {
        http::router(self.clone(), portal)
    }

    /// Answers requests of the node `from` on the node-to-node port: [`SYNC_PATH`], [`ROUTES_PATH`], and paths that
    /// begin with [`RAFT_PREFIX`], among others.
    pub fn node_request(&self, from: NodeId, request: Request<Body>) -> BoxFuture<'_, Response> {
        Box::pin(self.answer_node(from, request))
    }

    async fn answer_node(&self, from: NodeId, request: Request<Body>) -> Response {
        let path = request.uri().path().to_owned();
        if path == SYNC_PATH {
            let Ok(body) = to_bytes(request.into_body(), MAX_REQUEST_BYTES).await else {
                return StatusCode::PAYLOAD_TOO_LARGE.into_response();
            };
            return match decode::<SyncRequest>(&body) {
                Ok(sync) => {
                    sync.rejected_peers
                        .iter()
                        .for_each(|rejected_peer| self.record_rejected_peer(rejected_peer));
                    encode(&self.sync_server.sync(from, sync).await).into_response()
                }
                Err(error) => (StatusCode::BAD_REQUEST, error.to_string()).into_response(),
            };
        }
        // A new leader may not have applied the last deployment yet.
        if path == ROUTES_PATH && self.is_followed() && self.raft.is_latest().await {
            let revision = self.raft.watch().borrow().routes_revision();
            return encode(&LatestRoutes { revision }).into_response();
        }
        if let Some(function) = path.strip_prefix(PROBLEM_PREFIX)
            && self.is_followed()
        {
            let (now, wall) = (self.clock.now(), self.clock.wall());
            let function = function.parse().ok();
            let (state, memory) = (self.state(), self.sync_server.memory());
            let problem =
                function.and_then(|name| cluster::views::problem(&state, &memory, &name, now, wall));
            return problem.map_or_else(
                || StatusCode::NO_CONTENT.into_response(),
                IntoResponse::into_response,
            );
        }
        if path == KEY_PATH {
            return functions::secrets::hand_over(self, from);
        }
        if path == SECRETS_PATH {
            return functions::secrets::answer(self, from, request.into_body()).await;
        }
        if path == CARD_PASSWORD_PATH {
            return access::card_password::answer(self, from, request.into_body()).await;
        }
        if path == CERTIFICATES_PATH {
            return settings::https::answer(self, request.into_body()).await;
        }
        if path == SOURCE_PATH {
            return functions::source::answer(self, from, request.into_body()).await;
        }
        if path == BACKUP_PATH {
            return backup::stick::answer(self, from, request).await;
        }
        if let Some(file) = path.strip_prefix(queue::FILES_PREFIX) {
            return queue::node_request(self, from, file, request).await;
        }
        if path.starts_with(KV_PREFIX) {
            return kv::http::answer(self, from, request).await;
        }
        let request = match functions::images::node::answer(self, from, request).await {
            Ok(answer) => return answer,
            Err(request) => request,
        };
        let Some(call) = path.strip_prefix(RAFT_PREFIX) else {
            return StatusCode::NOT_FOUND.into_response();
        };
        let Ok(body) = to_bytes(request.into_body(), raft::network::MAX_CALL_BYTES).await else {
            return StatusCode::PAYLOAD_TOO_LARGE.into_response();
        };
        match self.raft.handle(from, call, body).await {
            Ok(answer) => {
                if self.raft.leadership().borrow().leader == Some(from) {
                    self.sync_server.standstill.follows(from, self.clock.now());
                }
                Response::new(Body::from(answer))
            }
            Err(error) => (StatusCode::BAD_REQUEST, Bytes::from(error.to_string())).into_response(),
        }
    }
}
