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

/// The CPU weight of the node's service. Each container is its sibling, with the default weight of 100.
const CPU_WEIGHT: &str = "/sys/fs/cgroup/system.slice/bramble.service/cpu.weight";

/// Reports that the node is ready.
pub(crate) fn ready() {
    notify(NotifyState::Ready);
}

/// Returns a heartbeat for systemd's watchdog, if it is enabled. systemd restarts the node if no beat arrives within
/// the unit's timeout. Beats are forwarded four times per timeout, however often they occur.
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

/// Sets the weight that `bramble.service` specifies, because a program update leaves an older unit in place. This has to be
/// repeated, as systemd restores that unit's weight when booting ends and at each reload.
fn raise_default_weight(file: &Path) {
    if fs::read_to_string(file).is_ok_and(|weight| weight.trim() == "100") {
        // The node also works with the default.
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
        // Another thread is already reporting.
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
    fn one_beat_is_forwarded_per_interval() {
        let rate_limit = RateLimit::new(Duration::from_secs(20));
        let started = Instant::now();
        let passed = (0..100).filter(|second| rate_limit.is_due(started + Duration::from_secs(*second)));
        assert_eq!(passed.collect::<Vec<_>>(), [0, 20, 40, 60, 80]);
    }
}
