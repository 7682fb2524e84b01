//! Collects the information about each node that is used to choose controllers.

use std::{collections::BTreeMap, time::Duration};

use api::{
    NodeId,
    nodes::sensors::{Card, Link, Sensors},
    problems::ProblemKind,
};

use crate::{
    leader::memory::LeaderMemory,
    nodes::{
        Node, NodePhase,
        autopilot::{ControllerCandidate, ControllerPreference, EligibilityTimers, Membership},
        power::{BOOT_GRACE_PERIOD, has_successor},
    },
    state::State,
    time::Moment,
    updates,
};

/// Describes every node as a controller candidate, based on the state and the leader's memory, and updates `timers`. A
/// node that is about to power off stops being a controller if another node can take over.
pub fn candidates(
    state: &State,
    memory: &LeaderMemory,
    membership: &Membership,
    timers: &mut EligibilityTimers,
    now: Moment,
) -> Vec<ControllerCandidate> {
    let has_successor = has_successor(state);
    let silent_for = |id: NodeId| absence(id, state, memory, membership.leader, now);
    // Skip newly admitted nodes that have not reported yet, so that they do not count as absent.
    let nodes = state.nodes().iter().filter(|(_, node)| !node.awaited);
    let silence: BTreeMap<NodeId, Option<Duration>> = nodes
        .map(|(id, node)| {
            let is_down = node.phase == NodePhase::Down;
            (*id, is_down.then(|| silent_for(*id)))
        })
        .collect();
    timers.update(membership, &silence, now);
    let nodes = state.nodes().iter();
    nodes
        .map(|(id, node)| {
            let candidate = candidate(*id, node, memory, timers, silent_for(*id), now);
            if has_successor && node.is_leaving() {
                ControllerCandidate {
                    preference: ControllerPreference::Excluded,
                    ..candidate
                }
            } else {
                candidate
            }
        })
        .collect()
}

/// Returns how long a node has been silent. A node that is starting, after a bramble-wide power cut or during an
/// update, is expected to report soon and is not treated as absent.
fn absence(id: NodeId, state: &State, memory: &LeaderMemory, leader: NodeId, now: Moment) -> Duration {
    let silence = memory.liveness.silence(id, now);
    let is_updated = silence < BOOT_GRACE_PERIOD && updates::order(state, id).is_some();
    if is_updated || memory.may_be_booting(id, leader, now) {
        Duration::ZERO
    } else {
        silence
    }
}

fn candidate(
    id: NodeId,
    node: &Node,
    memory: &LeaderMemory,
    timers: &EligibilityTimers,
    silent_for: Duration,
    now: Moment,
) -> ControllerCandidate {
    let vitals = memory.reports.vitals(id);
    let sensors = vitals.map(|vitals| &vitals.sensors);
    let card = sensors.and_then(|sensors| sensors.card.as_ref());
    let fsync = |us: fn(&Card) -> Option<u64>| card.and_then(us).map(Duration::from_micros);
    ControllerCandidate {
        id,
        memory: node.facts.memory,
        up: node.phase == NodePhase::Up,
        up_for: vitals.map_or(Duration::ZERO, |vitals| Duration::from_secs(vitals.uptime_s)),
        silent_for,
        wired: sensors.and_then(wired),
        throttled: memory.reports.was_strained(id, now),
        fsync_p50: fsync(|card| card.write_p50_us),
        fsync_p99: fsync(|card| card.write_p99_us),
        preference: node.preference,
        set_aside: timers.is_set_aside(id, now),
        returned: timers.has_just_returned(id, now) || vitals.is_none(),
        is_failing: vitals.is_some_and(|vitals| {
            vitals
                .problems
                .iter()
                .any(|problem| problem.is(ProblemKind::ControllerStopped))
        }),
    }
}

/// Whether a network cable is connected, or `None` if the machine reports no network interfaces.
fn wired(sensors: &Sensors) -> Option<bool> {
    let cable = |link: &Link| link.up && !link.wireless;
    (!sensors.links.is_empty()).then(|| sensors.links.iter().any(cable))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        Action, UpdateAction,
        leader::sync::receive,
        testing::{World, bramble, moment, pi, report},
        updates::UpdateChange,
    };

    /// Returns all nodes as candidates. The first one is the leader.
    fn all(world: &World, memory: &LeaderMemory, now: u64) -> Vec<ControllerCandidate> {
        let membership = Membership {
            voters: [pi(1)].into(),
            voters_before: None,
            learners: [].into(),
            caught_up: [].into(),
            leader: pi(1),
        };
        let mut timers = EligibilityTimers::default();
        candidates(&world.state, memory, &membership, &mut timers, moment(now))
    }

    /// Returns the first node as a candidate.
    fn as_candidate(world: &World, memory: &LeaderMemory, now: u64) -> ControllerCandidate {
        all(world, memory, now).remove(0)
    }

    /// Returns the only node as a candidate, `later` milliseconds after it last reported these sensors.
    fn candidate_after_report(sensors: Sensors, later: u64) -> ControllerCandidate {
        let world = bramble().nodes(1);
        let mut memory = LeaderMemory::new(&world.state, moment(0));
        let mut request = report(&world.state, 1);
        request.vitals.sensors = sensors;
        receive(&world.state, &mut memory, pi(1), &request, moment(0)).unwrap();
        request.vitals.sensors = Sensors::default();
        receive(&world.state, &mut memory, pi(1), &request, moment(later)).unwrap();
        as_candidate(&world, &memory, later)
    }

    fn link(name: &str, up: bool, wireless: bool) -> Link {
        Link {
            name: name.to_owned(),
            up,
            wireless,
            ..Link::default()
        }
    }

    #[test]
    fn booting_node_is_not_counted_as_absent() {
        // Returns how long the second node counts as silent, measured `seconds` after the election of a leader whose
        // uptime was `up_for`.
        let silent_for = |world: &World, up_for: u64, seconds: u64| {
            let mut memory = LeaderMemory::new(&world.state, moment(0));
            let mut request = report(&world.state, 1);
            request.vitals.uptime_s = up_for;
            receive(&world.state, &mut memory, pi(1), &request, moment(0)).unwrap();
            let candidates = all(world, &memory, seconds * 1000);
            assert!(candidates[0].is_eligible() && !candidates[1].is_eligible());
            candidates[1].silent_for.as_secs()
        };
        let world = bramble().nodes(2);
        assert_eq!(silent_for(&world, 90_000, 20), 20, "it was unplugged");
        assert_eq!(silent_for(&world, 30, 20), 0, "both were switched on");
        assert_eq!(silent_for(&world, 30, 70), 70);

        let update = |change| Action::Update(UpdateAction::ChangeUpdate { change });
        let world = world.does(update(UpdateChange::Start {
            version: "9.0.0".parse().unwrap(),
            source: pi(1),
        }));
        let number = world.state.updates().latest.as_ref().unwrap().number;
        let node = pi(2);
        let world = world.does(update(UpdateChange::Turn { number, node }));
        assert_eq!(
            silent_for(&world, 90_000, 20),
            0,
            "it is restarting for an update"
        );
        assert_eq!(silent_for(&world, 90_000, 70), 70);
    }

    #[test]
    fn node_counts_as_wired_only_if_a_cable_is_connected() {
        let with = |links: &[Link]| {
            wired(&Sensors {
                links: links.to_vec(),
                ..Sensors::default()
            })
        };
        assert_eq!(with(&[]), None);
        assert_eq!(
            with(&[link("wlan0", true, true), link("eth0", true, false)]),
            Some(true)
        );
        assert_eq!(
            with(&[link("wlan0", true, true), link("eth0", false, false)]),
            Some(false)
        );
    }

    #[test]
    fn a_briefly_throttled_node_is_treated_as_throttled_for_ten_minutes() {
        let throttled = Sensors {
            throttled: Some(true),
            ..Sensors::default()
        };
        let under_voltage = Sensors {
            under_voltage: Some(true),
            ..Sensors::default()
        };
        let healthy = Sensors {
            throttled: Some(false),
            under_voltage: Some(false),
            ..Sensors::default()
        };
        let minutes = |minutes: u64| minutes * 60_000;
        for sensors in [&throttled, &under_voltage] {
            assert!(candidate_after_report(sensors.clone(), 0).throttled);
            assert!(candidate_after_report(sensors.clone(), minutes(9)).throttled);
            assert!(!candidate_after_report(sensors.clone(), minutes(11)).throttled);
        }
        assert!(!candidate_after_report(healthy, 0).throttled);
    }

    #[test]
    fn controller_candidate_includes_the_reported_card_latency() {
        let world = bramble().nodes(1);
        let mut memory = LeaderMemory::new(&world.state, moment(0));
        let mut request = report(&world.state, 1);
        request.vitals.sensors.card = Some(Card {
            write_p50_us: Some(4_000),
            write_p99_us: Some(900_000),
            ..Card::default()
        });
        receive(&world.state, &mut memory, pi(1), &request, moment(0)).unwrap();
        let candidate = as_candidate(&world, &memory, 0);
        assert_eq!(candidate.fsync_p50, Some(Duration::from_millis(4)));
        assert_eq!(candidate.fsync_p99, Some(Duration::from_millis(900)));
        assert!(candidate.has_slow_card());
    }
}
