//! The channels that connect the sync loop with the rest of the agent.
//!
//! The loop reads [`Inputs`] to build its requests, and publishes the leader's responses to [`Outputs`]. Each input
//! has one writer elsewhere, and the loop is the only writer of the outputs.

use std::collections::BTreeMap;

use api::{
    FunctionName, Message, NodeVitals, ReplicaId,
    leader::sync::ReplicaUsage,
    names::NameReport,
    nodes::{join::BrambleId, power::PowerAction, sensors::Warning},
    updates::{SystemFacts, UpdateId, UpdateOrder, UpdateReport},
};
use tokio::{sync::watch, time::Instant};

use crate::{
    images::HoldersByDigest,
    machine::{light::NodeLight, screen_message::ScreenMessage},
    replicas::handles::{OrderSink, Report},
};

/// The state that this node reports to the leader.
#[derive(Debug)]
pub(crate) struct Inputs {
    /// The version of each function's source code that this agent has written.
    pub(crate) sources: watch::Receiver<BTreeMap<FunctionName, u64>>,
    /// Written by the reconciler. A change triggers a new request.
    pub(crate) report: watch::Receiver<Report>,
    /// Written by the usage meter.
    pub(crate) usage: watch::Receiver<BTreeMap<ReplicaId, ReplicaUsage>>,
    /// The reason why a function's latest code is waiting for its packages. Written by the task that fetches it.
    pub(crate) delayed: watch::Receiver<BTreeMap<FunctionName, Message>>,
    /// Written by the health monitor.
    pub(crate) vitals: watch::Receiver<NodeVitals>,
    /// Written by the supervisor of this node's controller.
    pub(crate) controller_warning: watch::Receiver<Option<Warning>>,
    /// Written by the task that publishes the bramble's name.
    pub(crate) name: watch::Receiver<NameStatus>,
    /// The errors in this node's settings.
    pub(crate) settings_problems: Vec<String>,
    /// Written by the update task.
    pub(crate) update: watch::Receiver<UpdateStatus>,
    /// The newest update on this node's USB sticks. Written by the task that watches them.
    pub(crate) update_on_stick: watch::Receiver<Vec<UpdateId>>,
    /// Changes whenever a [`SyncTrigger`] fires.
    pub(crate) triggered: watch::Receiver<()>,
}

/// The destinations of the leader's orders.
#[derive(Debug)]
pub(crate) struct Outputs {
    pub(crate) orders: OrderSink,
    pub(crate) notice: watch::Sender<LeaderNotice>,
    /// The nodes that hold the images that this node needs.
    pub(crate) holders: watch::Sender<HoldersByDigest>,
    /// The current order to update, if any. Receivers are notified only when its number changes.
    pub(crate) update_order: watch::Sender<Option<UpdateOrder>>,
    pub(crate) light: NodeLight,
    pub(crate) screen_message: ScreenMessage,
}

impl Outputs {
    /// Creates outputs that are not connected to a status light or a screen yet.
    pub(crate) fn new(orders: OrderSink) -> Self {
        Self {
            orders,
            notice: watch::Sender::new(LeaderNotice {
                last_contact: Instant::now(),
                modified_by_user: false,
                dissolved: None,
                removed: false,
                power: None,
                name: None,
            }),
            holders: watch::Sender::default(),
            update_order: watch::Sender::default(),
            light: NodeLight::default(),
            screen_message: ScreenMessage::default(),
        }
    }
}

/// Makes the sync loop send a new request without waiting for the leader's response.
#[derive(Clone, Debug, Default)]
pub(crate) struct SyncTrigger(watch::Sender<()>);

impl SyncTrigger {
    pub(crate) fn fire(&self) {
        self.0.send_replace(());
    }

    pub(crate) fn subscribe(&self) -> watch::Receiver<()> {
        self.0.subscribe()
    }
}

/// The state of the bramble's name on this node's networks.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NameStatus {
    /// The facts from which the leader decides whether to choose another name.
    pub report: Option<NameReport>,
    /// The warnings for users.
    pub warnings: Vec<Warning>,
}

/// This node's progress with an update.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct UpdateStatus {
    /// The previous version, which the node keeps reporting while a new one is on trial.
    pub(crate) previous_version: Option<String>,
    /// The default system, if the card supports system updates.
    pub(crate) system: Option<SystemFacts>,
    /// The outcome of the last update.
    pub(crate) report: Option<UpdateReport>,
}

/// The leader's latest information about the bramble and this node's place in it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LeaderNotice {
    /// The time of the last orders, or of the agent's start if none have arrived yet.
    pub last_contact: Instant,
    /// Whether the leader has reported that a user changed anything in the bramble.
    pub modified_by_user: bool,
    /// The bramble that this one has merged into. No further orders follow.
    pub dissolved: Option<BrambleId>,
    /// Whether this node was removed from the bramble. No further orders follow.
    pub removed: bool,
    /// The order to shut down or reboot this machine. No further orders follow.
    pub power: Option<PowerAction>,
    /// This node's name in the bramble, once the leader has reported it.
    pub name: Option<String>,
}
