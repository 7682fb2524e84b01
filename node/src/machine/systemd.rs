//! Integrates the node with systemd: reports that it is ready, and that it is alive. Elsewhere this does nothing.

use std::{
    sync::Mutex,
    time::{Duration, Instant},
};

use agent::Heartbeat;
use sd_notify::NotifyState;
use tracing::warn;

/// Reports that the node is ready.
pub(crate) fn ready() {
    notify(NotifyState::Ready);
}

/// Returns a heartbeat for systemd's watchdog, if it is enabled. systemd restarts the node if no beat arrives within
/// the unit's timeout. Beats are forwarded four times per timeout, however often they occur.
pub(crate) fn heartbeat() -> Heartbeat {
    let Some(patience) = sd_notify::watchdog_enabled() else {
        return Heartbeat::default();
    };
    let often = RateLimit::new(patience / 4);
    Heartbeat::new(move || {
        if often.is_due(Instant::now()) {
            notify(NotifyState::Watchdog);
        }
    })
}

fn notify(state: NotifyState<'_>) {
    if let Err(error) = sd_notify::notify(&[state]) {
        warn!(%error, "failed to notify systemd");
    }
}

/// Lets one call through per interval.
struct RateLimit {
    pause: Duration,
    last: Mutex<Option<Instant>>,
}

impl RateLimit {
    fn new(pause: Duration) -> Self {
        Self {
            pause,
            last: Mutex::new(None),
        }
    }

    fn is_due(&self, now: Instant) -> bool {
        // Another thread is already reporting.
        let Ok(mut last) = self.last.try_lock() else {
            return false;
        };
        let due = last.is_none_or(|last| now.duration_since(last) >= self.pause);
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
    fn one_beat_is_forwarded_per_interval() {
        let often = RateLimit::new(Duration::from_secs(20));
        let began = Instant::now();
        let passed = (0..100).filter(|second| often.is_due(began + Duration::from_secs(*second)));
        assert_eq!(passed.collect::<Vec<_>>(), [0, 20, 40, 60, 80]);
    }
}
