//! Sends the admin password from this node's SD card to the leader, which lets users reset a forgotten password.

use std::time::Duration;

use agent::Members;
use controller::CARD_PASSWORD_PATH;
use http::{Request, StatusCode};
use http_body_util::BodyExt as _;
use tokio::time::sleep;
use tracing::{info, warn};
use transport::{Client, Peer};

use crate::control::supervisor::LocalController;

/// The delay before trying the controllers again.
const RETRY_DELAY: Duration = Duration::from_secs(2);

/// Sends `password` until a leader responds.
pub(crate) async fn send(
    password: String,
    client: Client,
    members: Members,
    local_controller: LocalController,
) {
    loop {
        for (id, address) in members.controllers() {
            let response = send_to(&password, Peer { id, address }, &client, &local_controller).await;
            match response {
                Some((StatusCode::CREATED, _)) => info!("the admin password was set from bramble.toml"),
                Some((StatusCode::OK, _)) => info!(
                    "admin_password in bramble.toml was already applied and no longer has any effect; remove the \
                     line, or enter a new password"
                ),
                Some((StatusCode::BAD_REQUEST, text)) => {
                    warn!("bramble.toml, admin_password: {text}");
                }
                _ => continue,
            }
            return;
        }
        sleep(RETRY_DELAY).await;
    }
}

/// Sends the password to one controller, and returns the response's status and text.
async fn send_to(
    password: &str,
    peer: Peer,
    client: &Client,
    local_controller: &LocalController,
) -> Option<(StatusCode, String)> {
    let request = Request::post(CARD_PASSWORD_PATH)
        .body(password.to_owned().into())
        .ok()?;
    let (head, body) = crate::control::ask::controller(peer, request, client, local_controller)
        .await?
        .into_parts();
    let text = body.collect().await.ok()?.to_bytes();
    Some((head.status, String::from_utf8_lossy(&text).into_owned()))
}
