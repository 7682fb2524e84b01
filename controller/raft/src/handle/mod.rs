//! The interface to the replicated state. [`RaftHandle::propose`] changes the state, and [`RaftHandle::watch`] reads
//! it.
//!
//! `propose` returns once *this* controller has applied the command. A follower forwards the command to the leader, and
//! then waits until the command has been applied locally. Clones refer to the same controller.

mod config;
mod eraser;
mod error;
mod leader_monitor;
mod members;
mod proposing;
mod receiving;
mod server;
mod state;
mod supervisor;
mod survey;

use std::{
    collections::BTreeMap,
    fmt,
    fs::File,
    io,
    path::Path,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use api::NodeId;
use openraft::{Raft, ReadPolicy, ServerState, async_runtime::WatchReceiver, error::RaftError};
use tokio::sync::{Mutex, mpsc, watch};

pub use config::{RaftConfig, Timings};
pub use error::{CallError, InitializeError, OpenError, ProposeError};
pub use members::MembersError;
pub use supervisor::Leadership;
pub use survey::Survey;

use super::{
    adapter::Network,
    election::{Elections, VotingLog},
    log::{Disk, LogEvent, LogStore, RealDisk, StoreError},
    machine::{MachineStore, Snapshots},
    network::{Peers, Transfers},
    types::{Machine, Member, Types},
};
use leader_monitor::LeaderMonitor;
use receiving::Incoming;
use supervisor::SupervisorStatus;

/// A write that takes this long counts as stalled. Even a healthy SD card can take nearly this long while it reclaims
/// space internally.
const STALL_THRESHOLD: Duration = Duration::from_secs(5);

/// A handle to this controller's Raft instance.
pub struct RaftHandle<M: Machine> {
    inner: Arc<Inner<M>>,
}

struct Inner<M: Machine> {
    id: NodeId,
    raft: Raft<Types<M>, MachineStore<M>>,
    log: LogStore<Types<M>>,
    snapshots: Arc<Snapshots<M>>,
    /// The chunked transfer that is arriving from the leader.
    incoming: Mutex<Option<Incoming<M>>>,
    /// The chunked transfers that this member is sending.
    transfers: Arc<Transfers>,
    state: watch::Receiver<Arc<M>>,
    status: SupervisorStatus,
    /// Set to a description of the problem when the leader sends a message that only a newer version can read.
    outdated: watch::Sender<Option<String>>,
    /// Whether an RPC has shown that the bramble was recovered without this controller (see `recovery`).
    left_behind: AtomicBool,
    peers: Arc<dyn Peers>,
    timings: Timings,
    elections: Arc<Elections<M>>,
    supervisor: tokio::task::JoinHandle<()>,
    leader_monitor: tokio::task::JoinHandle<()>,
    eraser: tokio::task::JoinHandle<()>,
    /// Locks the directory against other processes until shutdown.
    lock: Mutex<Option<File>>,
}

impl<M: Machine> Drop for Inner<M> {
    fn drop(&mut self) {
        self.supervisor.abort();
        self.leader_monitor.abort();
        self.eraser.abort();
    }
}

impl<M: Machine> Clone for RaftHandle<M> {
    fn clone(&self) -> Self {
        Self {
            inner: Arc::clone(&self.inner),
        }
    }
}

impl<M: Machine> fmt::Debug for RaftHandle<M> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("RaftHandle")
            .field("id", &self.inner.id)
            .finish_non_exhaustive()
    }
}

/// Sends events from the log's thread to the supervisor.
type LogEventSender = mpsc::UnboundedSender<LogEvent>;

/// The log and state machine of an open store.
type Store<M> = (LogStore<Types<M>>, MachineStore<M>);

fn open_store<M: Machine>(disk: Arc<dyn Disk>, sender: LogEventSender) -> Result<Store<M>, StoreError> {
    let (log, opened) = LogStore::open(Arc::clone(&disk), move |event| _ = sender.send(event))?;
    if let Some(torn_write) = &opened.torn_write {
        tracing::info!(
            file = torn_write.file,
            offset = torn_write.offset,
            "discarded an incomplete write from before the last shutdown"
        );
    }
    let machine = MachineStore::open(disk, &opened)?;
    Ok((log, machine))
}

/// Opens the store in `dir`, which no other process may have open.
fn open_directory<M: Machine>(dir: &Path, sender: LogEventSender) -> Result<(File, Store<M>), StoreError> {
    let name = dir.display().to_string();
    let disk = RealDisk::new(dir).map_err(StoreError::disk("create", &name))?;
    let lock = disk.lock().map_err(|source| match source.kind() {
        io::ErrorKind::WouldBlock => StoreError::InUse { dir: name },
        _ => StoreError::disk("lock", "lock")(source),
    })?;
    Ok((lock, open_store(Arc::new(disk), sender)?))
}

impl<M: Machine> RaftHandle<M> {
    /// Opens this controller's store and starts Raft from it.
    ///
    /// # Errors
    /// [`OpenError`] if the store cannot be opened, is damaged or is in use.
    ///
    /// # Panics
    /// If called outside a tokio runtime.
    pub async fn open(config: RaftConfig, peers: Arc<dyn Peers>) -> Result<Self, OpenError> {
        let raft = Self::open_passive(config, peers).await?;
        raft.enable_elections().await;
        Ok(raft)
    }

    /// Opens a member that votes for others, but does not stand for election until [`RaftHandle::enable_elections`] is
    /// called.
    ///
    /// # Errors
    /// See [`RaftHandle::open`].
    ///
    /// # Panics
    /// See [`RaftHandle::open`].
    pub async fn open_passive(config: RaftConfig, peers: Arc<dyn Peers>) -> Result<Self, OpenError> {
        let (sender, receiver) = mpsc::unbounded_channel();
        let dir = config.dir.display().to_string();
        let opening = tokio::task::spawn_blocking(move || open_directory(&config.dir, sender));
        let opened = opening.await.map_err(|error| OpenError::Start {
            reason: error.to_string(),
        })?;
        let (lock, store) = opened.map_err(|source| OpenError::Store { dir, source })?;
        Self::start(config.id, config.timings, store, Some(lock), receiver, peers).await
    }

    /// Like [`RaftHandle::open`], but accepts any disk, for use in simulations.
    ///
    /// # Errors
    /// See [`RaftHandle::open`].
    pub async fn open_on(
        disk: Arc<dyn Disk>,
        id: NodeId,
        timings: Timings,
        peers: Arc<dyn Peers>,
    ) -> Result<Self, OpenError> {
        let (sender, receiver) = mpsc::unbounded_channel();
        let store = open_store(disk, sender);
        let store = store.map_err(|source| OpenError::Store {
            dir: "a disk".to_owned(),
            source,
        })?;
        let raft = Self::start(id, timings, store, None, receiver, peers).await?;
        raft.enable_elections().await;
        Ok(raft)
    }

    async fn start(
        id: NodeId,
        timings: Timings,
        (log, machine): Store<M>,
        lock: Option<File>,
        log_events: mpsc::UnboundedReceiver<LogEvent>,
        peers: Arc<dyn Peers>,
    ) -> Result<Self, OpenError> {
        let config = timings.to_openraft().map_err(OpenError::Timings)?;
        let (state, snapshots) = (machine.watch(), machine.snapshots());
        let transfers = Arc::<Transfers>::default();
        let elections = Arc::new(Elections::new(id, Arc::clone(&peers), timings.heartbeat));
        let network = Network {
            transfers: Arc::clone(&transfers),
            peers: Arc::clone(&peers),
            elections: Arc::clone(&elections),
        };
        let voting = VotingLog {
            log: log.clone(),
            elections: Arc::clone(&elections),
        };
        let raft = Raft::new(id, config, network, voting, machine).await;
        let raft = raft.map_err(|fatal| OpenError::Start {
            reason: fatal.to_string(),
        })?;
        elections.attach(&raft);
        let (status, supervisor) =
            supervisor::start(raft.clone(), log.clone(), Arc::clone(&elections), log_events);
        let leader_monitor = LeaderMonitor {
            id,
            raft: raft.clone(),
            elections: Arc::clone(&elections),
            peers: Arc::clone(&peers),
            timings,
        };
        let eraser = tokio::spawn(eraser::run(raft.clone(), log.clone(), Arc::clone(&snapshots)));
        let lock = Mutex::new(lock);
        let inner = Inner {
            id,
            raft,
            log,
            snapshots,
            incoming: Mutex::new(None),
            transfers,
            state,
            status,
            outdated: watch::Sender::default(),
            left_behind: AtomicBool::new(false),
            peers,
            timings,
            elections,
            supervisor,
            leader_monitor: tokio::spawn(leader_monitor.run()),
            eraser,
            lock,
        };
        Ok(Self {
            inner: Arc::new(inner),
        })
    }

    /// Lets this member stand for election from now on. If its log was replaced, this takes effect only once it has
    /// caught up.
    pub async fn enable_elections(&self) {
        if self.is_behind() {
            return;
        }
        let raft = &self.inner.raft;
        self.inner.elections.enable(raft);
        let alone_and_idle = {
            let metrics = raft.metrics();
            let metrics = metrics.borrow_watched();
            metrics.membership_config.voter_ids().eq([self.inner.id])
                && metrics.state == ServerState::Follower
        };
        if alone_and_idle {
            // This is the only voter, so start an election without waiting for a timeout. An error means that Raft has
            // stopped, and `stopped` reports that.
            _ = raft.trigger().elect(false).await;
        }
    }

    /// Returns whether the bramble was recovered without this controller. If so, this controller's log is obsolete.
    pub fn is_left_behind(&self) -> bool {
        self.inner.left_behind.load(Ordering::Relaxed)
    }

    /// Sets the initial membership to `members`, which must include this controller. Does nothing if there are already
    /// members, so it can be called at every start.
    ///
    /// # Errors
    /// [`InitializeError`] if this controller is not in `members`, or has stopped.
    pub async fn initialize(&self, members: impl IntoIterator<Item = NodeId>) -> Result<(), InitializeError> {
        let raft = &self.inner.raft;
        let stopped = |reason: String| InitializeError::Fatal { reason };
        if raft
            .is_initialized()
            .await
            .map_err(|fatal| stopped(fatal.to_string()))?
        {
            return Ok(());
        }
        let members: BTreeMap<_, _> = members.into_iter().map(|id| (id, Member {})).collect();
        match raft.initialize(members).await {
            // `NotAllowed` means that another member initialised first and has already sent its log.
            Ok(()) | Err(RaftError::APIError(openraft::error::InitializeError::NotAllowed(_))) => Ok(()),
            // A list of voters is invalid only if it is empty.
            Err(RaftError::APIError(
                openraft::error::InitializeError::NotInMembers(_)
                | openraft::error::InitializeError::InvalidMembership(_),
            )) => Err(InitializeError::NotAMember),
            Err(RaftError::Fatal(fatal)) => Err(stopped(fatal.to_string())),
        }
    }

    /// Subscribes to the applied state, which is updated after every batch of commands.
    ///
    /// No commands can be applied while the receiver is borrowed, so clone the `Arc` (`borrow().clone()`) for anything
    /// but a brief read. If a command is applied while the `Arc` is held, the state is copied once.
    pub fn watch(&self) -> watch::Receiver<Arc<M>> {
        self.inner.state.clone()
    }

    /// Subscribes to leadership changes.
    pub fn leadership(&self) -> watch::Receiver<Leadership> {
        self.inner.status.leadership.clone()
    }

    /// Returns whether a majority confirms that this controller is still the leader. If so, its state includes every
    /// command that any controller has confirmed so far. The check takes one round of heartbeats.
    pub async fn is_latest(&self) -> bool {
        self.inner
            .raft
            .ensure_linearizable(ReadPolicy::ReadIndex)
            .await
            .is_ok()
    }

    /// Returns whether this controller's log was replaced and has not yet caught up with the old one. Until it has, the
    /// controller does not vote (see `succession`).
    pub fn is_behind(&self) -> bool {
        self.inner.log.is_behind()
    }

    /// Returns how far this member's log reaches.
    pub fn extent(&self) -> crate::log::LogExtent {
        self.inner.log.extent()
    }

    /// Returns whether a write has been running for so long that the SD card may be failing. The other controllers can
    /// still commit changes in the meantime.
    pub fn is_card_stalled(&self) -> bool {
        self.inner.log.busy_for() >= STALL_THRESHOLD
    }

    /// Returns the id of the node that this controller runs on.
    pub fn id(&self) -> NodeId {
        self.inner.id
    }

    /// Transfers leadership to another voter, which is quicker than letting the others notice this controller's
    /// absence. Returns when the transfer is requested; [`RaftHandle::leadership`] shows the result.
    ///
    /// # Errors
    /// [`ProposeError::Fatal`] if this controller has stopped.
    pub async fn transfer_leadership(&self, to: NodeId) -> Result<(), ProposeError> {
        let result = self.inner.raft.trigger().transfer_leader(to).await;
        result.map_err(|fatal| ProposeError::Fatal {
            reason: fatal.to_string(),
        })
    }

    /// Writes a snapshot now instead of after the usual number of commands.
    ///
    /// # Errors
    /// [`ProposeError::Fatal`] if this controller has stopped.
    pub async fn snapshot(&self) -> Result<(), ProposeError> {
        let result = self.inner.raft.trigger().snapshot().await;
        result.map_err(|fatal| ProposeError::Fatal {
            reason: fatal.to_string(),
        })
    }

    /// Waits until this controller stops, after a disk failure or a shutdown, and returns the reason. The process must
    /// then exit, so that the next start reloads the data that actually reached the disk.
    pub async fn stopped(&self) -> String {
        let mut stopped = self.inner.status.stopped.clone();
        match stopped.wait_for(Option::is_some).await {
            Ok(reason) => reason.clone().unwrap_or_default(),
            Err(_) => "it was shut down".to_owned(),
        }
    }

    /// Waits until the leader sends something that only a newer version understands, and returns the reason. This controller then
    /// accepts nothing more and must be shut down. After an update, it resumes where it stopped.
    pub async fn outdated(&self) -> String {
        let mut outdated = self.inner.outdated.subscribe();
        // The wait cannot fail, because the sender lives as long as `self`.
        let reason = outdated.wait_for(Option::is_some).await;
        reason.map_or_else(|_| String::new(), |reason| reason.clone().unwrap_or_default())
    }

    /// Stops this member, syncs what was written, and releases the store.
    pub async fn shutdown(&self) {
        // An error can be ignored, because it means that Raft's task has already stopped with a panic.
        _ = self.inner.raft.shutdown().await;
        self.inner.log.close().await;
        // Waits for any chunk that is being written.
        self.inner.incoming.lock().await.take();
        let lock = self.inner.lock.lock().await.take();
        // Unlock explicitly. Closing the file may not release the lock, because a newly forked child process shares the
        // descriptor until `exec`.
        _ = lock.map(|lock| lock.unlock());
    }
}
