//! Compresses old versions of pupils' source code once their class is closed, a few functions at a time.

use std::time::Duration;

use cluster::functions::source::earlier::next_compression;

use crate::leader::{Bramble, LeaderTask};

/// The pause between compression commands while more source code remains to be compressed.
const PAUSE: Duration = Duration::from_millis(250);

/// The leader's task that compresses old source code. Each pass proposes one command.
#[derive(Debug)]
pub(super) struct Compression<'a>(pub(super) &'a Bramble);

impl LeaderTask for Compression<'_> {
    const INTERVAL: Duration = Duration::from_secs(10);

    async fn pass(&mut self) -> Option<Duration> {
        let bramble = self.0;
        let action = next_compression(&bramble.state())?;
        bramble.propose_and_log(action.into()).await;
        Some(PAUSE)
    }
}
