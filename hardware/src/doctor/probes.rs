//! Tests the card and the power supply. Both tests block the thread.

use std::{
    fs::{self, File},
    hash::{BuildHasher as _, RandomState},
    hint::black_box,
    io::{self, Read as _, Write as _},
    os::unix::fs::FileExt as _,
    path::Path,
    sync::atomic::{AtomicBool, Ordering::Relaxed},
    thread,
    time::{Duration, Instant},
};

use rustix::fs::{Advice, fadvise};

use super::{CardTest, Machine, RedactedText};
use crate::{measure_card, sensors::Power};

/// The amount of data that is written and read back, in MiB.
pub const CARD_TEST_MIB: usize = 4;

/// The size of each write and read.
const CHUNK: usize = 64 << 10;

/// The number of small writes that are counted, unless they take longer than [`COUNT_DURATION`].
const COUNTED_WRITES: u32 = 512;
const COUNT_DURATION: Duration = Duration::from_secs(2);

/// The number of small writes between two syncs. Syncing after each would count only half of the requests to the card.
const WRITES_PER_SYNC: u32 = 8;

/// The minimum free space for testing the card. It leaves room for the node's own writes.
const MIN_FREE_BYTES: u64 = 32 << 20;

/// The folder for the test's files, in the node's directory.
const FOLDER: &str = ".self-test";

/// The duration of the load test. The kernel polls the firmware for undervoltage every two seconds.
pub const STRESS_DURATION: Duration = Duration::from_secs(5);

/// The interval between readings of the power supply under load.
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// Writes to a temporary folder in `directory`, reads the data back from the card, and times small writes.
pub fn card(machine: &Machine, directory: &Path) -> CardTest {
    let readings = &machine.readings;
    if readings.disk_read_only || (readings.disk_total_bytes > 0 && readings.disk_free_bytes < MIN_FREE_BYTES)
    {
        return CardTest::Skipped;
    }
    let folder = directory.join(FOLDER);
    // If a power cut interrupted an earlier test, this reuses that test's folder and then removes it.
    let result = fs::create_dir_all(&folder).and_then(|()| write_and_read(&folder));
    _ = fs::remove_dir_all(&folder);
    result.unwrap_or_else(|error| CardTest::Failed(RedactedText::new(&error.to_string())))
}

fn write_and_read(folder: &Path) -> io::Result<CardTest> {
    // The data differs in every block and every test, so that lost and misplaced writes are noticed too.
    let random = RandomState::new();
    let chunk = |number: usize| -> Vec<u8> {
        let start = random.hash_one(number);
        let words =
            (0..CHUNK as u64 / 8).map(|word| start.wrapping_add(word).wrapping_mul(0x9e37_79b9_7f4a_7c15));
        words.flat_map(u64::to_le_bytes).collect()
    };
    let chunks = 0..(CARD_TEST_MIB << 20) / CHUNK;
    let path = folder.join("data");
    let mut file = File::create(&path)?;
    let started = Instant::now();
    for number in chunks.clone() {
        file.write_all(&chunk(number))?;
    }
    file.sync_all()?;
    let took = started.elapsed();

    // Drops the cached copy, so that the data comes from the card. Not every file system supports this.
    _ = fadvise(&file, 0, None, Advice::DontNeed);
    let (mut file, mut found) = (File::open(&path)?, vec![0; CHUNK]);
    for number in chunks {
        file.read_exact(&mut found)?;
        if found != chunk(number) {
            return Ok(CardTest::Corrupted);
        }
    }
    let speed = measure_card(folder, || started.elapsed())?;
    let writes_per_s = count_writes(&File::options().write(true).open(&path)?)?;
    Ok(CardTest::Intact {
        took,
        speed,
        writes_per_s,
    })
}

/// Returns how many scattered blocks of `file` can be overwritten and synced per second. Unlike appending, this needs no
/// writes to the journal, so the result is comparable with a card's rating.
fn count_writes(file: &File) -> io::Result<u32> {
    let (random, block) = (RandomState::new(), [0x42; 4096]);
    let blocks = ((CARD_TEST_MIB << 20) / block.len()) as u64;
    let (started, mut writes) = (Instant::now(), 0);
    while writes < COUNTED_WRITES && started.elapsed() < COUNT_DURATION {
        for _ in 0..WRITES_PER_SYNC {
            file.write_all_at(&block, random.hash_one(writes) % blocks * block.len() as u64)?;
            writes += 1;
        }
        file.sync_data()?;
    }
    let rate = u128::from(writes) * 1_000_000 / started.elapsed().as_micros().max(1);
    Ok(u32::try_from(rate).unwrap_or(u32::MAX))
}

/// Keeps all cores busy for `duration`, and records the power supply's state in `machine`. Stops at the first sign of
/// undervoltage. Returns the duration of the load.
pub fn stress(machine: &mut Machine, root: &Path, duration: Duration) -> Duration {
    let started = Instant::now();
    let is_over = AtomicBool::new(false);
    thread::scope(|scope| {
        for _ in 0..machine.system.cores {
            // If a thread cannot be started, the load is merely lighter.
            _ = thread::Builder::new().spawn_scoped(scope, || {
                let mut value = 1.0_f64;
                while !is_over.load(Relaxed) {
                    value = black_box(value * 1.000_001 + 1.0).sqrt();
                }
            });
        }
        loop {
            thread::sleep(POLL_INTERVAL);
            machine.readings.power = Power::read(root);
            if machine.readings.power.is_low() || started.elapsed() >= duration {
                break;
            }
        }
        is_over.store(true, Relaxed);
    });
    machine.history.record(machine.readings.power, machine.now);
    started.elapsed()
}
