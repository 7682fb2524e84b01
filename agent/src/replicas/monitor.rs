//! Opens, lists and pings the engine beside the reconciler, which therefore keeps working when the engine hangs.

use std::{net::IpAddr, pin::pin, sync::Arc, time::Duration};

use api::{
    Message, ToMessage,
    backoff::Backoff,
    memory::tuning::{BUSY_CHECK, ENGINE_LATE},
    message,
};
use tokio::{
    sync::{Notify, mpsc, watch},
    time::{sleep, timeout},
};
use tracing::{info, warn};

use super::handles::{Report, SharedReplicas};
use crate::{
    engine::{Engine, EngineError, EngineFacts},
    images::listing::{ImageList, ListRequest},
    publish::publish,
};

/// How often the engine's replicas are listed when no events arrive. This catches missed events and manually removed
/// containers, and costs one `list` call each time.
const LIST_INTERVAL: Duration = Duration::from_secs(15);

/// The time limit for listing the replicas. If it expires, the engine is considered unreachable.
const LIST_TIMEOUT: Duration = Duration::from_secs(30);

/// The delay before a failed request to the engine is repeated.
const RETRY: Backoff = Backoff::new(Duration::from_secs(1), Duration::from_secs(5));

/// The time between checks for the engine's warnings.
const WARNINGS_INTERVAL: Duration = Duration::from_secs(30);

pub(super) struct Monitor<E> {
    engine: Arc<E>,
    replicas: SharedReplicas,
    /// The engine's capabilities, or the reason why it is unreachable. `None` during the first attempt.
    status: watch::Sender<Option<Result<EngineFacts, Message>>>,
    pub(super) list_now: Notify,
    pub(super) list_images_now: Notify,
    pub(super) ping_now: Notify,
}

impl<E: Engine> Monitor<E> {
    pub(super) fn new(engine: Arc<E>, replicas: SharedReplicas) -> Self {
        Self {
            engine,
            replicas,
            status: watch::Sender::default(),
            list_now: Notify::new(),
            list_images_now: Notify::new(),
            ping_now: Notify::new(),
        }
    }

    pub(super) fn status(&self) -> Option<Result<EngineFacts, Message>> {
        self.status.borrow().clone()
    }

    fn is_open(&self) -> bool {
        matches!(*self.status.borrow(), Some(Ok(_)))
    }

    /// Lists the replicas whenever they may have changed. Never returns.
    pub(super) async fn watch_replicas(&self, bridge: &watch::Sender<Option<IpAddr>>) {
        let mut retry_delay = RETRY.first;
        loop {
            let mut pause = LIST_INTERVAL;
            if let Err(error) = self.list(bridge).await {
                let status = Some(Err(error.message()));
                // Repeats are not logged, to limit writes to the SD card.
                if self.status.send_replace(status.clone()) != status {
                    warn!(error = %error.message(), "the engine is not responding");
                }
                self.replicas.lock().mark_engine_lost();
                pause = retry_delay;
                retry_delay = RETRY.after(retry_delay);
            } else {
                retry_delay = RETRY.first;
            }
            self.replicas.wake_reconciler();
            tokio::select! {
                () = self.list_now.notified() => {}
                () = self.engine.changed() => {}
                () = sleep(pause) => {}
            }
        }
    }

    async fn list(&self, bridge: &watch::Sender<Option<IpAddr>>) -> Result<(), EngineError> {
        let mut opened = None;
        if !self.is_open() {
            let facts = self.engine.open().await?;
            publish(bridge, facts.gateway);
            opened = Some(facts);
        }
        self.replicas.lock().begin_listing();
        let seen = timeout(LIST_TIMEOUT, self.engine.list()).await.map_err(|_| {
            EngineError::Refused(message!(
                "engine.list-timed-out",
                "the engine did not list the replicas within {seconds} s",
                seconds = LIST_TIMEOUT.as_secs()
            ))
        })??;
        self.replicas.lock().observe(seen, self.replicas.now());
        if let Some(engine_facts) = opened {
            info!(?engine_facts, "the engine is ready");
            self.status.send_replace(Some(Ok(engine_facts)));
            self.list_images_now.notify_one();
        }
        Ok(())
    }

    /// Lists the images on request, and whenever they may have changed. Never returns.
    pub(super) async fn watch_images(
        &self,
        mut requests: mpsc::UnboundedReceiver<ListRequest>,
        report: &watch::Sender<Report>,
    ) {
        _ = self.status.subscribe().wait_for(Option::is_some).await;
        let mut has_failed = false;
        loop {
            let mut pending = Vec::new();
            tokio::select! {
                Some(request) = requests.recv() => pending.push(request),
                () = self.list_images_now.notified() => {}
                () = self.engine.images_changed() => {}
                () = sleep(RETRY.max), if has_failed => {}
            }
            pending.extend(std::iter::from_fn(|| requests.try_recv().ok()));
            if !self.is_open() {
                continue;
            }
            // The next listing of the replicas reports the cause of an error.
            let held = self.engine.images().await;
            has_failed = held.is_err();
            let Ok(held) = held else { continue };
            let images = Arc::new(ImageList::new(held));
            for request in pending {
                // The receiver is gone if the request timed out.
                _ = request.send(Arc::clone(&images));
            }
            report.send_if_modified(|report| report.images.replace(images) != report.images);
        }
    }

    /// Reports the engine's warnings. Never returns.
    pub(super) async fn watch_warnings(&self, report: &watch::Sender<Report>) {
        let mut status = self.status.subscribe();
        loop {
            _ = status.wait_for(|status| matches!(status, Some(Ok(_)))).await;
            let warnings = self.engine.warnings().await;
            report.send_if_modified(|report| {
                std::mem::replace(&mut report.engine_warnings, warnings) != report.engine_warnings
            });
            sleep(WARNINGS_INTERVAL).await;
        }
    }

    /// Pings the engine while it is open. Never returns.
    pub(super) async fn watch_health(&self) {
        let mut status = self.status.subscribe();
        loop {
            _ = status.wait_for(|status| matches!(status, Some(Ok(_)))).await;
            tokio::select! {
                () = self.ping() => {}
                _ = status.changed() => {}
            }
            if self.replicas.lock().unanswered_since.take().is_some() {
                self.replicas.wake_reconciler();
            }
            sleep(BUSY_CHECK).await;
            let interval = self.replicas.lock().ping_interval();
            _ = timeout(interval.saturating_sub(BUSY_CHECK), self.ping_now.notified()).await;
        }
    }

    /// Returns once the engine has answered. A prompt answer does not cost a pass of the reconciler.
    async fn ping(&self) {
        let sent_at = self.replicas.now();
        let mut answered = pin!(async {
            while !matches!(timeout(LIST_TIMEOUT, self.engine.ping()).await, Ok(Ok(()))) {
                self.list_now.notify_one();
                sleep(RETRY.first).await;
            }
        });
        if timeout(ENGINE_LATE, &mut answered).await.is_err() {
            self.replicas.lock().record_ping(Some(sent_at));
            self.replicas.wake_reconciler();
            answered.await;
        }
    }
}
