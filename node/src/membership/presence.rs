//! Maintains a member's presence on the network: announces this node, tracks other nodes and changes to the bramble's
//! name, and detects when the bramble is dissolved.

use std::{sync::Arc, time::Duration};

use agent::{LeaderNotice, LeaveHandle, Members, discovery::Event};
use api::{
    NodeId,
    nodes::join::{Announcement, BrambleId, KeyTag, Role, Standing},
};
use cluster::nodes::bootstrap::{BootstrapTimings, SeenBramble, search_interval};
use futures_util::future::BoxFuture;
use gateway::Gateway;
use tokio::{
    sync::watch,
    time::{Instant, MissedTickBehavior, interval, sleep, timeout},
};
use tokio_util::sync::CancellationToken;
use tracing::{info, warn};
use transport::{Client, NodeKey};

use crate::{
    card::home::NodeDirectory,
    control::supervisor::LocalController,
    membership::{
        discovery::{DiscoveryConfig, MEMBER_POLL_INTERVAL, NodeDiscovery},
        meetings::{self, Meetings},
    },
    names::{Names, OwnAnnouncement},
};

/// The interval between checks for changes to this node's announcement.
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// Time between checks of other brambles.
const MEETING_INTERVAL: Duration = Duration::from_secs(5);

/// The minimum time between checks of other brambles when their announcements change.
const MIN_MEETING_INTERVAL: Duration = Duration::from_secs(1);

/// How long a departing leader keeps running to notify the other nodes. The other controllers also keep running for a
/// while, because the leader needs them to stay in charge.
const LEADER_LINGER: Duration = Duration::from_secs(5);
const CONTROLLER_LINGER: Duration = Duration::from_secs(3);

/// The time limit for stopping the remaining replicas when the node leaves.
const REPLICA_STOP_TIMEOUT: Duration = Duration::from_secs(30);

/// Returns how long this node keeps running when several nodes leave together.
pub(crate) fn linger_time(local_controller: &LocalController) -> Duration {
    match local_controller.controller() {
        Some(controller) if controller.leadership().borrow().is_me => LEADER_LINGER,
        Some(_) => CONTROLLER_LINGER,
        None => Duration::ZERO,
    }
}

/// Announces this node on the network, and tracks the other nodes.
pub(crate) struct Presence {
    pub(crate) key: Arc<NodeKey>,
    pub(crate) discovery_config: DiscoveryConfig,
    pub(crate) bramble: BrambleId,
    pub(crate) key_tag: Option<KeyTag>,
    pub(crate) names: Names,
    pub(crate) announced: OwnAnnouncement,
    pub(crate) local_controller: LocalController,
    pub(crate) gateway: Gateway,
    pub(crate) members: Members,
    /// Clients that are given the addresses of discovered nodes.
    pub(crate) clients: Vec<Client>,
    /// The leader's reports about the bramble.
    pub(crate) notice: watch::Receiver<LeaderNotice>,
    /// Stops all local replicas if this node leaves the bramble without the other members.
    pub(crate) leave: LeaveHandle,
    /// Completes when no local replicas are left.
    pub(crate) empty: BoxFuture<'static, ()>,
    pub(crate) meetings: Meetings,
    pub(crate) home: NodeDirectory,
    /// Whether the SD card already records that a user has modified the bramble.
    pub(crate) modification_saved: bool,
    /// Whether this node has just founded or joined the bramble, as opposed to restarting as a member.
    pub(crate) is_new: bool,
    pub(crate) timings: BootstrapTimings,
}

impl Presence {
    /// Returns this node's current membership status and role, for its network announcement.
    fn standing(&self, before: Standing, uptime: Duration) -> Standing {
        let controller = self.local_controller.controller();
        let leadership = controller
            .as_ref()
            .map(|controller| *controller.leadership().borrow());
        let role = match leadership {
            Some(leadership) if leadership.is_me => Role::Leader(leadership.term),
            Some(_) => Role::Controller,
            None => Role::Node,
        };
        let was_modified = matches!(
            before,
            Standing::Member {
                modified_by_user: true,
                ..
            }
        );
        let is_modified_by_user = controller.is_some_and(|controller| controller.is_modified_by_user());
        Standing::Member {
            bramble: self.bramble,
            key: self.key_tag,
            role,
            modified_by_user: was_modified || is_modified_by_user || self.notice.borrow().modified_by_user,
            young: Some(self.is_new && uptime < self.timings.youth),
        }
    }

    /// Runs until `stop` is cancelled, or until this node must leave its bramble.
    pub(crate) async fn run(mut self, stop: CancellationToken) {
        let ended = stop.run_until_cancelled(self.watch_membership()).await;
        self.names.withdraw().await;
        let Some(alone) = ended else { return };
        if alone {
            // Nothing else stops the replicas when the node leaves on its own.
            self.leave.leave();
            return self.wait_for_replicas().await;
        }
        if self.notice.borrow().removed {
            // Record the removal before the certificate is deleted. If the node is interrupted here, it can still
            // connect and be told of its removal again.
            if let Err(error) = self.home.mark_removed(&self.names.current()) {
                warn!(%error, "failed to record that this node was removed");
            }
            return self.wait_for_replicas().await;
        }
        info!("the bramble was dissolved to join another one");
        self.stop_claiming_leadership();
        let controller = self.local_controller.controller();
        if controller.is_some_and(|controller| controller.state().nodes().len() > 1) {
            sleep(linger_time(&self.local_controller)).await;
        }
        self.wait_for_replicas().await;
    }

    /// Stops announcing this node as a leader, so that other brambles do not merge into a bramble that has been
    /// dissolved.
    fn stop_claiming_leadership(&self) {
        let mut announced = self.announced.write();
        if let Standing::Member { role, .. } = &mut announced.standing {
            *role = Role::Node;
        }
    }

    /// Waits until all local replicas have stopped, or until `REPLICA_STOP_TIMEOUT` has passed.
    async fn wait_for_replicas(self) {
        if timeout(REPLICA_STOP_TIMEOUT, self.empty).await.is_err() {
            warn!("some replicas did not stop");
        }
    }

    /// Returns the current state of this node's bramble.
    fn own_bramble(&self, standing: Standing) -> Option<meetings::OwnBramble> {
        let controller = self.local_controller.controller();
        Some(meetings::OwnBramble {
            bramble: SeenBramble::of(&standing)?,
            silence: self.notice.borrow().last_contact.elapsed(),
            runs_controller: controller.is_some() || self.home.has_controller(),
            leader: controller.filter(|controller| controller.leadership().borrow().is_me),
            timings: self.timings,
        })
    }

    fn update_clients(&self, node: NodeId) {
        let addresses = self.members.discovered_addresses(node);
        self.clients
            .iter()
            .for_each(|client| client.set_discovered_addresses(node, &addresses));
    }

    /// Records a discovery event. Returns whether it concerns a node of another bramble.
    fn observe(&mut self, event: &Event) -> bool {
        self.names.observe(event, self.bramble);
        match event {
            Event::Sighted(sighting) => {
                self.members.add_sighting(sighting, self.bramble);
                self.update_clients(sighting.announcement.node);
                self.meetings.add_sighting(sighting, self.bramble)
            }
            Event::Lost(node) => {
                self.members.remove_sighting(*node);
                self.update_clients(*node);
                self.meetings.remove_sighting(*node);
                false
            }
        }
    }

    /// Runs until the bramble is dissolved or this node is removed. Returns `true` if the node leaves on its own.
    async fn watch_membership(&mut self) -> bool {
        let started = Instant::now();
        let mut discovery = NodeDiscovery::start(&self.discovery_config, &self.key, MEMBER_POLL_INTERVAL);
        discovery.announce(&self.announcement());
        let mut poll = tick::every(POLL_INTERVAL);
        let mut meet = interval(MEETING_INTERVAL);
        meet.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut meeting = meetings::MeetingChecks::new();
        let (mut last_meeting, mut last_search) = (started, started);
        loop {
            tokio::select! {
                event = discovery.next() => if self.observe(&event) {
                    meet.reset_at(last_meeting + MIN_MEETING_INTERVAL);
                },
                Some(should_switch) = meeting.join_next() => if should_switch.unwrap_or(false) {
                    return true;
                },
                _ = meet.tick(), if meeting.is_empty() => {
                    last_meeting = Instant::now();
                    if let Some(own) = self.own_bramble(self.announcement().standing) {
                        meeting = self.meetings.start_checks(own);
                    }
                }
                _ = poll.tick() => {}
            }
            let notice = self.notice.borrow().clone();
            if notice.dissolved.is_some() || notice.removed {
                return false;
            }
            if let Some(name) = notice.name.filter(|name| *name != self.discovery_config.name) {
                info!(name, "this node was renamed");
                let save = {
                    let name = name.clone();
                    move |home: &NodeDirectory| home.save_name(&name)
                };
                if let Err(error) = self.home.run_blocking(save).await {
                    warn!(%error, "failed to save this node's name");
                }
                discovery.rename(&name);
                self.gateway.rename(&name);
                self.discovery_config.name = name;
            }
            let before = self.announcement();
            let standing = self.standing(before.standing, started.elapsed());
            if matches!(
                standing,
                Standing::Member {
                    modified_by_user: true,
                    ..
                }
            ) && !std::mem::replace(&mut self.modification_saved, true)
                && let Err(error) = self.home.run_blocking(NodeDirectory::mark_modified).await
            {
                warn!(%error, "failed to record that this bramble is in use");
            }
            if standing != before.standing {
                let now = Announcement { standing, ..before };
                *self.announced.write() = now.clone();
                discovery.announce(&now);
                meet.reset_at(last_meeting + MIN_MEETING_INTERVAL);
            }
            if let Standing::Member {
                role: Role::Leader(_),
                ..
            } = standing
                && let Some(ours) = SeenBramble::of(&standing)
                && search_interval(ours, started.elapsed(), &self.timings)
                    .is_some_and(|pause| last_search.elapsed() >= pause)
            {
                last_search = Instant::now();
                discovery.refresh();
            }
            self.names.update().await;
        }
    }

    fn announcement(&self) -> Announcement {
        self.announced.read().clone()
    }
}
