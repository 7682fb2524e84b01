//! Describes the board, power supply, card and watchdog.

use api::{Message, message, nodes::bootloader::Bootloader};

use super::Findings;
use crate::{
    doctor::{CardTest, Facts, Watchdog, probes::CARD_TEST_MIB},
    warnings::size,
};

/// The rate of small writes below which a card is reported as slow. The 500 a second of an A1 card go unnoticed, whereas
/// each new container takes seconds at 100. Cards are rated without syncing, so this leaves a margin.
const MIN_WRITES_PER_S: u32 = 200;

/// Returns whether the node is a virtual Pi. If so, also adds a note that there is no hardware to test.
fn is_virtual(facts: &Facts, findings: &mut Findings) -> bool {
    if facts.virtual_board.is_some() {
        findings.note(message!(
            "doctor.virtual",
            "A virtual Pi has no hardware to test."
        ));
    }
    facts.virtual_board.is_some()
}

pub(super) fn board(facts: &Facts, findings: &mut Findings) {
    if is_virtual(facts, findings) {
        return;
    }
    let machine = &facts.machine;
    findings.pass(message!(
        "doctor.board",
        [
            "{board} with one core and {memory} of memory, of which {free} is available.",
            "{board} with {count} cores and {memory} of memory, of which {free} is available."
        ],
        board = machine.board.display_name,
        count = machine.system.cores,
        memory = size(machine.readings.memory_total_bytes),
        free = size(machine.readings.memory_available_bytes)
    ));
    if !machine.is_pi() {
        findings.note(message!("doctor.not-a-pi", "This machine is not a Raspberry Pi."));
    }
    if let Some((problem, fix)) = machine.bootloader.as_ref().and_then(Bootloader::warning) {
        findings.warn(problem, fix);
    }
    findings.note(match machine.readings.temperature_c {
        Some(celsius) => message!(
            "doctor.temperature",
            "The processor is at {degrees} °C.",
            degrees = format!("{celsius:.0}")
        ),
        None => message!("doctor.no-temperature", "No temperature sensor was found."),
    });
}

pub(super) fn power(facts: &Facts, findings: &mut Findings) {
    if is_virtual(facts, findings) {
        return;
    }
    if !facts.machine.measures_voltage() {
        return findings.note(message!(
            "doctor.power-unmeasured",
            "This board or its kernel cannot detect a weak power supply."
        ));
    }
    // Always pass here, because the warning rules separately report a power supply that is or was too weak.
    findings.pass(
        match (facts.machine.readings.power.is_low(), facts.stressed_for) {
            (true, Some(_)) => message!(
                "doctor.power-low-under-load",
                "The voltage dropped with all cores busy."
            ),
            (true, None) => message!(
                "doctor.power-low",
                "The voltage is too low even without a load test."
            ),
            (false, Some(duration)) => message!(
                "doctor.power-under-load",
                "The voltage was sufficient after {seconds} s with all cores busy.",
                seconds = duration.as_secs()
            ),
            (false, None) => message!(
                "doctor.power-without-load",
                "The voltage is currently sufficient. The load test was skipped."
            ),
        },
    );
}

pub(super) fn card(facts: &Facts, findings: &mut Findings) {
    for problem in &facts.settings_problems {
        let (sentence, fix) = api::settings::file::explain(problem.to_string());
        findings.warn(sentence, fix);
    }
    if is_virtual(facts, findings) {
        return;
    }
    let readings = &facts.machine.readings;
    if let Some(storage) = &readings.storage {
        let details = [
            storage.maker(),
            storage.name.as_deref(),
            storage.manufactured.as_deref(),
        ];
        let names: Vec<_> = [storage.device.as_str()]
            .into_iter()
            .chain(details.into_iter().flatten())
            .collect();
        findings.note(message!(
            "doctor.card-device",
            "Device: {device} ({size}).",
            device = names.join(", "),
            size = size(storage.size_bytes)
        ));
    }
    findings.note(message!(
        "doctor.card-space",
        "{free} of {total} is free.",
        free = size(readings.disk_free_bytes),
        total = size(readings.disk_total_bytes)
    ));
    match &facts.card {
        CardTest::Intact { took, speed, .. } => findings.pass(message!(
            "doctor.card-intact",
            "{size} MiB were written in {took} ms and read back intact. A small write takes {median} ms (99th \
             percentile: {slowest} ms).",
            size = CARD_TEST_MIB,
            took = took.as_millis(),
            median = speed.p50.as_millis(),
            slowest = speed.p99.as_millis()
        )),
        CardTest::Skipped => findings.warn(
            message!(
                "doctor.card-skipped",
                "The write test was skipped, because the card is read-only or nearly full."
            ),
            message!("doctor.card-skipped-fix", "Run the self-test again when the card can be written to."),
        ),
        CardTest::Corrupted => findings.fail(
            message!(
                "doctor.card-corrupted",
                "The card returned different data from what was written. It is faulty or counterfeit."
            ),
            replace_card(),
        ),
        CardTest::Failed(error) => findings.fail(
            message!("doctor.card-failed", "The write test failed: {error}.", error),
            replace_card(),
        ),
        CardTest::TimedOut(limit) => findings.fail(
            message!(
                "doctor.card-timed-out",
                "The write test did not finish within {seconds} s.",
                seconds = limit.as_secs()
            ),
            replace_card(),
        ),
    }
    if let CardTest::Intact { writes_per_s, .. } = facts.card {
        write_rate(writes_per_s, findings);
    }
}

fn write_rate(rate: u32, findings: &mut Findings) {
    if rate >= MIN_WRITES_PER_S {
        return findings.pass(message!(
            "doctor.card-rate",
            "The card manages {rate} small writes a second, which is enough.",
            rate
        ));
    }
    findings.warn(
        message!(
            "doctor.card-rate-low",
            "The card manages only {rate} small writes a second, so a new container can take seconds. Expect delays after a \
             power cut, at the start of a lesson, and when images and apps start.",
            rate
        ),
        message!(
            "doctor.card-rate-low-fix",
            "Repeat the test while the Pi is idle. If the rate stays low, use a card rated A1 or A2."
        ),
    );
}

fn replace_card() -> Message {
    message!(
        "doctor.card-fix",
        "Download a backup and check the power supply. If the test fails again, replace the card."
    )
}

pub(super) fn watchdog(facts: &Facts, findings: &mut Findings) {
    if is_virtual(facts, findings) {
        return;
    }
    let Some(Watchdog {
        name,
        armed,
        timeout_s,
    }) = &facts.machine.watchdog
    else {
        let missing = message!("doctor.no-watchdog", "No hardware watchdog was found.");
        return if facts.machine.is_pi() {
            findings.warn(
                missing,
                message!(
                    "doctor.no-watchdog-fix",
                    "Check that the kernel loads the `bcm2835_wdt` driver. Without it, a Pi that hangs must be unplugged."
                ),
            )
        } else {
            findings.note(missing)
        };
    };
    match (armed, timeout_s) {
        (Some(true), Some(seconds)) => findings.pass(message!(
            "doctor.watchdog-armed",
            "The watchdog ({name}) is armed, with a timeout of {seconds} s.",
            name,
            seconds
        )),
        (Some(false), _) => findings.warn(
            message!(
                "doctor.watchdog-unarmed",
                "The watchdog ({name}) is not armed, so this Pi will not restart if it hangs.",
                name
            ),
            message!(
                "doctor.watchdog-unarmed-fix",
                "Set `RuntimeWatchdogSec` in systemd's configuration (at most 15 s on kernels before 6.8), remove any \
                 `systemd.watchdog_sec` from the kernel's command line, and restart."
            ),
        ),
        _ => findings.note(message!(
            "doctor.watchdog-unknown",
            "This kernel does not report the state of the watchdog ({name}).",
            name
        )),
    }
}
