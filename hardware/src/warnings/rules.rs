//! The rules for warnings: one function for each possible problem.

use std::time::Duration;

use api::{Message, message};

use super::{Code, WarningContext, card_network};
use crate::sensors::{Clock, LinkKind, Readings, StorageKind, Throttled};

/// A problem's code, description and fix.
pub(super) type Finding = (Code, Message, Message);
type Rule = fn(&Readings, &WarningContext<'_>) -> Option<Finding>;

pub(super) const ALL: &[Rule] = &[
    power,
    heat,
    slowed,
    read_only,
    root,
    card_errors,
    disk_space,
    card_worn,
    card_slow,
    card_busy,
    memory,
    pressure,
    load,
    limits,
    cable,
    signal,
    card_network::access_point,
    card_network::address_in_use,
    clock,
    pages,
];

const MIB: u64 = 1024 * 1024;
const GIB: u64 = 1024 * MIB;
const HOUR: Duration = Duration::from_secs(3600);
const DAY: Duration = Duration::from_secs(24 * 3600);

fn power(readings: &Readings, context: &WarningContext<'_>) -> Option<Finding> {
    let event = context.history.low_power;
    let (code, sentence) = match event.ago(context.now) {
        _ if readings.power.is_low() => (
            Code::PowerLow,
            message!(
                "hardware.power-low",
                "This Pi's power supply is too weak. The Pi may crash, and files on its SD card may be corrupted."
            ),
        ),
        Some(ago) if ago <= DAY => (
            Code::PowerDipped,
            message!(
                "hardware.power-dipped",
                "This Pi's power supply was too weak {ago}.",
                ago = time_ago(ago)
            ),
        ),
        None if event.only_before() => (
            Code::PowerDipped,
            message!(
                "hardware.power-dipped-earlier",
                "This Pi's power supply was too weak at some point since it started."
            ),
        ),
        _ => return None,
    };
    let fix = message!(
        "hardware.power-fix",
        "Use a dedicated power supply designed for this model, with a short, thick cable. Try \
                 unplugging USB devices. Then restart this Pi to clear the warning."
    );
    Some((code, sentence, fix))
}

fn heat(readings: &Readings, context: &WarningContext<'_>) -> Option<Finding> {
    let celsius = readings.temperature_c?;
    // Use higher thresholds on other machines, because a temperature that slows a Pi down is normal for a laptop.
    let (hot, too_hot) = match context.board.processor {
        Some(_) => (80.0, 85.0),
        None => (95.0, 100.0),
    };
    let degrees = format!("{celsius:.0}");
    let throttled = readings.power.throttled;
    let has_slowed = throttled.is_some_and(|firmware| firmware.slowed() || firmware.soft_limit());
    let (code, sentence) = match celsius {
        cool if cool < hot => return None,
        warm if warm < too_hot && !has_slowed => (
            Code::Hot,
            message!(
                "hardware.hot",
                "This Pi is at {degrees} °C and will soon have to slow down.",
                degrees
            ),
        ),
        _ => (
            Code::TooHot,
            message!(
                "hardware.too-hot",
                "This Pi is at {degrees} °C and has slowed down to prevent damage.",
                degrees
            ),
        ),
    };
    let fix = if context.board.lacks_fan_driver(readings) {
        message!(
            "hardware.heat-fix-no-fan-driver",
            "This image cannot drive the Pi 5's fan, so the firmware slows the Pi down instead. Add a large \
             heat sink or a fan that runs constantly, or use the Raspberry Pi OS image."
        )
    } else {
        message!(
            "hardware.heat-fix",
            "Add a heat sink or a fan, or leave more space around it."
        )
    };
    Some((code, sentence, fix))
}

/// The boards that slow down slightly at a soft temperature limit of 60 °C.
const SOFT_LIMIT_BOARDS: &[&str] = &["pi-3b-plus", "pi-3a-plus"];

fn slowed(readings: &Readings, context: &WarningContext<'_>) -> Option<Finding> {
    let firmware = |flag: fn(Throttled) -> bool| readings.power.throttled.is_some_and(flag);
    let is_cooler_than = |limit: f64| readings.temperature_c.is_none_or(|celsius| celsius < limit);
    let has_soft_limit = SOFT_LIMIT_BOARDS.contains(&context.board.short.as_str());
    if firmware(Throttled::soft_limit) || (has_soft_limit && !is_cooler_than(60.0)) {
        return is_cooler_than(80.0).then(|| {
            let sentence = message!(
                "hardware.soft-limit",
                "This Pi is above 60 °C and has slowed down slightly. This is normal for this model and does \
                 no harm."
            );
            (
                Code::Slowed,
                sentence,
                message!(
                    "hardware.soft-limit-fix",
                    "Add a heat sink or a fan for full speed."
                ),
            )
        });
    }
    // Undervoltage and overheating have separate warnings.
    (firmware(Throttled::slowed) && !readings.power.is_low() && is_cooler_than(80.0)).then(|| {
        let sentence = message!(
            "hardware.throttled",
            "This Pi's firmware has slowed it down because of heat or a weak power supply."
        );
        (
            Code::Slowed,
            sentence,
            message!(
                "hardware.throttled-fix",
                "Use a better power supply, and improve the cooling."
            ),
        )
    })
}

fn root(readings: &Readings, _: &WarningContext<'_>) -> Option<Finding> {
    // If the data is on the root file system, the `ReadOnly` warning is more useful.
    (readings.root_failed && !readings.disk_read_only).then(|| {
        let sentence = message!(
            "hardware.root-read-only",
            "This Pi's system partition has become read-only, because its files are corrupt or the SD \
                 card has failed."
        );
        (
            Code::RootReadOnly,
            sentence,
            message!(
                "hardware.root-read-only-fix",
                "Download a backup before you restart this Pi. If the problem returns, write the image to a new card."
            ),
        )
    })
}

fn read_only(readings: &Readings, _: &WarningContext<'_>) -> Option<Finding> {
    readings.disk_read_only.then(|| {
        let sentence = message!(
            "hardware.card-read-only",
            "This Pi's SD card has become read-only, because it has failed or its files are corrupt."
        );
        (
            Code::CardReadOnly,
            sentence,
            message!(
                "hardware.card-read-only-fix",
                "Download a backup before you restart this Pi. If the problem returns, write the image to a new card."
            ),
        )
    })
}

fn card_errors(readings: &Readings, _: &WarningContext<'_>) -> Option<Finding> {
    let errors = readings.storage.as_ref()?.errors;
    (errors > 0).then(|| {
        (
            Code::CardErrors,
            message!(
                "hardware.card-errors",
                [
                    "A file system error was found on this Pi's SD card.",
                    "{count} file system errors were found on this Pi's SD card."
                ],
                count = errors
            ),
            message!(
                "hardware.card-errors-fix",
                "Restart this Pi to repair the file system. If the problem returns, check the power supply \
                 first, then replace the card."
            ),
        )
    })
}

fn disk_space(readings: &Readings, _: &WarningContext<'_>) -> Option<Finding> {
    let (free, total) = (readings.disk_free_bytes, readings.disk_total_bytes);
    let code = match free {
        _ if total == 0 => return None,
        free if free < (total / 50).min(256 * MIB) => Code::DiskFull,
        free if free < (total / 10).min(GIB) => Code::DiskNearlyFull,
        _ => return None,
    };
    Some((
        code,
        message!(
            "hardware.card-full",
            "This Pi's SD card is nearly full, with {free} left.",
            free = size(free)
        ),
        message!(
            "hardware.card-full-fix",
            "Remove unused functions and images, or use a larger card."
        ),
    ))
}

fn card_worn(readings: &Readings, _: &WarningContext<'_>) -> Option<Finding> {
    let storage = readings.storage.as_ref()?;
    let used = storage.life_used_percent.filter(|used| *used >= 90);
    let sentence = match used {
        Some(used) => message!(
            "hardware.card-worn",
            "This Pi's flash storage has used {used}% of its rated life.",
            used
        ),
        None if storage.spare_low => {
            message!(
                "hardware.card-spares-low",
                "This Pi's flash storage has almost no spare blocks left."
            )
        }
        None => return None,
    };
    Some((
        Code::CardWorn,
        sentence,
        message!(
            "hardware.card-worn-fix",
            "Download a backup from the portal, and replace the card or module soon."
        ),
    ))
}

/// The write latencies above which a card counts as slow. They match the thresholds for choosing controllers, so that
/// the warning explains why a Pi was not chosen. `tests/tests/in_process/lights.rs` checks that the two sets agree.
const SLOW_P50: Duration = Duration::from_millis(50);
const SLOW_P99: Duration = Duration::from_millis(200);

fn card_slow(_: &Readings, context: &WarningContext<'_>) -> Option<Finding> {
    let speed = context.card_speed?;
    let is_slow = speed.p50 > SLOW_P50 || speed.p99 > SLOW_P99;
    is_slow.then(|| {
        (
            Code::CardSlow,
            message!("hardware.card-slow", "This Pi's SD card is slow: a small write usually takes {median} ms, and sometimes {slowest} ms.", median = speed.p50.as_millis(), slowest = speed.p99.as_millis()),
            message!("hardware.card-slow-fix", "It can still run functions, but other Pis are preferred as leader because it would delay \
                 every change. Cards rated A2 are faster."),
        )
    })
}

fn card_busy(readings: &Readings, _: &WarningContext<'_>) -> Option<Finding> {
    let storage = readings
        .storage
        .as_ref()
        .filter(|s| s.kind != StorageKind::Disk && s.size_bytes > 0)?;
    let written = storage.written_since_boot_bytes?;
    if readings.uptime_s < 6 * HOUR.as_secs() {
        return None;
    }
    let per_day = u128::from(written) * u128::from(DAY.as_secs()) / u128::from(readings.uptime_s);
    (per_day > u128::from(storage.size_bytes)).then(|| {
        (
            Code::CardBusy,
            message!(
                "hardware.card-busy",
                "This Pi writes more data each day than its SD card holds: {written} since it started.",
                written = size(written)
            ),
            message!(
                "hardware.card-busy-fix",
                "Find the function responsible and reduce its writes, or store its files on a USB disk."
            ),
        )
    })
}

fn reduce_load() -> Message {
    message!(
        "hardware.reduce-load",
        "Scale down its functions, or add another Pi to the bramble."
    )
}

fn memory(readings: &Readings, _: &WarningContext<'_>) -> Option<Finding> {
    let (free, total) = (readings.memory_available_bytes, readings.memory_total_bytes);
    (total > 0 && free < (total / 20).clamp(32 * MIB, 256 * MIB).min(total)).then(|| {
        let sentence = message!(
            "hardware.memory-low",
            "This Pi is almost out of memory, with {free} left.",
            free = size(free)
        );
        (Code::MemoryLow, sentence, reduce_load())
    })
}

fn pressure(readings: &Readings, _: &WarningContext<'_>) -> Option<Finding> {
    let waited = readings.memory_pressure?.some_60_s;
    (waited >= 20.0).then(|| {
        let sentence = message!(
            "hardware.memory-pressure",
            "Programs on this Pi spend {percent}% of their time waiting for memory.",
            percent = format!("{waited:.0}")
        );
        (Code::MemoryPressure, sentence, reduce_load())
    })
}

fn load(readings: &Readings, context: &WarningContext<'_>) -> Option<Finding> {
    let cores = f64::from(context.system.cores);
    (readings.load_5_min > 4.0 * cores).then(|| {
        (
            Code::Overloaded,
            message!(
                "hardware.overloaded",
                "This Pi is overloaded: on average, {load} processes are competing for {cores} cores.",
                load = format!("{:.0}", readings.load_5_min),
                cores
            ),
            reduce_load(),
        )
    })
}

fn limits(readings: &Readings, _: &WarningContext<'_>) -> Option<Finding> {
    (readings.memory_limits == Some(false)).then(|| {
        (
            Code::MemoryLimitsOff,
            message!(
                "hardware.memory-limits-off",
                "This Pi does not enforce memory limits, so one function can use up all the memory."
            ),
            message!(
                "hardware.memory-limits-off-fix",
                "Add `cgroup_enable=memory` to the end of the line in `cmdline.txt` on the card's first \
                 partition, then restart."
            ),
        )
    })
}

fn cable(readings: &Readings, _: &WarningContext<'_>) -> Option<Finding> {
    let speed = readings.links.iter().find_map(|link| match link.kind {
        LinkKind::Wired { speed_mbit } if link.up => speed_mbit.filter(|speed| *speed <= 10),
        _ => None,
    })?;
    Some((
        Code::NetworkSlow,
        message!(
            "hardware.network-slow",
            "This Pi's wired connection is running at only {speed} Mbit/s.",
            speed
        ),
        message!(
            "hardware.network-slow-fix",
            "Try another cable, then another port on the switch."
        ),
    ))
}

fn signal(readings: &Readings, _: &WarningContext<'_>) -> Option<Finding> {
    let is_wired = |kind| matches!(kind, LinkKind::Wired { .. });
    // Weak Wi-Fi does not matter if a cable is connected.
    if readings.links.iter().any(|link| link.up && is_wired(link.kind)) {
        return None;
    }
    let dbm = readings.links.iter().find_map(|link| match link.kind {
        LinkKind::Wifi { signal_dbm } if link.up => signal_dbm.filter(|dbm| *dbm < -75),
        _ => None,
    })?;
    Some((
        Code::WifiWeak,
        message!(
            "hardware.wifi-weak",
            "This Pi's Wi-Fi signal is weak ({dbm} dBm).",
            dbm
        ),
        message!(
            "hardware.wifi-weak-fix",
            "Move it closer to the access point and away from metal, or use a cable."
        ),
    ))
}

fn clock(readings: &Readings, _: &WarningContext<'_>) -> Option<Finding> {
    // Allow time servers two minutes to respond.
    let is_unknown = readings.clock == Clock::NotSet || readings.clock == Clock::Restored;
    (is_unknown && readings.uptime_s > 120).then(|| {
        (
            Code::ClockNotSet,
            message!(
                "hardware.clock-not-set",
                "This Pi's clock is not set, because no time server has responded."
            ),
            message!(
                "hardware.clock-not-set-fix",
                "Schedules may run at the wrong time, tokens may expire at the wrong time, and image downloads \
                 may fail. An admin can set the clocks in the portal or with `bramble clock --set`. For a \
                 permanent fix, set `time_servers` in `bramble.toml`."
            ),
        )
    })
}

fn pages(_: &Readings, context: &WarningContext<'_>) -> Option<Finding> {
    let bytes = context.system.page_bytes;
    (bytes > 4096 && context.board.processor.is_some()).then(|| {
        (
            Code::LargePages,
            message!("hardware.large-pages", "This Pi's kernel uses {size} KiB memory pages, so 32-bit images and a few others cannot run.", size = bytes / 1024),
            message!("hardware.large-pages-fix", "Add `kernel=kernel8.img` to `config.txt` on the card's first partition, then restart."),
        )
    })
}

/// Returns a phrase such as `14 minutes ago`. It changes at most once a minute.
fn time_ago(ago: Duration) -> Message {
    match ago.as_secs() {
        0..60 => message!("hardware.seconds-ago", "less than a minute ago"),
        seconds @ 60..3600 => message!(
            "hardware.minutes-ago",
            ["a minute ago", "{count} minutes ago"],
            count = seconds / 60
        ),
        seconds => message!(
            "hardware.hours-ago",
            ["an hour ago", "{count} hours ago"],
            count = seconds / 3600
        ),
    }
}

/// Formats a size for display, such as `3.5 GiB` or `120 MiB`.
pub(crate) fn size(bytes: u64) -> String {
    if bytes >= GIB {
        format!("{}.{} GiB", bytes / GIB, bytes % GIB * 10 / GIB)
    } else {
        format!("{} MiB", bytes / MIB)
    }
}
