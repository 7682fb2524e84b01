//! Periodic timers that fire together, and a [`Pace`] for busy loops.
//!
//! Waking a thread costs more than most periodic checks do. All of these timers count their periods from the same
//! instant, so loops whose periods are multiples of each other wake up together.
//!
//! The next tick may be due immediately. Use a normal sleep for a pause that needs a minimum length.

mod pace;

use std::{sync::LazyLock, time::Duration};

use tokio::time::{Instant, Interval, MissedTickBehavior, Sleep, interval_at, sleep_until};

pub use pace::Pace;

static ORIGIN: LazyLock<Instant> = LazyLock::new(Instant::now);

/// Waits for the next tick, which is at most `period` away.
pub fn next(period: Duration) -> Sleep {
    sleep_until(round_down(Instant::now(), period) + period)
}

/// Returns a timer that fires immediately, and then at every tick. If the timer misses several ticks, it fires only
/// once for all of them.
pub fn every(period: Duration) -> Interval {
    let mut ticks = interval_at(round_down(Instant::now(), period), period);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Skip);
    ticks
}

/// Returns the last tick that is not after `time`.
pub fn round_down(time: Instant, period: Duration) -> Instant {
    let nanos = |duration: Duration| duration.as_nanos().cast_signed();
    // This computes a signed offset, because whichever subtraction would be negative saturates at zero.
    let offset = nanos(time - *ORIGIN) - nanos(*ORIGIN - time);
    let excess = offset.rem_euclid(nanos(period).max(1));
    time - u64::try_from(excess).map_or(Duration::ZERO, Duration::from_nanos)
}

#[cfg(test)]
mod tests {
    use tokio::time::advance;

    use super::*;

    const PERIOD: Duration = Duration::from_millis(250);

    #[test]
    fn times_are_rounded_down_to_the_last_tick() {
        for tick in [*ORIGIN - PERIOD * 2, *ORIGIN, *ORIGIN + PERIOD * 3] {
            assert_eq!(round_down(tick, PERIOD), tick);
            assert_eq!(round_down(tick + PERIOD * 2 / 3, PERIOD), tick);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn timers_that_start_at_different_times_fire_together() {
        next(PERIOD).await;
        let first = next(PERIOD);
        advance(PERIOD / 3).await;
        assert_eq!(next(PERIOD).deadline(), first.deadline());
        let mut ticks = every(PERIOD);
        ticks.tick().await;
        assert_eq!(ticks.tick().await, first.deadline());
    }
}
