//! Configuration of one controller's Raft member.

use std::{path::PathBuf, sync::Arc, time::Duration};

use api::NodeId;
use openraft::{Config, ConfigError, SnapshotPolicy};

/// The number of commands after which a snapshot is written and the log is purged. The log writer also requests a
/// snapshot after 1 MiB of log data.
///
/// The value limits SD card wear. A command has about 300 bytes, but each commit writes a 4 KiB page, so a 100 KB
/// snapshot adds only one eightieth to the bytes written. Snapshots of a large state are written less often.
const SNAPSHOT_AFTER: u64 = 2000;

/// Number of entries kept in the log after a snapshot, so that a member that was briefly offline can catch up without
/// receiving the whole state.
const KEEP_BEHIND_SNAPSHOT: u64 = 256;

/// A member that is missing more entries than this receives a snapshot instead. The value exceeds the number of entries
/// that the log holds between two snapshots.
const MAX_REPLICATION_LAG: u64 = 2 * SNAPSHOT_AFTER;

/// The maximum number of entries in one append request. The log store also limits their total size.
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
/// Before replacing an unresponsive leader, followers wait for its lease (`election_max`) to expire, and then for a
/// random time between `election_min` and `election_max`. A leader whose port refuses connections is replaced after one
/// missed heartbeat.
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
    /// Returns timings for a LAN. A slow SD card does not make a controller miss these short timeouts, because
    /// heartbeats and unchanged votes need no disk access.
    fn default() -> Self {
        Self {
            heartbeat: Duration::from_millis(100),
            election_min: Duration::from_millis(250),
            election_max: Duration::from_millis(500),
        }
    }
}

impl Timings {
    /// Returns the interval between heartbeats. The node's other periodic tasks run at multiples of the default
    /// interval, so that they all wake up together.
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
            // Require a new election after a leader restarts, because a power cut may have removed the end of its log.
            // If it simply resumed leading, it would reuse the indexes of the lost entries, and the members' logs would
            // diverge.
            enable_leader_restore: Some(false),
            // A follower may lose its last log entries in a power cut. Without this setting, the leader would never
            // resend them.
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
