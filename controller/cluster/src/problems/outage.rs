//! Reports a loss of quorum as a problem. The state cannot change without a quorum, so the surviving controllers agree
//! among themselves which of them sends the alert. The next leader sends the all-clear.

use std::time::Duration;

use api::{
    Message, NodeId, Revision, Timestamp,
    encoding::versioned::Versioned,
    message,
    nodes::{power::PowerAction, sensors::Severity},
    problems::ProblemKind,
};
use serde::{Deserialize, Serialize};

use super::{
    Onset, Problem, Survey, bounded,
    tracker::{CLEAR_AFTER, FORGET_AFTER},
};
use crate::{
    nodes::{Node, standstill::Standstill},
    state::State,
    time::Moment,
};

/// How long a loss of quorum lasts before it is reported. If this node is merely cut off, the leader will have marked
/// it as down by then.
const REPORT_AFTER: Duration = Duration::from_secs(20);

/// How long to wait before reporting a loss of quorum after a power cut, and during a planned restart.
const AFTER_POWER_CUT: Duration = Duration::from_mins(2);
const DURING_RESTART: Duration = Duration::from_mins(10);

/// The portal's page for recovering the bramble.
const RECOVERY_PAGE: &str = "/ui/recover";

/// A loss of quorum, as one controller saw it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Outage {
    /// The id of the bramble's key. It identifies the bramble that had the outage, in case the controller later joins
    /// another one.
    bramble: String,
    /// The last revision before the outage.
    pub revision: Revision,
    /// When the outage was detected.
    pub since: Timestamp,
    /// The description of the outage.
    pub problem: Problem,
    /// Whether any controller has sent the alert for this outage.
    pub announced: bool,
}

impl Versioned for Outage {
    const NAME: &'static str = "outage";
    const VERSION: u32 = 1;
}

impl Outage {
    /// Describes the outage that `witness` observes.
    pub fn new(state: &State, witness: NodeId, standstill: &Standstill, since: Timestamp) -> Self {
        Self {
            bramble: state.keyring.id.clone(),
            revision: state.revision(),
            since,
            problem: problem(state, witness, standstill),
            announced: false,
        }
    }

    /// Names the interrupted apps in the alert. The listed problem omits them, because every user can see it.
    #[must_use]
    pub fn with_apps(mut self, stopped: &[(&str, Message)]) -> Self {
        let names = Vec::from_iter(stopped.iter().map(|(name, _)| *name)).join(", ");
        if !names.is_empty() {
            let apps = message!(
                "quorum.stopped-apps",
                "These apps are not running, or will stop within a minute: {names}.",
                names
            );
            let text = &mut self.problem.details.text;
            *text = bounded(Message::join(" ", [text.clone(), apps]));
        }
        self
    }

    /// Whether the outage has already been recorded, or belongs to another bramble.
    pub fn is_obsolete(&self, state: &State) -> bool {
        self.bramble != state.keyring.id || self.revision < state.problems.last_outage
    }
}

/// Decides when an outage is over. If quorum is lost repeatedly, it must stay stable for longer each time before the
/// outage counts as over.
#[derive(Clone, Copy, Debug, Default)]
pub struct Stability {
    last_without_leader: Moment,
    times_ended: usize,
}

impl Stability {
    /// Records whether there is a leader, and returns whether there has been one for long enough.
    pub fn observe(&mut self, has_leader: bool, now: Moment) -> bool {
        if !has_leader {
            self.last_without_leader = now;
        }
        let stable_for = now.since(self.last_without_leader);
        if stable_for >= FORGET_AFTER {
            self.times_ended = 0;
        }
        stable_for >= CLEAR_AFTER[self.times_ended.min(CLEAR_AFTER.len() - 1)]
    }

    /// Records that an outage has ended.
    pub fn note_end(&mut self) {
        self.times_ended += 1;
    }
}

/// The outage status that a controller shares with the others.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct OutageStatus {
    /// Whether the controller is in contact with a leader.
    pub has_leader: bool,
    /// Whether the controller is about to send the alert. Each controller sets this before it queries the others, so
    /// two controllers never send at once.
    pub sending: bool,
    /// Whether the alert is known to have been sent.
    pub announced: bool,
}

impl Versioned for OutageStatus {
    const NAME: &'static str = "outage status";
    const VERSION: u32 = 1;
}

/// Returns how long a controller waits before it reports an outage. `had_leader` is whether it has known a leader since
/// it started.
pub fn delay(state: &State, had_leader: bool) -> Duration {
    let mut controllers = state.nodes().iter().filter(|(_, node)| node.controller);
    // A shutdown order stays in the state while the Pi is off, which may be for weeks, so that order alone does not
    // indicate a restart.
    let is_restarting = |node: &Node| {
        node.is_leaving()
            || node
                .power
                .is_some_and(|order| order.action == PowerAction::Reboot)
    };
    if controllers.clone().all(|(_, node)| node.power.is_some())
        || controllers.any(|(id, node)| is_restarting(node) || state.is_updating(*id))
    {
        DURING_RESTART
    } else if had_leader {
        REPORT_AFTER
    } else {
        AFTER_POWER_CUT
    }
}

/// Describes a loss of quorum from the viewpoint of the controller `witness`. The text names that controller, because
/// it cannot tell whether the other controllers are off or its own connection has failed.
pub fn problem(state: &State, witness: NodeId, standstill: &Standstill) -> Problem {
    let text = message!(
        "problems.no-leader-text",
        "{node} cannot reach a leader. Running functions keep working, but nothing can be changed, and schedules and queued calls wait.",
        node = state.node_name(witness)
    );
    let missing = (!standstill.missing.is_empty()).then(|| {
        message!(
            "quorum.missing",
            "Missing: {names}.",
            names = standstill.missing.join(", ")
        )
    });
    let advice = if standstill.too_few || missing.is_some() {
        fix()
    } else {
        message!(
            "problems.no-leader-online-fix",
            "The controllers' Pis are online, so a card may have failed. Leave them switched on, so that their data can be rescued, and recover the bramble in the portal or with `bramble recover`."
        )
    };
    let texts = [
        message!("problems.no-leader", "The bramble has lost its quorum"),
        Message::join(" ", [text].into_iter().chain(missing)),
        advice,
    ];
    Problem::new(
        ProblemKind::NoLeader.as_str(),
        Severity::Serious,
        RECOVERY_PAGE,
        texts,
    )
}

/// Lists the apps that a loss of quorum interrupts. This replaces their usual problems, whose fixes need a leader.
pub fn add_stopped_apps(survey: &mut Survey, stopped: Vec<(&str, Message)>) {
    for (name, text) in stopped {
        let id = ProblemKind::AppStopped.id(name);
        let title = message!("problems.app-stopped", "The app {name} is not running", name);
        let problem = Problem::new(&id, Severity::Serious, RECOVERY_PAGE, [title, text, fix()]);
        survey.found.insert(id, (problem, Onset::ListOnly));
    }
}

fn fix() -> Message {
    message!(
        "problems.no-leader-fix",
        "Switch the missing Pis on, and check their network. If they cannot be repaired, recover the bramble in the portal or with `bramble recover`."
    )
}
