//! Reports readiness and liveness to systemd, and maintains the node's CPU priority. Does nothing without systemd.

use std::{
    fs,
    path::Path,
    time::{Duration, Instant},
};

use agent::Heartbeat;
use parking_lot::Mutex;
use sd_notify::NotifyState;
use tracing::warn;

/// The file that holds the CPU weight of the node's service. Each container is a sibling cgroup with the default weight
/// of 100.
const CPU_WEIGHT: &str = "/sys/fs/cgroup/system.slice/bramble.service/cpu.weight";

/// Reports that the node is ready.
pub(crate) fn ready() {
    notify(NotifyState::Ready);
}

/// Returns a heartbeat for systemd's watchdog, if the watchdog is enabled. systemd restarts the node if no heartbeat
/// arrives within the unit's timeout. At most four heartbeats per timeout period are forwarded to systemd.
pub(crate) fn heartbeat() -> Heartbeat {
    let Some(timeout) = sd_notify::watchdog_enabled() else {
        return Heartbeat::default();
    };
    let rate_limit = RateLimit::new(timeout / 4);
    Heartbeat::new(move || {
        if rate_limit.is_due(Instant::now()) {
            notify(NotifyState::Watchdog);
            raise_default_weight(Path::new(CPU_WEIGHT));
        }
    })
}

/// Raises the default CPU weight to the value in the current `bramble.service`, because a program update does not
/// replace an older unit file. Call this repeatedly, because systemd restores the old unit's weight at the end of
/// booting and at each reload.
fn raise_default_weight(file: &Path) {
    if fs::read_to_string(file).is_ok_and(|weight| weight.trim() == "100") {
        // Ignore errors, because the node also works with the default weight.
        _ = fs::write(file, "1000");
    }
}

fn notify(state: NotifyState<'_>) {
    if let Err(error) = sd_notify::notify(&[state]) {
        warn!(%error, "failed to notify systemd");
    }
}

/// Lets one call through per interval.
struct RateLimit {
    interval: Duration,
    last: Mutex<Option<Instant>>,
}

impl RateLimit {
    fn new(interval: Duration) -> Self {
        Self {
            interval,
            last: Mutex::new(None),
        }
    }

    fn is_due(&self, now: Instant) -> bool {
        // If the lock is taken, another thread is already handling a heartbeat.
        let Some(mut last) = self.last.try_lock() else {
            return false;
        };
        let due = last.is_none_or(|last| now.duration_since(last) >= self.interval);
        if due {
            *last = Some(now);
        }
        due
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn default_cpu_weight_is_raised_but_custom_weight_is_kept() {
        let file = tempfile::NamedTempFile::new().unwrap();
        for (before, after) in [("100\n", "1000"), ("50\n", "50\n")] {
            fs::write(&file, before).unwrap();
            raise_default_weight(file.path());
            assert_eq!(fs::read_to_string(&file).unwrap(), after);
        }
    }

    #[test]
    fn heartbeats_are_limited_to_one_per_interval() {
        let rate_limit = RateLimit::new(Duration::from_secs(20));
        let started = Instant::now();
        let passed = (0..100).filter(|second| rate_limit.is_due(started + Duration::from_secs(*second)));
        assert_eq!(passed.collect::<Vec<_>>(), [0, 20, 40, 60, 80]);
    }
}
