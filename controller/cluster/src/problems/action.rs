//! The actions that record problems and configure notifications, and the code that applies these actions.

use std::{fmt, sync::Arc};

use api::{NodeId, Reason, Revision, Timestamp, message, queue::events::EventKind};
use serde::{Deserialize, Serialize};

use super::{
    BACKUP_FAILED, MAX_NOTICES, MAX_PROBLEMS, Mute, Notice, OpenProblem, Problem, Problems, Receiver,
    outage::Outage,
};
use crate::{
    nodes::NodePhase,
    queue::events::Subject,
    roles::{Permission, Requirement},
    sealed::Sealed,
    state::{
        State,
        action::FeatureAction,
        activity::{About, Kind},
        apply::Change,
        outcome::Refusal,
    },
};

/// A change to problems or notifications.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ProblemAction {
    /// Record that problems began or ended.
    RecordProblems {
        /// The new problems.
        began: Vec<Problem>,
        /// The keys of the resolved problems.
        ended: Vec<String>,
    },
    /// Record a loss of quorum that is over.
    RecordOutage {
        /// The outage.
        outage: Box<Outage>,
        /// The controller that observed the outage.
        witness: NodeId,
    },
    /// Record the result of a backup to a USB stick.
    RecordBackupResult {
        /// The node that the USB stick is plugged into.
        node: NodeId,
        /// Why the backup failed, or `None` if it succeeded.
        failure: Option<Reason>,
    },
    /// Remove the notices that the notification service has accepted.
    ConfirmNotices {
        /// The serial numbers of the notices.
        numbers: Vec<u64>,
    },
    /// Mute a problem.
    MuteProblem {
        /// The problem, and how long it stays muted.
        mute: Box<Mute>,
    },
    /// Unmute a problem.
    UnmuteProblem {
        /// The problem's key.
        key: String,
    },
    /// Set the receiver of notifications.
    SetReceiver {
        /// The receiver, or `None` to turn notifications off.
        receiver: Option<Receiver>,
    },
    /// Set the heartbeat address.
    SetHeartbeat {
        /// The encrypted address, or `None` to turn the heartbeat off.
        url: Option<Sealed>,
    },
}

impl FeatureAction for ProblemAction {
    fn apply(self, change: &mut Change<'_>) -> Result<(), Refusal> {
        match self {
            Self::RecordProblems { began, ended } => {
                for problem in began {
                    change.begin_problem(problem, change.at, false);
                }
                for key in ended {
                    change.end_problem(&key);
                }
            }
            Self::RecordOutage { outage, witness } => change.record_outage(*outage, witness),
            Self::RecordBackupResult { node, failure } => change.record_backup_result(node, failure),
            Self::ConfirmNotices { numbers } => {
                change
                    .problems()
                    .outbox
                    .retain(|notice| !numbers.contains(&notice.number));
            }
            Self::MuteProblem { mute } => change.mute_problem(*mute),
            Self::UnmuteProblem { key } => change.unmute_problem(&key),
            Self::SetReceiver { receiver } => change.set_receiver(receiver),
            Self::SetHeartbeat { url } => change.set_heartbeat(url),
        }
        Ok(())
    }

    fn requirement<'a>(&'a self, _: &'a State) -> Requirement<'a> {
        Requirement::global(Permission::ChangeNodes)
    }
}

impl fmt::Display for ProblemAction {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::RecordProblems { began, ended } => {
                write!(
                    f,
                    "record {} new and {} resolved problems",
                    began.len(),
                    ended.len()
                )
            }
            Self::RecordOutage { .. } => f.write_str("record a loss of quorum"),
            Self::RecordBackupResult { .. } => f.write_str("record the result of a backup"),
            Self::ConfirmNotices { .. } => f.write_str("record that a notification was sent"),
            Self::MuteProblem { mute } => write!(f, "mute the problem {}", mute.problem.key),
            Self::UnmuteProblem { key } => write!(f, "unmute the problem {key}"),
            Self::SetReceiver { .. } => f.write_str("set the receiver of notifications"),
            Self::SetHeartbeat { .. } => f.write_str("set the heartbeat address"),
        }
    }
}

impl Change<'_> {
    pub(crate) fn problems(&mut self) -> &mut Problems {
        Arc::make_mut(&mut self.state.problems)
    }

    fn record_backup_result(&mut self, node: NodeId, failure: Option<Reason>) {
        if let Some(failure) = failure {
            self.problems().backup_failures.insert(node, failure);
        } else {
            self.problems().backup_failures.remove(&node);
            self.problems().backup_verified = Some(self.at);
        }
    }

    fn begin_problem(&mut self, problem: Problem, since: Timestamp, announced: bool) {
        if self.state.problems.open.contains_key(&problem.key) {
            return;
        }
        let text = message!(
            "problems.began",
            "Problem: {title}.",
            title = problem.details.title
        );
        self.emit_for_problem(EventKind::ProblemBegan, &problem, &text);
        self.record(
            Kind::Problem,
            About::new(problem.function.clone(), problem.node),
            text,
        );
        let problems = self.problems();
        problems.open.insert(
            problem.key.clone(),
            OpenProblem {
                problem,
                since,
                announced,
            },
        );
        problems.queue_alerts();
    }

    fn end_problem(&mut self, key: &str) {
        let at = self.at;
        let problems = self.problems();
        if key == BACKUP_FAILED {
            // Any remaining backup failures belong to USB sticks that have been unplugged.
            problems.backup_failures.clear();
        }
        let was_muted = problems.muted.contains_key(key);
        problems.muted.retain(|muted, mute| muted != key || mute.always);
        let Some(OpenProblem {
            problem, announced, ..
        }) = problems.open.remove(key)
        else {
            return;
        };
        if announced && !was_muted && problems.receiver.is_some() {
            problems.queue(problem.clone(), at, true);
        }
        let text = message!(
            "problems.ended",
            "Resolved: {title}.",
            title = problem.details.title
        );
        self.emit_for_problem(EventKind::ProblemEnded, &problem, &text);
        // Erasing a pupil ends their functions' problems, which must not bring the name back.
        let namespace = problem.function.as_ref().map(api::FunctionName::namespace);
        if namespace.is_none_or(|name| self.state.namespace(name).is_some()) {
            self.record(Kind::Problem, About::new(problem.function, problem.node), text);
        }
    }

    fn emit_for_problem(&mut self, kind: EventKind, problem: &Problem, text: &str) {
        // Events identify a removed node by its id, so that every version stores the same event.
        let name = |id: NodeId| {
            self.state
                .node(id)
                .map_or_else(|| id.to_string(), |node| node.facts.name.clone())
        };
        let subject = Subject {
            function: problem.function.clone(),
            node: problem.node.map(name),
            problem: Some(problem.details.id.clone()),
            ..Subject::default()
        };
        self.emit_about(kind, subject, text);
    }

    /// Every surviving controller reports an outage, but only the first report counts.
    fn record_outage(&mut self, outage: Outage, witness: NodeId) {
        let state = &self.state;
        let is_new = !outage.is_obsolete(state);
        // If only the reporting controller was cut off, the other controllers kept a leader, and that leader marked the
        // reporting node as down.
        let was_cut_off = state
            .node(witness)
            .is_none_or(|node| node.phase == NodePhase::Down || node.epoch > outage.revision.0);
        if is_new && (outage.announced || !was_cut_off) {
            self.problems().last_outage = Revision(self.revision);
            let key = outage.problem.key.clone();
            self.begin_problem(outage.problem, outage.since, outage.announced);
            self.end_problem(&key);
        }
    }

    pub(crate) fn mute_problem(&mut self, mute: Mute) {
        let (problem, muted) = (&mute.problem, &self.state.problems.muted);
        if muted.len() >= MAX_PROBLEMS && !muted.contains_key(&problem.key) {
            return;
        }
        let text = message!(
            "problems.muted",
            "A problem was muted: {title}.",
            title = problem.details.title
        );
        self.record(
            Kind::Problem,
            About::new(problem.function.clone(), problem.node),
            text,
        );
        self.problems().muted.insert(problem.key.clone(), mute);
    }

    fn unmute_problem(&mut self, key: &str) {
        if let Some(Mute { problem, .. }) = self.problems().muted.remove(key) {
            let text = message!(
                "problems.unmuted",
                "A problem was unmuted: {title}.",
                title = problem.details.title
            );
            self.record(Kind::Problem, About::new(problem.function, problem.node), text);
            self.problems().queue_alerts();
        }
    }

    pub(crate) fn set_receiver(&mut self, receiver: Option<Receiver>) {
        let problems = self.problems();
        if problems.receiver == receiver {
            return;
        }
        problems.receiver = receiver;
        let text = if problems.receiver.is_some() {
            problems.queue_alerts();
            message!("problems.receiver-set", "The address for notifications was set.")
        } else {
            problems.outbox.clear();
            for open in problems.open.values_mut() {
                open.announced = false;
            }
            message!("problems.receiver-removed", "Notifications were turned off.")
        };
        self.record(Kind::Problem, About::bramble(), text);
    }

    pub(crate) fn set_heartbeat(&mut self, url: Option<Sealed>) {
        if self.state.problems.heartbeat == url {
            return;
        }
        let text = if url.is_some() {
            message!("problems.heartbeat-set", "The heartbeat address was set.")
        } else {
            message!("problems.heartbeat-removed", "The heartbeat was turned off.")
        };
        self.problems().heartbeat = url;
        self.record(Kind::Problem, About::bramble(), text);
    }
}

impl Problems {
    /// Queues an alert for each problem that still needs one.
    fn queue_alerts(&mut self) {
        let mut due = Vec::new();
        for (key, open) in &mut self.open {
            if self.receiver.is_some() && !open.announced && !self.muted.contains_key(key) {
                open.announced = true;
                due.push((open.problem.clone(), open.since));
            }
        }
        for (problem, since) in due {
            self.queue(problem, since, false);
        }
    }

    fn queue(&mut self, problem: Problem, at: Timestamp, resolved: bool) {
        let is_same = |notice: &Notice| notice.problem.key == problem.key;
        // If a problem returns while its first alert is still unsent, drop the queued all-clear instead of queuing a
        // second alert.
        if !resolved
            && let Some(alert) = self
                .outbox
                .iter()
                .find(|notice| is_same(notice) && !notice.resolved)
        {
            let alert = alert.number;
            self.outbox
                .retain(|notice| !is_same(notice) || notice.number <= alert);
            return;
        }
        if self.outbox.len() >= MAX_NOTICES {
            self.outbox.remove(0);
        }
        self.last_notice += 1;
        self.outbox.push(Notice {
            number: self.last_notice,
            at,
            resolved,
            problem,
        });
    }
}
