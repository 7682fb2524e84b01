//! Reads every stored file in the background, so that damaged ones are replaced. A file that nobody uses
//! could otherwise decay on one card after another.

use std::time::Duration;

use tokio::time::sleep;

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
            // `crate::mirror` fetches absent and damaged files.
            if storage.store.examine(&sha256, Some(PAUSE)).await == Condition::Unreadable {
                storage.fetch(&sha256).await;
            }
        }
        sleep(INTERVAL).await;
    }
}
