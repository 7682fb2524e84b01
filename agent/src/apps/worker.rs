//! Carries out the leader's task for one copy, and reports on it.

use std::{collections::BTreeMap, future::pending, sync::Arc, time::Duration};

use api::{
    Message, ToMessage,
    apps::sync::{CopyPhase, CopyReport, Order, Reason, ServicePhase, ServiceReport, Task},
    message,
};
use tokio::time::{sleep, timeout};

use super::{
    RETRY, Shared, URGENT_GRACE, lock,
    services::{self, Services},
    storage::Storage,
    transfer, usage,
};
use crate::{
    bounded,
    engine::{EngineError, Progress},
};

/// The longest time between checks of the containers. Docker's events announce most changes at once.
const CHECK: Duration = Duration::from_secs(20);

/// The time between checks of the disk.
const DISK_CHECK: Duration = Duration::from_secs(1);

/// The number of attempts to fetch the images or the volumes before a transfer is given up.
const ATTEMPTS: u32 = 5;

/// Shortens a message for a report.
pub(super) fn reason(message: &impl ToMessage) -> Reason {
    let (text, text_i18n) = bounded::into_parts(message.message());
    Reason { text, text_i18n }
}

impl Shared {
    /// Changes the report on a copy. The leader is told at once if anything differs.
    pub(super) fn update(&self, storage: &Storage, change: impl FnOnce(&mut CopyReport)) {
        self.report.send_if_modified(|report| {
            let before = report.copies.get(&storage.copy).cloned();
            let copy = report.copies.entry(storage.copy).or_default();
            change(copy);
            before.as_ref() != Some(copy)
        });
    }

    pub(super) fn order(&self, storage: &Storage) -> Option<Order> {
        self.orders().copies.get(&storage.copy).cloned()
    }

    /// Completes when the order for the copy no longer satisfies `holds`.
    pub(super) async fn until_order_changes(&self, storage: &Storage, holds: impl Fn(&Order) -> bool) {
        let mut orders = self.orders.subscribe();
        _ = orders
            .wait_for(|orders| {
                !orders
                    .as_ref()
                    .and_then(|orders| orders.copies.get(&storage.copy))
                    .is_some_and(&holds)
            })
            .await;
    }
}

pub(super) async fn run(shared: Arc<Shared>, storage: Arc<Storage>) {
    let worker = Worker {
        shared: &shared,
        storage: &storage,
        services: Services::default(),
        attempts: 0,
    };
    tokio::join!(Box::pin(worker.run()), Box::pin(usage::run(&shared, &storage)));
}

struct Worker<'a> {
    shared: &'a Arc<Shared>,
    storage: &'a Arc<Storage>,
    services: Services,
    /// The number of failed passes for the current order.
    attempts: u32,
}

/// The reason why a copy cannot be used.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Obstacle {
    Missing(Message),
    Blocked(Message),
}

/// Returns what keeps the task from being done, if anything.
fn obstacle(shared: &Shared, storage: &Storage, order: &Order) -> Option<Obstacle> {
    let task = order.task;
    if matches!(task, Task::Keep | Task::Run { .. })
        && let Err(message) = storage.intact_folder()
    {
        return Some(Obstacle::Missing(message));
    }
    if task == (Task::Run { leased: true }) && !*shared.has_lease.borrow() {
        return Some(Obstacle::Blocked(message!(
            "apps.lease-ended",
            "the app was stopped because its Pi lost contact with the leader"
        )));
    }
    let services = order.model.iter().flat_map(|model| model.services.values());
    let mut refused = services.map(|service| service.devices.without(&order.devices));
    if matches!(task, Task::Run { .. })
        && let Some(devices) = refused.find(|devices| !devices.is_empty())
    {
        return Some(Obstacle::Blocked(message!(
            "apps.devices-revoked",
            "the app was stopped because its Pi no longer allows {devices}; allow that again, or change the app",
            devices
        )));
    }
    let is_full = matches!(task, Task::Run { .. }) && storage.is_card_full();
    is_full.then(|| Obstacle::Blocked(message!("apps.card-full", "the app was stopped because its Pi's card is almost full; move apps from the card to a USB disk or another Pi, or free some space")))
}

impl Worker<'_> {
    async fn run(mut self) {
        let (shared, storage) = (self.shared, self.storage);
        while let Some(order) = shared.order(storage) {
            // An export pauses or stops the app, and relies on it staying that way.
            let gate = storage.gate.lock().await;
            let found = obstacle(shared, storage, &order);
            let disk_changes = async {
                while obstacle(shared, storage, &order) == found {
                    tick::next(DISK_CHECK).await;
                }
            };
            let work = async {
                let mut gate = Some(gate);
                let mut events = shared.events.subscribe();
                loop {
                    let gate = match gate.take() {
                        Some(gate) => gate,
                        None => storage.gate.lock().await,
                    };
                    let pause = self.attempt(&order, found.as_ref()).await;
                    drop(gate);
                    let Some(pause) = pause else {
                        return pending().await;
                    };
                    _ = timeout(pause, events.changed()).await;
                }
            };
            tokio::select! {
                biased;
                () = shared.until_order_changes(storage, |current| *current == order) => {}
                () = disk_changes => {}
                () = work => {}
            }
            self.attempts = 0;
        }
    }

    /// Runs one pass, and returns the pause before the next one, if any.
    async fn attempt(&mut self, order: &Order, obstacle: Option<&Obstacle>) -> Option<Duration> {
        let error = match Box::pin(self.pass(order, obstacle)).await {
            Ok(pause) => return pause,
            Err(error) => error,
        };
        self.attempts += 1;
        let is_transfer = matches!(order.task, Task::Prepare | Task::Receive { .. });
        let gives_up = is_transfer
            && (self.attempts >= ATTEMPTS
                || matches!(error, EngineError::Refused(_)) && self.storage.is_full());
        let is_listed = self
            .shared
            .report
            .borrow()
            .copies
            .contains_key(&self.storage.copy);
        self.shared.update(self.storage, |report| {
            report.reason = Some(reason(&error));
            if gives_up {
                report.phase = CopyPhase::Failed;
            } else if !is_listed && order.version > 0 {
                // No services would tell the leader that the app has stopped.
                report.services.insert(String::new(), ServiceReport::default());
            }
        });
        if gives_up {
            return None;
        }
        sleep(RETRY).await;
        Some(RETRY * self.attempts.min(10))
    }

    async fn pass(
        &mut self,
        order: &Order,
        obstacle: Option<&Obstacle>,
    ) -> Result<Option<Duration>, EngineError> {
        let (shared, storage) = (self.shared, self.storage);
        if matches!(order.task, Task::Run { .. }) && obstacle.is_none() {
            shared.update(storage, |report| report.phase = CopyPhase::Present);
            shared.reserve.hold();
            let pause = self.services.pass(shared, storage, order).await?;
            shared.update(storage, |report| report.reason = None);
            return Ok(Some(pause.unwrap_or(CHECK).min(CHECK)));
        }
        self.stop(order, obstacle.is_some()).await?;
        // The owner needs to see which volume has filled the card.
        if obstacle.is_some() && storage.is_full() {
            storage.measure.notify_one();
        }
        let (phase, problem) = match (order.task, obstacle) {
            (_, Some(Obstacle::Missing(message))) => (CopyPhase::Missing, Some(message)),
            (_, Some(Obstacle::Blocked(message))) => (CopyPhase::Present, Some(message)),
            (Task::Keep | Task::Run { .. }, None) => (CopyPhase::Present, None),
            (Task::Create, None) => storage.create().await.map(|()| (CopyPhase::Present, None))?,
            (Task::Await, None) if storage.folder().is_ok() => (CopyPhase::Present, None),
            (Task::Await, None) => (CopyPhase::Pending, None),
            (Task::Prepare, None) => self.prepare(order).await.map(|()| (CopyPhase::Prepared, None))?,
            (Task::Receive { from, source }, None) => transfer::fetch(shared, storage, from, source)
                .await
                .map(|()| (CopyPhase::Present, None))?,
            (Task::Discard, None) => storage.delete().await.map(|()| (CopyPhase::Gone, None))?,
        };
        shared.update(storage, |report| {
            (report.phase, report.reason) = (phase, problem.map(reason))
        });
        Ok(None)
    }

    /// Stops the copy's containers. Those of a home copy are kept for their logs.
    async fn stop(&mut self, order: &Order, is_urgent: bool) -> Result<(), EngineError> {
        let (shared, storage, engine) = (self.shared, self.storage, &self.storage.engine);
        let containers = engine.app_containers(Some(storage.copy)).await?;
        let live = containers.iter().filter(|container| container.state.is_live());
        let stopping = ServiceReport {
            phase: ServicePhase::Stopping,
            ..ServiceReport::default()
        };
        let stopping: BTreeMap<_, _> = live
            .map(|container| (container.service.clone(), stopping.clone()))
            .collect();
        shared.update(storage, |report| report.services = stopping);
        lock(&shared.addresses).remove(&storage.copy);
        services::stop(engine, &containers, is_urgent.then_some(URGENT_GRACE)).await?;
        self.services = Services::default();
        if shared.reserve.is_needed() && !self.is_any_app_running().await? {
            shared.reserve.release();
        }
        storage.remove_service_files();
        if order.version == 0 && !containers.is_empty() {
            for container in &containers {
                engine.remove_service(&container.id).await?;
            }
            engine.remove_app_resources(Some(storage.copy)).await?;
        }
        shared.update(storage, |report| report.services.clear());
        Ok(())
    }

    async fn is_any_app_running(&self) -> Result<bool, EngineError> {
        let containers = self.storage.engine.app_containers(None).await?;
        Ok(containers.iter().any(|container| container.state.is_live()))
    }

    async fn prepare(&self, order: &Order) -> Result<(), EngineError> {
        let progress: Progress = Arc::new(|_| {});
        for service in order.model.iter().flat_map(|model| model.services.values()) {
            self.storage
                .engine
                .app_image(order, &service.image, &progress)
                .await?;
        }
        Ok(())
    }
}
