//! Finds the main reason for a wait whose obstacle changes.

use std::time::Duration;

use api::memory::{Obstacle, tuning::PATIENCE};

/// The time that one wait has spent at each obstacle.
#[derive(Debug, Default)]
pub(crate) struct Blame {
    current: Obstacle,
    waited: Duration,
    memory: Duration,
    engine: Duration,
}

impl Blame {
    /// Records the `obstacle` after the call has `waited` this long, and returns the main reason so far. Every wait
    /// includes a start, and a busy Pi's engine is sometimes late, so an obstacle counts from a quarter of the time.
    pub(crate) fn update(&mut self, obstacle: Obstacle, waited: Duration) -> Obstacle {
        let step = waited.saturating_sub(std::mem::replace(&mut self.waited, waited));
        match std::mem::replace(&mut self.current, obstacle) {
            Obstacle::Starts => {}
            Obstacle::Memory | Obstacle::Callers => self.memory += step,
            Obstacle::Engine => self.engine += step,
        }
        if obstacle == Obstacle::Callers || (obstacle != Obstacle::Starts && waited < PATIENCE) {
            obstacle
        } else if self.memory.max(self.engine) <= waited / 4 {
            Obstacle::Starts
        } else if self.engine > self.memory {
            Obstacle::Engine
        } else {
            Obstacle::Memory
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_late_ping_is_not_blamed_for_a_long_wait() {
        for (late_at, expected) in [(53, Obstacle::Starts), (1, Obstacle::Engine)] {
            let mut blame = Blame::default();
            blame.update(Obstacle::Engine, Duration::from_secs(late_at));
            assert_eq!(blame.update(Obstacle::Engine, Duration::from_secs(54)), expected);
        }
    }
}
