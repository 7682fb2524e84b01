//! Limits the share of time that a loop spends working.

use std::time::Duration;

use tokio::time::{Instant, sleep_until};

/// The idle time that a loop can save up, so that a short burst of work is not delayed.
const MAX_CREDIT: Duration = Duration::from_millis(200);

/// The longest rest, because a call may be waiting for the next round.
const MAX_REST: Duration = Duration::from_millis(15);

/// Makes a level-triggered loop rest under sustained load, so that each round handles more changes. The node has CPU
/// priority over functions, and continuous rounds would starve them.
#[derive(Debug)]
pub struct Pace {
    divisor: u32,
    credit: Duration,
    rested_at: Instant,
}

impl Pace {
    /// Lets a loop work for one part in `divisor` of the time.
    pub fn one_in(divisor: u32) -> Self {
        Self {
            divisor,
            credit: MAX_CREDIT,
            rested_at: Instant::now(),
        }
    }

    /// Records work that began at `started` and has just ended.
    pub fn record(&mut self, started: Instant) {
        let now = Instant::now();
        let credit = (self.credit + (started - self.rested_at)).min(MAX_CREDIT);
        let cost = (now - started) * self.divisor.saturating_sub(1) + (self.rested_at - started);
        self.credit = credit.saturating_sub(cost);
        self.rested_at = now + cost.saturating_sub(credit).min(MAX_REST);
    }

    /// Waits until the loop may work again.
    pub async fn rest(&self) {
        if Instant::now() < self.rested_at {
            sleep_until(self.rested_at).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::advance;

    use super::*;

    async fn rest_after(pace: &mut Pace, work_ms: u64) -> Duration {
        let started = Instant::now();
        advance(Duration::from_millis(work_ms)).await;
        pace.record(started);
        let ended = Instant::now();
        pace.rest().await;
        ended.elapsed()
    }

    #[tokio::test(start_paused = true)]
    async fn only_sustained_work_causes_rests() {
        let mut pace = Pace::one_in(5);
        for _ in 0..2 {
            for _ in 0..25 {
                assert_eq!(rest_after(&mut pace, 2).await, Duration::ZERO);
            }
            assert_eq!(rest_after(&mut pace, 2).await, Duration::from_millis(8));
            assert_eq!(rest_after(&mut pace, 1000).await, MAX_REST);
            advance(Duration::from_secs(60)).await;
        }
    }
}
