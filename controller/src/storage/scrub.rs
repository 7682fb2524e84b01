//! Reads every stored file in the background, and replaces damaged ones from other controllers. A file that nobody uses
//! could otherwise decay on one card after another.

use std::time::Duration;

use tokio::time::sleep;
use tracing::warn;

use super::{Storage, store::Condition};
use crate::mirror::Folder as _;

/// The wait before the first pass, which leaves the card to Docker after a boot.
const START_DELAY: Duration = Duration::from_secs(120);

/// The wait between passes.
const INTERVAL: Duration = Duration::from_hours(6);

/// The wait after each 64 KiB, which limits reading to about 1 MB a second.
const PAUSE: Duration = Duration::from_millis(60);

pub(super) async fn run(storage: &Storage) {
    sleep(START_DELAY).await;
    loop {
        let files = Storage::needed(&storage.bramble.state());
        for sha256 in files {
            // `crate::mirror` fetches absent files.
            if let Condition::Intact | Condition::Absent = storage.store.examine(&sha256, Some(PAUSE)).await {
                continue;
            }
            // The old copy stays until a new one replaces it, because the card may only have failed to read it once.
            if storage.fetch(&sha256).await {
                warn!(sha256, "replaced a damaged file with another controller's copy");
            } else {
                warn!(
                    sha256,
                    "a stored file is damaged, and no running controller has a copy"
                );
            }
        }
        sleep(INTERVAL).await;
    }
}
