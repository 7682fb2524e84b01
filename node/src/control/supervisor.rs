//! Starts and stops this node's controller as the bramble requires.

use std::{net::SocketAddr, sync::Arc, time::Duration};

use agent::{Members, OwnController, updates::Updates};
use anyhow::{Context, Result};
use api::{Generation, NodeId, nodes::sensors::Warning, settings::file::Settings};
use axum::{Extension, Router};
use cluster::Recovery;
use controller::{Controller, ControllerConfig, ControllerError, Founding, Plugs};
use tokio::{
    sync::watch,
    task::JoinHandle,
    time::{Instant, sleep},
};
use tokio_util::sync::CancellationToken;
use tracing::{info, warn};

use crate::{
    card::home::NodeDirectory,
    control::{raft_peers::RaftPeers, warnings},
};

/// The interval between checks of whether this node should run a controller.
const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// The delay before restarting a controller that failed.
const RESTART_DELAY: Duration = Duration::from_secs(10);

/// The delay before restarting a controller whose version is too old for the cluster's data. An update restarts the
/// whole process anyway, so this retry helps only if the other nodes are rolled back.
const OUTDATED_RESTART_DELAY: Duration = Duration::from_secs(600);

/// The time that a damaged controller waits for a leader before it reports a problem.
const NO_LEADER_TIMEOUT: Duration = Duration::from_secs(60);

/// A controller and its HTTP router.
#[derive(Clone, Debug)]
struct RunningController {
    controller: Controller,
    router: Router,
}

/// Provides access to this node's controller while one is running.
#[derive(Clone, Debug)]
pub(crate) struct LocalController(watch::Receiver<Option<RunningController>>);

impl LocalController {
    /// Returns the controller, if one is running.
    pub(crate) fn controller(&self) -> Option<Controller> {
        self.0.borrow().as_ref().map(|running| running.controller.clone())
    }

    /// Returns whether this node's controller believes that it is the leader.
    pub(crate) fn is_leader(&self) -> bool {
        self.controller()
            .is_some_and(|controller| controller.leadership().borrow().is_me)
    }

    /// Returns the router for the management API and the portal, and whether the controller is the leader. Returns
    /// `None` unless the controller has a complete copy of the state.
    pub(crate) fn router(&self) -> Option<(Router, bool)> {
        let running = self.0.borrow();
        let running = running
            .as_ref()
            .filter(|running| !running.controller.is_behind())?;
        let is_leader = running.controller.leadership().borrow().is_me;
        Some((running.router.clone(), is_leader))
    }
}

impl OwnController for LocalController {
    fn admits(&self, node: NodeId) -> Option<(Generation, bool)> {
        self.controller()?.admits(node)
    }

    fn address(&self, node: NodeId) -> Option<SocketAddr> {
        self.controller()?.address(node)
    }

    fn is_voter_or_learner(&self, node: NodeId) -> bool {
        self.controller()
            .is_some_and(|controller| controller.is_member(node))
    }

    fn has_removed(&self, node: NodeId) -> bool {
        self.controller()
            .is_some_and(|controller| controller.has_removed(node))
    }
}

/// Holds the running controller. The supervisor writes to it, and each [`LocalController`] reads from it.
#[derive(Debug, Default)]
pub(crate) struct ControllerSlot(watch::Sender<Option<RunningController>>);

impl ControllerSlot {
    pub(crate) fn subscribe(&self) -> LocalController {
        LocalController(self.0.subscribe())
    }
}

impl Drop for ControllerSlot {
    /// Drops the controller, to break the reference cycle between it and the `Members` list.
    fn drop(&mut self) {
        self.0.send_replace(None);
    }
}

/// The reason for stopping a working controller.
enum StopReason {
    /// This node should no longer run a controller, or its log is unusable.
    Unwanted,
    /// The controller still acts as the leader, although a recovery has since replaced it.
    StaleLeader,
    /// A user asked to recover the bramble from this controller's copy of the state.
    Recover(Recovery),
}

/// Starts and stops the controller.
pub(crate) struct ControllerSupervisor {
    home: NodeDirectory,
    config: ControllerConfig,
    peers: Arc<RaftPeers>,
    members: Members,
    /// The controller's current problem. The node keeps running without a controller.
    warning: watch::Sender<Option<Warning>>,
    /// The simulated power plugs of all virtual Pis. Set only in the demo.
    plugs: Option<Arc<dyn Plugs>>,
    slot: ControllerSlot,
}

impl ControllerSupervisor {
    pub(crate) fn new(
        home: NodeDirectory,
        config: ControllerConfig,
        peers: Arc<RaftPeers>,
        members: Members,
        plugs: Option<Arc<dyn Plugs>>,
        slot: ControllerSlot,
    ) -> Self {
        Self {
            home,
            config,
            peers,
            members,
            warning: watch::Sender::default(),
            plugs,
            slot,
        }
    }

    /// Subscribes to the controller's current problem, if it has one.
    pub(crate) fn warning(&self) -> watch::Receiver<Option<Warning>> {
        self.warning.subscribe()
    }

    /// Starts and stops the controller as required, until `stop` is cancelled. Its files stay untouched while an update
    /// [skips a release](Updates::skips_release).
    pub(crate) async fn run(mut self, updates: Updates, stop: CancellationToken) -> Result<()> {
        while !stop.is_cancelled() {
            let mut pause = POLL_INTERVAL;
            if self.is_wanted() && !updates.skips_release() {
                match self.run_controller(&stop).await {
                    Ok(()) => {
                        self.config.founding = None;
                        self.warning.send_replace(None);
                    }
                    Err(error) => pause = self.handle_failure(&error).await,
                }
            }
            tokio::select! {
                () = stop.cancelled() => {}
                () = sleep(pause) => {}
            }
        }
        Ok(())
    }

    /// Reports a controller failure, and replaces a damaged log if possible. Returns the delay before the controller is
    /// started again.
    async fn handle_failure(&self, error: &anyhow::Error) -> Duration {
        let reason = format!("{error:#}");
        let is = |kind: fn(&ControllerError) -> bool| error.downcast_ref().is_some_and(kind);
        let renewed = if is(ControllerError::is_damage) {
            Some(self.home.run_blocking(NodeDirectory::renew_controller).await)
        } else {
            None
        };
        let (warning, pause) = match renewed {
            Some(Ok(true)) => (warnings::fetching_copy(), Duration::ZERO),
            Some(Ok(false)) => {
                let damage = error.downcast_ref().map(ControllerError::reason);
                (
                    warnings::lost(&damage.unwrap_or_default(), &self.config.dir),
                    RESTART_DELAY,
                )
            }
            Some(Err(error)) => (warnings::stopped(&format!("{reason}; {error:#}")), RESTART_DELAY),
            None if is(ControllerError::is_outdated) => (warnings::outdated(), OUTDATED_RESTART_DELAY),
            None => (warnings::stopped(&reason), RESTART_DELAY),
        };
        // Log the warning only when it changes, to limit writes to the SD card.
        let changed = self
            .warning
            .send_if_modified(|last| last.replace(warning.clone()) != Some(warning.clone()));
        if changed {
            warn!(reason, "{warning}");
        }
        pause
    }

    /// Returns whether a controller should run here: this node is founding a bramble, already has a controller's files,
    /// or was chosen by the bramble.
    fn is_wanted(&self) -> bool {
        self.config.founding.is_some()
            || self.home.has_controller()
            || self.members.is_controller(self.config.id) == Some(true)
    }

    /// Runs a controller until `stop` is cancelled or the controller must restart. If this node should no longer be a
    /// controller, stops the controller and deletes its files.
    async fn run_controller(&self, stop: &CancellationToken) -> Result<()> {
        if self.members.is_controller(self.config.id) == Some(false) {
            // The other controllers replaced this controller while it was down, so delete its files.
            return self.home.run_blocking(NodeDirectory::forget_controller).await;
        }
        self.home.run_blocking(NodeDirectory::resume_controller).await?;
        let controller = Controller::open(self.config.clone(), self.peers.clone()).await?;
        info!("started the controller");
        let mut router = controller.router(web::router(controller.clone()));
        if let Some(plugs) = &self.plugs {
            router = router
                .layer(Extension(Arc::clone(plugs)))
                .layer(Extension(gateway::InDemo));
        }
        self.slot.0.send_replace(Some(RunningController {
            controller: controller.clone(),
            router,
        }));
        let stop_controller = stop.child_token();
        let mut running: JoinHandle<_> = tokio::spawn({
            let (controller, stop) = (controller.clone(), stop_controller.clone());
            async move { controller.run(stop).await }
        });
        let founding = self.end_founding(&controller);
        let mut founding = std::pin::pin!(founding);
        let mut standing = std::pin::pin!(controller.stand());
        let mut founded = false;
        let mut leadership = controller.leadership();
        let started = Instant::now();
        let mut leader_last_seen = started;
        let stop_reason = loop {
            tokio::select! {
                result = &mut running => {
                    self.members.set_leader(None);
                    self.slot.0.send_replace(None);
                    return Ok(result.context("the controller crashed")??);
                }
                () = &mut founding, if !founded => founded = true,
                () = &mut standing => break StopReason::StaleLeader,
                recovery = controller.wait_for_recovery_request() => break StopReason::Recover(recovery),
                Ok(()) = leadership.changed() => {}
                () = tick::next(POLL_INTERVAL) => {}
            }
            let leader = leadership.borrow_and_update().leader;
            self.members.set_leader(leader);
            if leader.is_some() {
                leader_last_seen = Instant::now();
            }
            let changed = self.warning.send_if_modified(|warning| {
                let current = match (&warning, controller.is_behind()) {
                    _ if controller.is_card_stalled() => Some(warnings::card_stalled()),
                    (_, true)
                        if leader_last_seen.elapsed() >= NO_LEADER_TIMEOUT && self.home.had_damage() =>
                    {
                        Some(warnings::no_leader(&self.config.dir))
                    }
                    (Some(_), true) => Some(warnings::fetching_copy()),
                    (Some(_), false) if started.elapsed() < RESTART_DELAY => return false,
                    _ => controller.lost_changes_since().map(warnings::changes_lost),
                };
                std::mem::replace(warning, current.clone()) != current
            });
            if changed && let Some(warning) = &*self.warning.borrow() {
                warn!("{warning}");
            }
            // It is safe to stop, because `is_controller` becomes false only after the other controllers have removed
            // this one.
            if self.members.is_controller(self.config.id) == Some(false) || controller.is_left_behind() {
                break StopReason::Unwanted;
            }
        };
        self.slot.0.send_replace(None);
        stop_controller.cancel();
        running.await.context("the controller crashed")??;
        self.members.set_leader(None);
        match stop_reason {
            StopReason::Unwanted => {
                info!("stopped the controller");
                self.home.run_blocking(NodeDirectory::forget_controller).await
            }
            StopReason::StaleLeader => Ok(()),
            StopReason::Recover(recovery) => {
                let recover = move |home: &NodeDirectory| home.recover_controller(&recovery);
                self.home.run_blocking(recover).await
            }
        }
    }

    /// Removes the temporary files from founding the bramble, once their contents are stored in the cluster state.
    async fn end_founding(&self, controller: &Controller) {
        if self.config.founding.is_none() {
            return std::future::pending().await;
        }
        controller.wait_for_authority().await;
        if let Err(error) = self.home.end_founding() {
            warn!(error = %format!("{error:#}"), "failed to delete the founding files; retrying at the next start");
        }
    }
}

/// Returns the settings for founding a bramble, if this node is the founder.
pub(crate) fn founding(home: &NodeDirectory, name: &str, settings: &Settings) -> Option<Founding> {
    home.founding().map(|authority| Founding {
        name: name.to_owned(),
        authority: Arc::new(authority),
        first_visit_code: settings.first_visit_code.clone(),
        admin_password_hash: settings.admin_password_hash.clone(),
    })
}
