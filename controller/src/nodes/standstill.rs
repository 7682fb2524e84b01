//! Detects loss of quorum (a *standstill*). While there is no leader, this module also probes the other nodes, because
//! their agents report only to a leader.
//!
//! `cluster::nodes::standstill` defines the thresholds and the messages, and [`mod@http`] handles requests during a
//! standstill.

pub(crate) mod http;

use std::time::Duration;

use api::NodeId;
use cluster::{
    Moment,
    apps::lease::NoLeader,
    nodes::standstill::{SILENCE_THRESHOLD, Standstill, StandstillWatch, silent_voters},
};
use futures_util::future::join_all;
use tokio_util::sync::CancellationToken;
use transport::{Client, Peer};

use crate::leader::{Bramble, DetectedStandstill};

/// The interval between checks.
const CHECK_INTERVAL: Duration = Duration::from_millis(250);

/// How long the leader must be silent before the other nodes are probed. This is longer than most elections, but
/// shorter than it takes to detect a standstill.
const PROBE_AFTER: Duration = Duration::from_secs(2);

/// The longest pause between a response and the next probe. Together with the probe's time limit, it is less than [`SILENCE_THRESHOLD`].
const PROBE_INTERVAL: Duration = Duration::from_millis(500);

/// Returns whether this controller is a working leader or is in contact with one.
fn has_working_leader(bramble: &Bramble, now: Moment) -> bool {
    let monitor = &bramble.standstill;
    let is_leader = bramble.is_leader();
    if is_leader {
        let has_quorum = bramble.raft.has_majority();
        if has_quorum {
            monitor.record_leader_contact(now);
        }
        return has_quorum && !bramble.is_read_only();
    }
    monitor.leader_silence(now) < SILENCE_THRESHOLD
}

fn check(bramble: &Bramble, watch: &mut StandstillWatch) -> Option<DetectedStandstill> {
    let now = bramble.clock.now();
    if has_working_leader(bramble, now) {
        watch.poll(true, false, now);
        return None;
    }
    let (members, state) = (bramble.raft.members(), bramble.state());
    if members.voters.is_empty() {
        // This controller is new, and waits for its first message.
        return None;
    }
    let is_silent = |id: &NodeId| bramble.silence(*id, now) >= SILENCE_THRESHOLD;
    let (missed, too_few) = silent_voters(&members, is_silent);
    let since = watch.poll(false, too_few, now)?;
    let mut names: Vec<String> = missed.into_iter().map(|id| state.node_name(id)).collect();
    names.sort();
    Some(DetectedStandstill {
        since,
        standstill: Standstill::new(too_few, names, now.since(since)),
    })
}

/// Checks for a standstill until `stop` is cancelled.
pub(crate) async fn run(bramble: &Bramble, stop: &CancellationToken) {
    let mut watch = StandstillWatch::new(bramble.clock.now());
    let mut had_leader = false;
    while stop
        .run_until_cancelled(tick::next(CHECK_INTERVAL))
        .await
        .is_some()
    {
        let detected = check(bramble, &mut watch);
        let now = bramble.clock.now();
        bramble.memory().set_standstill(detected.is_some(), now);
        had_leader =
            had_leader || bramble.is_leader_with_quorum() || bramble.standstill.last_leader().is_some();
        let restarted = (!had_leader).then_some(bramble.id);
        bramble.memory().apps.no_leader = detected.is_some().then_some(NoLeader { restarted });
        bramble.standstill.publish(detected);
    }
}

/// Probes all other nodes while this controller has no contact with a leader, until `stop` is cancelled. A leader
/// without a majority also sends probes, because an agent may spend seconds trying unreachable controllers before it
/// reports to this one.
pub(crate) async fn probe_nodes(bramble: &Bramble, bulk: &Client, stop: &CancellationToken) {
    while stop
        .run_until_cancelled(tick::next(PROBE_INTERVAL))
        .await
        .is_some()
    {
        let now = bramble.clock.now();
        let has_leader = if bramble.is_leader() {
            bramble.raft.has_majority()
        } else {
            bramble.standstill.leader_silence(now) < PROBE_AFTER
        };
        if has_leader {
            continue;
        }
        bramble.standstill.record_response(bramble.id, now);
        let probe = |peer: Peer| async move {
            if bulk.is_reachable(peer).await {
                bramble.standstill.record_response(peer.id, bramble.clock.now());
            }
        };
        let probes = join_all(bramble.other_nodes(|_| true).into_iter().map(probe));
        _ = stop.run_until_cancelled(probes).await;
    }
}
