//! Measures the latency of synced writes to a card.
//!
//! A controller syncs to its card for every change, and some cards take a hundred times as long as others. The caller
//! measures once, at first start, and stores the result.

use std::{
    fs::{self, File},
    io::{self, Write},
    path::Path,
    time::Duration,
};

/// The latency of small synced writes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CardSpeed {
    /// How many writes were timed.
    pub writes: u32,
    /// The median latency.
    pub p50: Duration,
    /// The 99th percentile latency.
    pub p99: Duration,
}

const MAX_WRITES: u32 = 200;
/// The minimum number of writes, however slow the card is.
const MIN_WRITES: u32 = 20;
/// The time after which measuring stops, provided that [`MIN_WRITES`] have finished.
const TIME_BUDGET: Duration = Duration::from_secs(10);
/// A block the size of a small log entry on disk.
const BLOCK: [u8; 4096] = [0x42; 4096];
const FILE: &str = ".card-speed";

/// Times up to 200 synced writes of 4 KiB to a temporary file in `directory`. `clock` must be monotonic.
///
/// Blocks for up to about ten seconds, or longer if the card is very slow.
///
/// # Errors
///
/// If the directory is not writable.
pub fn measure(directory: &Path, clock: impl FnMut() -> Duration) -> io::Result<CardSpeed> {
    let path = directory.join(FILE);
    let mut file = File::create(&path)?;
    let result = time_writes(clock, || {
        file.write_all(&BLOCK)?;
        file.sync_data()
    });
    drop(file);
    fs::remove_file(&path)?;
    result
}

fn time_writes(
    mut clock: impl FnMut() -> Duration,
    mut write: impl FnMut() -> io::Result<()>,
) -> io::Result<CardSpeed> {
    let started = clock();
    let mut times = Vec::new();
    for done in 0..MAX_WRITES {
        let before = clock();
        if done >= MIN_WRITES && before.saturating_sub(started) > TIME_BUDGET {
            break;
        }
        write()?;
        times.push(clock().saturating_sub(before));
    }
    times.sort_unstable();
    let percentile = |percent: usize| times[(times.len() * percent).div_ceil(100) - 1];
    Ok(CardSpeed {
        writes: u32::try_from(times.len()).unwrap_or(MAX_WRITES),
        p50: percentile(50),
        p99: percentile(99),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::{cell::Cell, time::Instant};

    /// Measures a card whose n-th write takes `time(n)`, in ms.
    fn card(time: impl Fn(u64) -> u64) -> CardSpeed {
        let (now, count) = (Cell::new(Duration::ZERO), Cell::new(0));
        time_writes(
            || now.get(),
            || {
                now.set(now.get() + Duration::from_millis(time(count.get())));
                count.set(count.get() + 1);
                Ok(())
            },
        )
        .unwrap()
    }

    #[test]
    fn median_and_99th_percentile_are_reported() {
        let speed = card(|n| n % 100 + 1);
        assert_eq!(speed.writes, 200);
        assert_eq!(
            (speed.p50, speed.p99),
            (Duration::from_millis(50), Duration::from_millis(99))
        );
    }

    #[test]
    fn measurement_stops_early_on_a_slow_card() {
        assert_eq!(card(|_| 200).writes, 51);
        assert_eq!(card(|_| 5000).writes, MIN_WRITES);
    }

    #[test]
    fn measurement_leaves_no_files_behind() {
        let directory = tempfile::tempdir().unwrap();
        let started = Instant::now();
        let speed = measure(directory.path(), || started.elapsed()).unwrap();
        assert!(speed.writes >= MIN_WRITES && speed.p50 <= speed.p99 && speed.p99 > Duration::ZERO);
        assert_eq!(fs::read_dir(directory.path()).unwrap().count(), 0);
    }

    #[test]
    fn missing_directory_is_an_error() {
        assert!(measure(Path::new("/nonexistent"), || Duration::ZERO).is_err());
    }
}
