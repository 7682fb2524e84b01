//! Configuration of one controller's Raft member.

use std::{path::PathBuf, sync::Arc, time::Duration};

use api::NodeId;
use openraft::{Config, ConfigError, SnapshotPolicy};

/// Number of commands after which a snapshot is written and the log is purged. The log's writer also requests one after
/// 1 MiB. This limits wear: at about 300 bytes per command and one 4 KiB page per commit, a 100 KB snapshot adds one
/// eightieth. A large state is written less often.
const SNAPSHOT_AFTER: u64 = 2000;

/// Number of entries kept in the log after a snapshot, so that a member that was briefly offline can catch up without
/// receiving the whole state.
const KEEP_BEHIND_SNAPSHOT: u64 = 256;

/// How many entries a member may be missing before it receives the whole state instead; more than the log keeps between
/// two snapshots.
const MAX_REPLICATION_LAG: u64 = 2 * SNAPSHOT_AFTER;

/// Maximum number of entries in one append call; the log also limits their size.
const MAX_APPEND_ENTRIES: u64 = 256;

/// Configuration of a member.
#[derive(Clone, Debug)]
pub struct RaftConfig {
    /// The node that the member runs on.
    pub id: NodeId,
    /// The directory for the log and snapshots. It is created if necessary, and must not be used for anything else.
    pub dir: PathBuf,
    /// Heartbeat and election timeouts.
    pub timings: Timings,
}

/// Heartbeat and election timeouts.
///
/// An unresponsive leader is replaced after `election_max` (its lease) plus a random time between `election_min` and
/// `election_max`. A leader whose port refuses connections is replaced after one missed heartbeat.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Timings {
    /// The time limit for a response to a heartbeat. The interval between heartbeats is 25% longer.
    pub heartbeat: Duration,
    /// The minimum time without a heartbeat before a member stands for election.
    pub election_min: Duration,
    /// The longest election timeout.
    pub election_max: Duration,
}

impl Default for Timings {
    /// Defaults for a LAN. Heartbeats and votes that change nothing are handled without disk access, so that a slow
    /// card does not look like a lost controller.
    fn default() -> Self {
        Self {
            heartbeat: Duration::from_millis(100),
            election_min: Duration::from_millis(250),
            election_max: Duration::from_millis(500),
        }
    }
}

impl Timings {
    /// Returns the interval between heartbeats. The periods of a node's other loops are multiples of the default, so
    /// that they share wake-ups.
    pub(crate) fn heartbeat_period(self) -> Duration {
        self.heartbeat * 5 / 4
    }

    /// Returns the time after which a heartbeat is considered missed.
    pub(crate) fn heartbeat_timeout(self) -> Duration {
        self.heartbeat * 3 / 2
    }

    pub(crate) fn to_openraft(self) -> Result<Arc<Config>, ConfigError> {
        let ms = |duration: Duration| u64::try_from(duration.as_millis()).unwrap_or(u64::MAX);
        let config = Config {
            cluster_name: "bramble".to_owned(),
            heartbeat_interval: ms(self.heartbeat),
            election_timeout_min: ms(self.election_min),
            election_timeout_max: ms(self.election_max),
            // Elections are enabled by `RaftHandle::enable_elections`.
            enable_elect: false,
            enable_pre_vote: Some(true),
            // A leader that lost power may have lost the end of its log. If it resumed leading, it would reuse the indexes of the
            // lost entries and the copies would diverge. An election prevents that.
            enable_leader_restore: Some(false),
            // A follower may lose the end of its log in a power cut. This setting makes the leader resend those entries, which it
            // otherwise never would.
            allow_log_reversion: Some(true),
            max_payload_entries: MAX_APPEND_ENTRIES,
            replication_lag_threshold: MAX_REPLICATION_LAG,
            snapshot_policy: SnapshotPolicy::LogsSinceLast(SNAPSHOT_AFTER),
            max_in_snapshot_log_to_keep: KEEP_BEHIND_SNAPSHOT,
            ..Config::default()
        };
        config.validate().map(Arc::new)
    }
}
