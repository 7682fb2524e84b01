//! Waits for the system's services, which respond to the agent's requests by changing files.

use std::time::Duration;

use tokio::time::{sleep, timeout};

const INTERVAL: Duration = Duration::from_millis(250);

/// Returns whether `condition` became true within `limit`.
pub(crate) async fn wait_until(limit: Duration, condition: impl Fn() -> bool) -> bool {
    let poll = async {
        while !condition() {
            sleep(INTERVAL).await;
        }
    };
    timeout(limit, poll).await.is_ok()
}
