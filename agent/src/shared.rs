//! The state that reconciler and sync share: the replicas, and the engine's facts.

use std::{
    collections::BTreeMap,
    net::IpAddr,
    sync::{Arc, Mutex, MutexGuard},
};

use api::{
    Generation, Memory, NodeVitals, ReplicaId,
    images::HeldImage,
    join::BrambleId,
    power::PowerAction,
    sensors::Warning,
    sync::{DesiredReplica, ReplicaReport, ReplicaUsage},
    updates::UpdateOrder,
};
use sha2::{Digest, Sha256};
use tokio::{
    sync::{Notify, oneshot, watch},
    time::Instant,
};

use crate::{
    engine::EngineFacts,
    files::{
        Needed,
        secrets::{self, SecretFiles},
        sources::{self, SourceFiles},
    },
    images::sources::HoldersByDigest,
    replicas::{OlderGeneration, Replicas, plan::Now},
    updates::UpdateNews,
};

/// The state that reconciler and sync share. Locks are held for a few lines and never over an await.
#[derive(Debug)]
pub(crate) struct Shared {
    began: Instant,
    replicas: Mutex<Replicas>,
    /// New orders came, a replica fell asleep or woke up, or somebody asks for the images.
    pub(crate) ordered: Notify,
    /// The report on this node's replicas; sync sends it to the leader as soon as it changes.
    pub(crate) report: watch::Sender<Report>,
    /// Those who wait for a list of the images that is made after they asked.
    pub(crate) image_askers: Mutex<Vec<oneshot::Sender<Arc<Images>>>>,
    /// The bridge's address for functions that call the gateway.
    pub(crate) bridge: watch::Sender<Option<IpAddr>>,
    /// The nodes that hold the images that this node needs, as the leader last reported.
    pub(crate) holders: watch::Sender<HoldersByDigest>,
    /// This node's health, as it was last measured.
    pub(crate) vitals: watch::Sender<NodeVitals>,
    /// What the replicas use, as it was last measured. Not in `report`: it is no news.
    pub(crate) usage: watch::Sender<BTreeMap<ReplicaId, ReplicaUsage>>,
    /// A problem of this node that concerns neither its machine nor its engine.
    pub(crate) trouble: watch::Sender<Option<Warning>>,
    /// The leader's last report about the bramble.
    pub(crate) leader_notice: watch::Sender<LeaderNotice>,
    /// The secrets that desired replicas name; `None` until the first orders.
    pub(crate) secrets: watch::Sender<Option<Needed<SecretFiles>>>,
    /// The source code that desired replicas run; `None` until the first orders.
    pub(crate) source_code: watch::Sender<Option<Needed<SourceFiles>>>,
    /// The leader's order to run another version, while there is one; notifies of another update only.
    pub(crate) update_order: watch::Sender<Option<UpdateOrder>>,
    /// What to report about this node's version.
    pub(crate) update: watch::Sender<UpdateNews>,
}

/// The leader's last report about the bramble as a whole.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LeaderNotice {
    /// When the leader last gave orders; before the first ones, when the agent started.
    pub heard: Instant,
    /// Whether a person has ever changed anything in the bramble, as far as reported.
    pub work: bool,
    /// The bramble that this one has dissolved into. No further orders come then.
    pub dissolved: Option<BrambleId>,
    /// Whether this node was removed from the bramble. No further orders come then.
    pub removed: bool,
    /// What this node's machine has to do now. No further orders come then.
    pub power: Option<PowerAction>,
    /// This node's name in the bramble, once it was reported.
    pub name: Option<String>,
}

impl LeaderNotice {
    fn nothing() -> Self {
        Self {
            heard: Instant::now(),
            work: false,
            dissolved: None,
            removed: false,
            power: None,
            name: None,
        }
    }
}

/// The report about the engine and its replicas.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Report {
    pub(crate) replicas: Option<BTreeMap<ReplicaId, ReplicaReport>>,
    /// `None` before the first listing.
    pub(crate) images: Option<Arc<Images>>,
    pub(crate) engine_facts: EngineFacts,
}

/// The images that the engine holds, with a number that differs for others.
#[derive(Debug, PartialEq)]
pub(crate) struct Images {
    pub(crate) version: u64,
    pub(crate) held: Vec<HeldImage>,
}

impl Images {
    pub(crate) fn new(held: Vec<HeldImage>) -> Self {
        // The same number for the same images, also after a restart: they need not be sent again.
        let digest = Sha256::digest(serde_json::to_vec(&held).expect("plain texts and numbers"));
        let version = u64::from_be_bytes(*digest.first_chunk().expect("32 bytes are more than 8"));
        Self { version, held }
    }
}

impl Shared {
    /// For a node with so much `memory`.
    pub(crate) fn new(memory: Memory) -> Self {
        Self {
            began: Instant::now(),
            replicas: Mutex::new(Replicas::new(memory)),
            ordered: Notify::new(),
            report: watch::Sender::default(),
            image_askers: Mutex::default(),
            bridge: watch::Sender::new(None),
            holders: watch::Sender::default(),
            vitals: watch::Sender::default(),
            usage: watch::Sender::default(),
            trouble: watch::Sender::default(),
            leader_notice: watch::Sender::new(LeaderNotice::nothing()),
            secrets: watch::Sender::default(),
            source_code: watch::Sender::default(),
            update_order: watch::Sender::default(),
            update: watch::Sender::default(),
        }
    }

    /// Time since this agent began.
    pub(crate) fn now(&self) -> Now {
        self.began.elapsed()
    }

    pub(crate) fn replicas(&self) -> MutexGuard<'_, Replicas> {
        self.replicas.lock().expect("no panic while held")
    }

    /// The images that the engine holds now; `None` where it does not answer. The next report has them, too.
    pub(crate) async fn list_images(&self) -> Option<Arc<Images>> {
        let (give, take) = oneshot::channel();
        self.image_askers.lock().expect("no panic while held").push(give);
        self.ordered.notify_one();
        take.await.ok()
    }

    /// Takes in that this node was removed from the bramble: nothing of it is to run here any more.
    pub(crate) fn leave(&self) {
        self.stop_all();
        self.leader_notice.send_modify(|told| told.removed = true);
    }

    /// Stops all replicas, whatever may be ordered from now on.
    pub(crate) fn stop_all(&self) {
        let last = Generation {
            epoch: u64::MAX,
            number: u64::MAX,
        };
        self.order(last, BTreeMap::new()).expect("newer than any other");
    }

    /// Takes over new orders and wakes the reconciler.
    pub(crate) fn order(
        &self,
        generation: Generation,
        desired: BTreeMap<ReplicaId, DesiredReplica>,
    ) -> Result<(), OlderGeneration> {
        let secrets = secrets::wanted(desired.values());
        let source_code = sources::wanted(desired.values());
        self.replicas().order(generation, desired, self.now())?;
        update(&self.secrets, secrets);
        update(&self.source_code, source_code);
        self.ordered.notify_one();
        Ok(())
    }
}

fn update<T: PartialEq>(wanted: &watch::Sender<Option<T>>, now: T) {
    wanted.send_if_modified(|wanted| {
        let now = Some(now);
        let changed = *wanted != now;
        *wanted = now;
        changed
    });
}
