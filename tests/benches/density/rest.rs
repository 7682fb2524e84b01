//! Waits for background work to end, such as building images, filling pools and importing modules in advance.

use std::{thread::sleep, time::Duration};

use crate::table;

/// The quiet time that counts as rest. Nodes pause for less between two steps of such work.
pub(crate) const QUIET_SECONDS: u32 = 4;

/// The CPU time per second that counts as work. Idle nodes use less, and a single import of `requests` about as much.
const BUSY_CPU_MS: u64 = 200;

const LIMIT_SECONDS: u32 = 180;

/// Running totals that reveal work.
pub(crate) struct Activity {
    /// A count that does not change while the bramble is idle.
    pub(crate) changes: u64,
    pub(crate) cpu_ms: u64,
}

/// Waits until there has been no work for `quiet_seconds`. At the time limit, it records that and returns.
pub(crate) fn wait(quiet_seconds: u32, read: impl Fn() -> Activity) {
    let (mut before, mut last_busy) = (read(), 0);
    for second in 1..=LIMIT_SECONDS {
        sleep(Duration::from_secs(1));
        let now = read();
        if now.changes != before.changes || now.cpu_ms > before.cpu_ms + BUSY_CPU_MS {
            last_busy = second;
        } else if second - last_busy >= quiet_seconds {
            return;
        }
        before = now;
    }
    table::unwanted(
        &format!("Brambles that were still busy after {LIMIT_SECONDS} s without calls"),
        1,
    );
}
