//! Describes the network, clock, Docker, memory limits and status light.

use std::time::Duration;

use api::{
    Message, message,
    nodes::sensors::{Severity, Warning},
    problems::ProblemKind,
};

use super::Findings;
use crate::{
    doctor::{DockerTest, Facts, LightTest, LimitTest, PeerTest, RedactedText, TEST_LIMIT},
    sensors::{Clock, Link, LinkKind},
    warnings::size,
};

/// The largest difference from the leader's clock that is not reported as a problem.
const CLOCK_TOLERANCE: Duration = Duration::from_secs(2);

/// The round trip above which a connection to another node is reported as slow.
const SLOW_ROUND_TRIP: Duration = Duration::from_millis(500);

pub(super) fn network(facts: &Facts, findings: &mut Findings) {
    if facts.virtual_board.is_none() {
        links(facts, findings);
    }
    if facts.peers.is_empty() {
        return findings.note(message!(
            "doctor.no-peers",
            "No other Pis are known, so none were contacted."
        ));
    }
    let names = |predicate: fn(&PeerTest) -> bool| {
        let names: Vec<_> = facts
            .peers
            .iter()
            .filter(|peer| predicate(peer))
            .map(|peer| peer.name.as_str())
            .collect();
        (!names.is_empty()).then(|| names.join(", "))
    };
    let round_trips: Vec<_> = facts.peers.iter().filter_map(|peer| peer.round_trip).collect();
    if let Some(slowest) = round_trips.iter().max() {
        findings.pass(message!(
            "doctor.peers-reached",
            [
                "One other Pi responded in {slowest} ms.",
                "{count} other Pis responded within {slowest} ms."
            ],
            count = round_trips.len(),
            slowest = slowest.as_millis().max(1)
        ));
    }
    if let Some(names) = names(|peer| peer.round_trip.is_some_and(|time| time > SLOW_ROUND_TRIP)) {
        findings.warn(
            message!("doctor.peers-slow", "The connection to {names} is slow.", names),
            message!(
                "doctor.peers-slow-fix",
                "Use cables between the Pis, and check whether they are overloaded."
            ),
        );
    }
    // The fault may be at the other end, so this is only a warning.
    if let Some(names) = names(|peer| peer.round_trip.is_none()) {
        findings.warn(
            message!("doctor.peers-silent", "There was no response from {names}.", names),
            message!(
                "doctor.peers-silent-fix",
                "Check that all Pis are switched on, and that the network lets them reach each other (TCP port 7443 \
                 by default)."
            ),
        );
    }
}

fn links(facts: &Facts, findings: &mut Findings) {
    let links = &facts.machine.readings.links;
    // Some drivers never report a link as up.
    let is_connected = |link: &&Link| link.up || link.default_route;
    for link in links.iter().filter(is_connected) {
        let name = &link.name;
        findings.pass(match link.kind {
            LinkKind::Wired {
                speed_mbit: Some(speed),
            } => {
                message!(
                    "doctor.link-wired",
                    "{name} is connected at {speed} Mbit/s.",
                    name,
                    speed
                )
            }
            LinkKind::Wifi {
                signal_dbm: Some(dbm),
            } => {
                message!(
                    "doctor.link-wifi",
                    "{name} is connected with a signal of {dbm} dBm.",
                    name,
                    dbm
                )
            }
            _ => message!("doctor.link", "{name} is connected.", name),
        });
    }
    let reaches_others = facts.peers.iter().any(|peer| peer.round_trip.is_some());
    if !links.is_empty() && !links.iter().any(|link| is_connected(&link)) && !reaches_others {
        findings.fail(
            message!("doctor.no-link", "No network interface is connected."),
            message!(
                "doctor.no-link-fix",
                "Check the cable and the switch, or the Wi-Fi settings in `bramble.toml`."
            ),
        );
    }
}

pub(super) fn clock(facts: &Facts, findings: &mut Findings) {
    let set_clocks = || {
        message!(
            "doctor.clock-fix",
            "Give the Pis access to a time server, or set their clocks from the browser in the portal."
        )
    };
    if facts.virtual_board.is_none() {
        match facts.machine.readings.clock {
            // The warning rules tolerate an unset clock for two minutes after boot, to give time servers a chance. The
            // self-test reports it even during that period.
            Clock::NotSet | Clock::Restored if facts.machine.readings.uptime_s <= 120 => {
                findings.warn(
                    message!("doctor.clock-not-set-yet", "The clock has not been set yet."),
                    set_clocks(),
                );
            }
            Clock::NotSet | Clock::Restored => {}
            _ => findings.pass(message!("doctor.clock-set", "The clock is set.")),
        }
    }
    if facts.is_leader {
        return findings.note(message!(
            "doctor.clock-of-leader",
            "This Pi is the leader, so the other Pis' clocks are compared with its clock."
        ));
    }
    let leader = facts.peers.iter().find(|peer| peer.is_leader);
    let Some((ahead_ms, round_trip)) = leader.and_then(|leader| leader.ahead_ms.zip(leader.round_trip))
    else {
        return findings.note(message!(
            "doctor.clock-not-compared",
            "The clock was not compared with a leader's clock."
        ));
    };
    let offset = Duration::from_millis(ahead_ms.unsigned_abs());
    // Allow an extra half round trip, because the leader read its clock at an unknown point during the request.
    if offset <= CLOCK_TOLERANCE + round_trip / 2 {
        return findings.pass(message!(
            "doctor.clock-agrees",
            "The clock differs from the leader's by {offset} ms.",
            offset = offset.as_millis()
        ));
    }
    let seconds = offset.as_secs();
    let sentence = if ahead_ms > 0 {
        message!(
            "doctor.clock-ahead",
            "The clock is {seconds} s ahead of the leader's.",
            seconds
        )
    } else {
        message!(
            "doctor.clock-behind",
            "The clock is {seconds} s behind the leader's.",
            seconds
        )
    };
    findings.warn(sentence, set_clocks());
}

fn without_docker() -> Message {
    message!(
        "doctor.without-docker",
        "This node runs functions without Docker."
    )
}

fn restart_docker() -> Message {
    message!(
        "doctor.docker-fix",
        "Restart this Pi. If the problem remains, read Docker's log with `journalctl -u docker`."
    )
}

pub(super) fn docker(facts: &Facts, findings: &mut Findings) {
    match &facts.docker {
        None => findings.note(without_docker()),
        Some(DockerTest::Ran { took, .. }) => findings.pass(message!(
            "doctor.docker-ran",
            "A test container started, ran and exited in {took} ms.",
            took = took.as_millis()
        )),
        Some(DockerTest::Unreachable(error)) => findings.fail(
            message!("doctor.docker-unreachable", "Docker is not responding: {error}.", error),
            message!(
                "doctor.docker-unreachable-fix",
                "If this Pi has just started, try again in a minute. Otherwise, check that Docker is installed and \
                 running with `systemctl status docker`."
            ),
        ),
        Some(DockerTest::Failed { error, .. }) => findings.fail(container_failed(error), restart_docker()),
        Some(DockerTest::TimedOut(limit)) => findings.fail(
            message!(
                "doctor.docker-timed-out",
                "The test containers did not finish within {seconds} s.",
                seconds = limit.as_secs()
            ),
            restart_docker(),
        ),
    }
    match facts.reaches_gateway {
        None => {}
        Some(true) => findings.pass(message!(
            "doctor.gateway-reached",
            "A container reached the gateway."
        )),
        Some(false) => {
            let warning = gateway_blocked();
            findings.fail(warning.sentence, warning.cure);
        }
    }
    match &facts.calls {
        None => {}
        Some(Ok(times)) => findings.pass(message!(
            "doctor.calls",
            "A Python function took {cold} ms for a cold start, and {warm} µs for a warm call.",
            cold = times.cold_start_us.div_ceil(1000),
            warm = times.warm_call_us
        )),
        Some(Err(error)) => findings.warn(
            message!(
                "doctor.calls-failed",
                "A Python function could not be timed: {error}.",
                error
            ),
            message!(
                "doctor.calls-failed-fix",
                "Check that `python3` is installed, and repeat the test while the Pi is idle."
            ),
        ),
    }
}

/// Returns the warning about a firewall between functions and the gateway.
pub fn gateway_blocked() -> Warning {
    let sentence = message!(
        "doctor.gateway-blocked",
        "A firewall on this Pi keeps functions from reaching the gateway, which they need for key-value data, other functions and apps."
    );
    let fix = message!(
        "doctor.gateway-blocked-fix",
        "In this Pi's firewall (nftables, firewalld, ufw or iptables), allow TCP ports 8080 and 8079 from the interfaces whose names start with `br-`."
    );
    Warning::new(ProblemKind::GatewayBlocked, Severity::Serious, sentence, fix)
}

fn container_failed(error: &RedactedText) -> Message {
    message!(
        "doctor.container-failed",
        "The test container failed: {error}.",
        error
    )
}

pub(super) fn memory_limits(facts: &Facts, findings: &mut Findings) {
    let limit = size(TEST_LIMIT.bytes());
    match &facts.docker {
        None => findings.note(without_docker()),
        Some(DockerTest::Ran { limit: test, .. }) => match test {
            LimitTest::Enforced => findings.pass(message!(
                "doctor.limit-enforced",
                "The kernel stopped a test container that exceeded its limit of {limit}.",
                limit
            )),
            LimitTest::Ignored => findings.fail(
                message!("doctor.limit-ignored", "A container's limit of {limit} is not enforced.", limit),
                message!(
                    "doctor.limit-ignored-fix",
                    "Check that the kernel's memory cgroup is enabled, and read the warnings from `docker info`."
                ),
            ),
            LimitTest::Skipped => findings.warn(
                message!("doctor.limit-skipped", "Too little memory is available to test the limits safely."),
                message!("doctor.limit-skipped-fix", "Scale down some functions, and run the self-test again."),
            ),
            LimitTest::Failed(error) => findings.fail(container_failed(error), restart_docker()),
        },
        Some(_) => findings.note(message!(
            "doctor.limit-needs-docker",
            "The limits cannot be tested until Docker works."
        )),
    }
}

/// Returns the configured lights. A missing default light is omitted unless the machine is a real Pi.
fn lamps(facts: &Facts) -> Vec<&(String, Option<RedactedText>)> {
    let LightTest::Blinked { lamps, .. } = &facts.light else {
        return Vec::new();
    };
    let is_pi = facts.machine.is_pi() && facts.virtual_board.is_none();
    let is_absent = |name: &str, error: &Option<RedactedText>| name == "onboard" && error.is_some() && !is_pi;
    lamps
        .iter()
        .filter(|(name, error)| !is_absent(name, error))
        .collect()
}

pub(super) fn is_light_unconfirmed(facts: &Facts) -> bool {
    let is_unanswered = matches!(facts.light, LightTest::Blinked { seen: None, .. });
    is_unanswered && lamps(facts).iter().any(|(_, error)| error.is_none())
}

pub(super) fn light(facts: &Facts, findings: &mut Findings) {
    let LightTest::Blinked { seen, .. } = facts.light else {
        return findings.note(message!(
            "doctor.light-in-use",
            "The running node controls the light. To test it, stop the node or run the self-test through the bramble."
        ));
    };
    let lamps = lamps(facts);
    if lamps.is_empty() {
        findings.note(message!("doctor.no-light", "This node has no status light."));
    }
    let fix = || {
        message!(
            "doctor.light-fix",
            "Check the `light` setting in `bramble.toml`, and the wiring of an external light."
        )
    };
    for (name, error) in lamps {
        match (error, seen) {
            (Some(error), _) => findings.fail(
                message!(
                    "doctor.light-broken",
                    "The light `{name}` does not work: {error}.",
                    name,
                    error
                ),
                fix(),
            ),
            (None, Some(false)) => findings.fail(
                message!(
                    "doctor.light-not-seen",
                    "The light `{name}` accepted the signal, but was not seen blinking.",
                    name
                ),
                fix(),
            ),
            (None, Some(true)) => findings.pass(message!(
                "doctor.light-seen",
                "The light `{name}` was seen blinking.",
                name
            )),
            (None, None) => findings.pass(message!(
                "doctor.light-unconfirmed",
                "The light `{name}` accepted the signal. Nobody has confirmed that it blinked.",
                name
            )),
        }
    }
}
