//! Notices when the only voting controller has lost the end of its log. Blocks that a card has zeroed look like unused
//! space, and no other controller can send the entries again.
//!
//! A small file records how far the log has been committed. It is overwritten in place and not synced, so the kernel writes
//! it at most twice a minute. It may lag behind the log, but is never ahead of an intact one.
//!
//! The file also keeps the warning until an admin mutes it, because Pis often restart before anyone looks.

use std::{
    fs::{self, File},
    io,
    os::unix::fs::FileExt as _,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use api::{
    Timestamp,
    encoding::versioned::{Versioned, decode, encode_checked},
    problems::ProblemKind,
};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tokio::{task::spawn_blocking, time::sleep};
use tokio_util::sync::CancellationToken;
use tracing::debug;

use crate::leader::Bramble;

/// The file is in the log's folder, so that it is discarded whenever the log is.
const FILE: &str = "committed";

/// The file's fixed length.
const FILE_BYTES: usize = 128;

/// How long to wait for further changes before the file is updated.
const DELAY: Duration = Duration::from_secs(1);

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Committed {
    /// Zero if other voters hold the log too.
    index: u64,
    /// See [`LostChanges::since`].
    lost_since: Option<Timestamp>,
}

impl Versioned for Committed {
    const NAME: &'static str = "committed index";
    const VERSION: u32 = 1;
}

/// Keeps the file up to date, and remembers what it showed at start-up.
#[derive(Clone, Debug)]
pub(crate) struct LostChanges {
    file: PathBuf,
    since: Arc<Mutex<Option<Timestamp>>>,
}

impl LostChanges {
    /// Compares the file with the log, to which nothing must have been added yet.
    pub(super) fn check(bramble: &Bramble, log_dir: &Path) -> Self {
        let file = log_dir.join(FILE);
        let recorded = fs::read(&file)
            .ok()
            .and_then(|bytes| decode::<Committed>(&bytes).ok());
        let is_short = recorded.is_some_and(|recorded| recorded.index > bramble.raft.extent().last);
        let last_event = || bramble.state().activity().next_back().map(|event| event.time);
        let earlier = recorded.and_then(|recorded| recorded.lost_since);
        let since = earlier.or_else(|| is_short.then(|| last_event().unwrap_or_default()));
        Self {
            file,
            since: Arc::new(Mutex::new(since)),
        }
    }

    /// If changes are missing and nobody has dismissed the warning, returns the time of the last event that remains.
    pub(crate) fn since(&self) -> Option<Timestamp> {
        *self.since.lock()
    }

    pub(super) async fn run(&self, bramble: &Bramble, stop: &CancellationToken) {
        let (mut changes, mut stored) = (bramble.raft.watch(), None);
        let (key, mut is_stopping) = (ProblemKind::ChangesLost.id(bramble.id), false);
        while !is_stopping {
            let next_change = async {
                _ = changes.changed().await;
                sleep(DELAY).await;
            };
            is_stopping = stop.run_until_cancelled(next_change).await.is_none();
            if bramble.state().problems().muted.contains_key(&key) {
                *self.since.lock() = None;
            }
            let is_alone = bramble.raft.members().voters == [bramble.id].into();
            let lost_since = self.since();
            let record = (is_alone || lost_since.is_some()).then(|| Committed {
                index: if is_alone {
                    bramble.raft.extent().committed
                } else {
                    0
                },
                lost_since,
            });
            let previous = stored.replace(record);
            if previous != Some(record) {
                let must_sync = previous.flatten().and_then(|previous| previous.lost_since) != lost_since;
                let file = self.file.clone();
                let result = spawn_blocking(move || store(&file, record, must_sync)).await;
                // The log's own writes report a failing card.
                debug!(?result, ?record, "recorded the committed index");
            }
        }
    }
}

/// Writes `record`, or removes the file if there is none.
fn store(path: &Path, record: Option<Committed>, must_sync: bool) -> io::Result<()> {
    let Some(record) = record else {
        return fs::remove_file(path);
    };
    let mut bytes = encode_checked(&record);
    bytes.resize(FILE_BYTES, b' ');
    let file = File::options()
        .write(true)
        .create(true)
        .truncate(false)
        .open(path)?;
    file.write_all_at(&bytes, 0)?;
    if must_sync { file.sync_data() } else { Ok(()) }
}
