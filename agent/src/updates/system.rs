//! Asks the privileged installer to write a new system image to the SD card, boot it on trial, and make it permanent.

use std::{sync::atomic::Ordering::SeqCst, time::Duration};

use api::{Message, message, updates::UpdateId};
use tokio::time::{Instant, sleep, timeout};
use tracing::{info, warn};
use update::system::{Attempt, Install, Phase, Request, Status, Trial};

use super::{UpdateError, Updates};

/// How often to check whether the installer has handled a request.
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// The time limit for the installer to start.
const START_TIMEOUT: Duration = Duration::from_secs(300);

/// The time limit for preparing a reboot. It is shorter than systemd's watchdog interval for the node.
const REBOOT_TIMEOUT: Duration = Duration::from_secs(60);

impl Updates {
    /// Returns the system installer's status, or `None` if this Pi does not support system updates.
    pub(super) fn system(&self) -> Option<Status> {
        self.0.installer.as_ref()?.status()
    }

    pub(super) fn system_trial(&self) -> Option<Trial> {
        self.system()?.trial
    }

    /// Returns the installer's record of this update.
    fn attempt(&self, id: UpdateId, number: u64) -> Option<Attempt> {
        let attempt = self.system()?.attempt?;
        (attempt.install.update == number && attempt.install.version == id.version).then_some(attempt)
    }

    /// Returns why this system update failed, even if the failure happened before the last reboot.
    pub(super) fn system_problem(&self, id: UpdateId, number: u64) -> Option<UpdateError> {
        let failed = self
            .attempt(id, number)
            .filter(|attempt| attempt.phase == Phase::Failed)?;
        Some(UpdateError::System(
            failed.problem().unwrap_or_else(installer_failed),
        ))
    }

    /// Writes a system update to the SD card's inactive system partition. Fails with [`UpdateError::Damaged`] if the
    /// update file is missing or corrupt, and so must be fetched.
    pub(super) async fn stage_system(&self, id: UpdateId, number: u64) -> Result<(), UpdateError> {
        let is_staged = || {
            self.attempt(id, number)
                .is_some_and(|attempt| attempt.phase == Phase::Staged)
        };
        // The installer may still be handling a request from before this node's process restarted.
        self.wait_for_installer().await?;
        if is_staged() {
            return Ok(());
        }
        let file = self.0.store.file(id);
        if !file.exists() {
            return Err(UpdateError::Damaged);
        }
        self.call_installer(&Request::Install(Install {
            update: number,
            version: id.version,
            program: self.0.program.version,
            file,
        }))
        .await?;
        if is_staged() {
            return Ok(());
        }
        // The file may have been corrupted since it arrived.
        self.write(move |store| store.verify_file(id)).await?;
        let problem = self.system_problem(id, number);
        Err(problem.unwrap_or_else(|| UpdateError::System(installer_failed())))
    }

    /// Arranges for the next reboot to start the new system on trial, if that system has been written and the update
    /// has not been stopped.
    pub async fn prepare_reboot(&self) {
        if self.0.is_staged.load(SeqCst)
            && !matches!(
                timeout(REBOOT_TIMEOUT, self.call_installer(&Request::Try)).await,
                Ok(Ok(()))
            )
        {
            warn!("failed to request a trial of the new system");
        }
    }

    /// If the running system is on trial, makes it the default for future boots.
    pub(super) async fn commit_system(&self) -> Result<(), UpdateError> {
        let Some(trial) = self.system_trial() else {
            return Ok(());
        };
        self.call_installer(&Request::Commit).await?;
        if self.system_trial().is_some() {
            return Err(UpdateError::System(installer_failed()));
        }
        info!("system {} passed its trial period", trial.version);
        Ok(())
    }

    /// Sends a request, and waits until the installer has handled it.
    async fn call_installer(&self, request: &Request) -> Result<(), UpdateError> {
        if let Some(installer) = &self.0.installer {
            installer.send(request)?;
        }
        self.wait_for_installer().await
    }

    /// Waits until the installer is idle. The wait is bounded, because systemd limits how long the installer can run.
    async fn wait_for_installer(&self) -> Result<(), UpdateError> {
        let installer = self
            .0
            .installer
            .as_ref()
            .filter(|exchange| exchange.status().is_some());
        let installer = installer.ok_or_else(|| {
            UpdateError::System(message!(
                "updates.no-slots",
                "this Pi does not support system updates; install the program update instead"
            ))
        })?;
        let mut last_active = Instant::now();
        loop {
            match (installer.is_pending(), installer.is_busy()) {
                (false, false) => return Ok(()),
                (_, true) => last_active = Instant::now(),
                _ if last_active.elapsed() > START_TIMEOUT => {
                    return Err(UpdateError::System(installer_failed()));
                }
                _ => {}
            }
            sleep(POLL_INTERVAL).await;
        }
    }
}

fn installer_failed() -> Message {
    message!(
        "updates.installer-failed",
        "the system installer did not finish; reboot this Pi and try again"
    )
}
