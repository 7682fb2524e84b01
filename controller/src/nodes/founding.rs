//! Sets up a new bramble: its name, encryption key, certificate authority and first user.
//!
//! The current leader creates whatever is missing, so a founder that was unplugged halfway resumes where it stopped.

use std::{sync::Arc, time::Duration};

use cluster::{AccessAction, Action, NodeAction};
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;
use tracing::info;
use transport::Authority;

use crate::{
    access::{
        auth::PasswordError,
        first_visit::{ADMIN, put_admin},
        random_code,
    },
    error::ControllerError,
    leader::{Bramble, Vault},
};

/// The delay before retrying a proposal that no majority confirmed.
const RETRY_DELAY: Duration = Duration::from_millis(300);

/// The initial settings of a new bramble.
#[derive(Clone)]
pub struct Founding {
    /// Name of the bramble.
    pub name: String,
    /// The authority that issues certificates to nodes.
    pub authority: Arc<Authority>,
    /// The code with which the first visitor chooses the admin password; random if not given.
    pub first_visit_code: Option<String>,
    /// The hash of a preconfigured admin password. If it is set, no first-visit code is needed.
    pub admin_password_hash: Option<String>,
}

impl std::fmt::Debug for Founding {
    /// Omits the first-visit code and the password hash.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Founding")
            .field("name", &self.name)
            .finish_non_exhaustive()
    }
}

/// The settings that a leader applies if the bramble lacks them.
pub(crate) struct Setup<'a> {
    /// The initial settings, if this node is the founder.
    pub(crate) founding: Option<&'a Founding>,
    /// The password that the admin must have, if one is configured.
    pub(crate) admin_password: Option<&'a str>,
}

/// Completes the setup each time this controller becomes the leader, until `stop` is cancelled.
pub(crate) async fn run(
    bramble: &Bramble,
    vault: &Vault,
    setup: &Setup<'_>,
    stop: &CancellationToken,
) -> Result<(), ControllerError> {
    let mut leadership = bramble.raft.leadership();
    loop {
        tokio::select! {
            () = stop.cancelled() => return Ok(()),
            result = leadership.wait_for(|leadership| leadership.is_me) => if result.is_err() { return Ok(()) },
        }
        match complete_setup(bramble, vault, setup).await {
            Ok(()) => {}
            // There is no majority at the moment, or another controller has become the leader.
            Err(ControllerError::Found(_)) => {
                sleep(RETRY_DELAY).await;
                continue;
            }
            Err(error) => return Err(error),
        }
        tokio::select! {
            () = stop.cancelled() => return Ok(()),
            result = leadership.wait_for(|leadership| !leadership.is_me) => if result.is_err() { return Ok(()) },
        }
    }
}

/// Creates whatever is missing. The order matters, because encryption needs the key.
async fn complete_setup(bramble: &Bramble, vault: &Vault, setup: &Setup<'_>) -> Result<(), ControllerError> {
    if let Some(founding) = setup.founding
        && !bramble.state().is_founded()
    {
        info!(name = founding.name, "founding the bramble");
        let name = founding.name.clone();
        bramble
            .propose(Action::Node(NodeAction::Found {
                name,
                may_rename: true,
            }))
            .await?;
    }
    if !bramble.state().is_founded() {
        return Ok(());
    }
    if let Some(action) = vault.create_key_if_missing(&bramble.state())? {
        bramble.propose(action).await?;
    }
    if let Some(password) = setup.admin_password {
        set_password(bramble, password.to_owned()).await?;
    }
    let state = bramble.state();
    if state.users().is_empty() && state.first_visit_code().is_none() {
        let (given, hash) = match setup.founding {
            Some(founding) => (
                founding.first_visit_code.clone(),
                founding.admin_password_hash.clone(),
            ),
            None => (None, None),
        };
        let action = match hash {
            Some(hash) => put_admin(hash),
            None => Action::Access(AccessAction::PutFirstVisitCode {
                code: match given {
                    Some(code) => code,
                    None => random_code()?,
                },
            }),
        };
        bramble.propose(action).await?;
    }
    // Store the certificate authority last, because that marks the setup as complete. If the founding node is unplugged
    // earlier, it still has the settings from its card.
    if let Some(founding) = setup.founding
        && bramble.state().authority().is_none()
    {
        let action = vault.seal_authority(&bramble.state(), &founding.authority)?;
        bramble.propose(action).await?;
    }
    Ok(())
}

/// Sets the admin's password, unless it is unchanged.
async fn set_password(bramble: &Bramble, password: String) -> Result<(), ControllerError> {
    let state = bramble.state();
    let current_hash = state.users().get(ADMIN).map(|admin| admin.password_hash.clone());
    drop(state);
    let changed = tokio::task::spawn_blocking(move || match current_hash {
        Some(current_hash) if password::verify(&password, &current_hash) => Ok(None),
        _ => password::hash(&password).map(Some),
    });
    let changed = changed.await.map_err(|_| password::HashError);
    if let Some(hash) = changed.flatten().map_err(PasswordError::Hash)? {
        bramble.propose(put_admin(hash)).await?;
    }
    Ok(())
}
