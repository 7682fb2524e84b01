//! Measures the size of an app's volumes, and estimates how much is written to them per day.
//!
//! The kernel counts written bytes per container, not per volume. A container's count is therefore divided among those
//! of its volumes that have changed.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    time::Duration,
};

use api::apps::sync::{Task, VolumeUsage};
use tokio::time::{Instant, timeout};

use super::{Shared, storage::Storage};

/// The shortest and the longest time between measurements. Each measurement starts a container, and doing so writes to
/// the card.
const INTERVAL: (Duration, Duration) = (Duration::from_secs(10), Duration::from_secs(900));

/// Writes in this initial period are ignored, because a new database writes more in its first minute than in a quiet
/// day.
const WARM_UP: Duration = Duration::from_secs(90);

/// The smallest change in free space that triggers a measurement.
const NOTICEABLE_BYTES: u64 = 1 << 20;

const DAY: Duration = Duration::from_secs(86_400);

/// Each volume's size and last modification time, by name.
type Sizes = BTreeMap<String, (u64, String)>;

/// Accumulates the bytes written to a copy's volumes.
#[derive(Debug, Default)]
struct Meter {
    sizes: Sizes,
    written: BTreeMap<String, u64>,
    /// The volumes that have changed while the kernel did not count their writes.
    uncounted: BTreeSet<String>,
    /// The period that `written` covers.
    period: Duration,
}

impl Meter {
    /// Adds a measurement. `writes` has one entry per container: the bytes that it wrote during `elapsed`, and the
    /// volumes that it mounts.
    fn add(&mut self, sizes: Sizes, writes: &[(Option<u64>, Vec<String>)], elapsed: Duration) {
        let mut shares: BTreeMap<&String, u64> = BTreeMap::new();
        for (bytes, volumes) in writes {
            let changed: Vec<_> = volumes
                .iter()
                .filter(|name| sizes.get(*name) != self.sizes.get(*name))
                .collect();
            for name in &changed {
                match bytes {
                    Some(bytes) => *shares.entry(name).or_default() += bytes / changed.len() as u64,
                    None => _ = self.uncounted.insert((*name).clone()),
                }
            }
        }
        for (name, (bytes, _)) in &sizes {
            // Use the volume's growth as a lower bound, because older kernels do not count buffered writes.
            let growth = self
                .sizes
                .get(name)
                .map_or(0, |(before, _)| bytes.saturating_sub(*before));
            *self.written.entry(name.clone()).or_default() +=
                growth.max(shares.get(name).copied().unwrap_or_default());
        }
        (self.sizes, self.period) = (sizes, self.period + elapsed);
        if self.period >= 2 * DAY {
            self.period /= 2;
            self.written.values_mut().for_each(|bytes| *bytes /= 2);
        }
    }

    fn usage(&self) -> BTreeMap<String, VolumeUsage> {
        let daily = |name: &String| {
            self.written
                .get(name)
                .filter(|bytes| **bytes > 0 || !self.uncounted.contains(name))?
                .saturating_mul(DAY.as_secs())
                .checked_div(self.period.as_secs())
        };
        let usage = |(name, (bytes, _)): (&String, &(u64, String))| {
            (
                name.clone(),
                VolumeUsage {
                    bytes: *bytes,
                    daily_write_bytes: daily(name),
                },
            )
        };
        self.sizes.iter().map(usage).collect()
    }
}

pub(super) async fn run(shared: &Shared, storage: &Storage) {
    let (started, mut last) = (Instant::now(), Instant::now());
    let (mut meter, mut counters, mut free) = (Meter::default(), BTreeMap::new(), None);
    let mut pause = Duration::from_secs(3);
    loop {
        let is_requested = timeout(pause, storage.measure.notified()).await.is_ok();
        let task = shared
            .order(storage)
            .map(|order| order.task)
            .filter(|_| storage.folder().is_ok());
        let is_running = matches!(task, Some(Task::Run { .. }));
        if !is_requested && !is_running && (task != Some(Task::Keep) || free.is_some()) {
            continue;
        }
        let (mut writes, mut new_counters, mut is_uncounted) = (Vec::new(), BTreeMap::new(), false);
        for container in storage
            .engine
            .app_containers(Some(storage.copy))
            .await
            .unwrap_or_default()
        {
            let total = storage.engine.written_bytes(&container.id).await;
            is_uncounted |= total.is_none() && container.state.is_live();
            let run = (container.id, container.started_at);
            let before = counters.get(&run).copied().flatten().unwrap_or_default();
            writes.push((total.map(|total| total.saturating_sub(before)), container.volumes));
            new_counters.insert(run, total);
        }
        let has_changed = is_requested
            || is_uncounted
            || new_counters != counters
            || free
                .zip(storage.free_bytes())
                .is_none_or(|(before, now): (u64, u64)| before.abs_diff(now) >= NOTICEABLE_BYTES);
        let _turn = if is_running {
            None
        } else {
            Some(shared.measuring.lock().await)
        };
        let measuring = Instant::now();
        let sizes = if has_changed {
            measure(storage).await
        } else {
            Some(meter.sizes.clone())
        };
        pause = (started.elapsed() / 4)
            .clamp(INTERVAL.0, INTERVAL.1)
            .max(20 * measuring.elapsed());
        let Some(sizes) = sizes else { continue };
        if last - started >= WARM_UP {
            meter.add(sizes, &writes, last.elapsed());
        } else {
            meter.sizes = sizes;
        }
        (counters, last) = (new_counters, Instant::now());
        if has_changed {
            free = storage.free_bytes();
        }
        shared.update(storage, |report| report.volumes = meter.usage());
    }
}

async fn measure(storage: &Storage) -> Option<Sizes> {
    let scratch = storage.scratch("measure").ok()?;
    // Ignore errors from `du`, because files can disappear while it runs.
    let script =
        "cd volumes; du --summarize --block-size=1 --time --time-style=+%s.%N -- * >/io/sizes || true";
    storage
        .run_tool("measure", &storage.folder().ok()?, script, &scratch)
        .await
        .ok()?;
    let parse = |line: &str| {
        let mut fields = line.splitn(3, '\t');
        let size = (fields.next()?.parse().ok()?, fields.next()?.to_owned());
        Some((fields.next()?.to_owned(), size))
    };
    Some(
        fs::read_to_string(scratch.join("sizes"))
            .ok()?
            .lines()
            .filter_map(parse)
            .collect(),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn writes_are_attributed_to_volumes_that_changed_or_grew() {
        let sizes = |data: (u64, &str), log: (u64, &str)| -> Sizes {
            [("data", data), ("log", log), ("config", (10, "0"))]
                .map(|(name, (bytes, time))| (name.to_owned(), (bytes, time.to_owned())))
                .into()
        };
        let mut meter = Meter {
            sizes: sizes((500, "1"), (0, "1")),
            ..Meter::default()
        };
        assert_eq!(
            meter.usage()["data"],
            VolumeUsage {
                bytes: 500,
                daily_write_bytes: None
            }
        );
        let writes = [(Some(1000), vec!["data".to_owned(), "config".to_owned()])];
        meter.add(sizes((500, "2"), (30, "2")), &writes, DAY / 24);
        let daily = ["data", "log", "config"].map(|name| meter.usage()[name].daily_write_bytes);
        assert_eq!(daily, [Some(24_000), Some(720), Some(0)]);

        let mut meter = Meter {
            sizes: sizes((500, "1"), (0, "1")),
            ..Meter::default()
        };
        let uncounted = [(None, ["data", "log", "config"].map(str::to_owned).into())];
        meter.add(sizes((500, "2"), (30, "2")), &uncounted, DAY / 24);
        let daily = ["data", "log", "config"].map(|name| meter.usage()[name].daily_write_bytes);
        assert_eq!(daily, [None, Some(720), Some(0)]);
    }
}
