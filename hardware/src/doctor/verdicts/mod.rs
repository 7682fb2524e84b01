//! Builds the self-test report from the measurements, without I/O.
//!
//! Each tested part, such as the card or the clock, has one function that describes what was measured. The node's
//! regular [`warnings()`] are then added to the parts that they concern.

mod machine;
mod services;

use api::{
    Message,
    doctor::{Check, Part, Report, Verdict},
    message,
    nodes::sensors::Severity,
};

use super::{CardTest, DockerTest, Facts};
use crate::{Code, Warning, WarningContext, warnings};
pub use services::gateway_blocked;

/// A function that records the findings for one tested part, such as the card or the clock.
type Describe = fn(&Facts, &mut Findings);

const PARTS: [(Part, Describe); 9] = [
    (Part::Board, machine::board),
    (Part::Power, machine::power),
    (Part::Card, machine::card),
    (Part::Network, services::network),
    (Part::Clock, services::clock),
    (Part::Docker, services::docker),
    (Part::MemoryLimits, services::memory_limits),
    (Part::Light, services::light),
    (Part::Watchdog, machine::watchdog),
];

/// The findings about one part. The worst one determines the verdict.
#[derive(Debug)]
struct Findings {
    verdict: Verdict,
    measured: Vec<Message>,
    fixes: Vec<Message>,
}

impl Findings {
    /// Adds information without affecting the verdict.
    fn note(&mut self, sentence: Message) {
        if !self.measured.contains(&sentence) {
            self.measured.push(sentence);
        }
    }

    fn pass(&mut self, sentence: Message) {
        self.verdict = self.verdict.max(Verdict::Passed);
        self.note(sentence);
    }

    fn warn(&mut self, sentence: Message, fix: Message) {
        self.problem(Verdict::Warning, sentence, fix);
    }

    fn fail(&mut self, sentence: Message, fix: Message) {
        self.problem(Verdict::Failed, sentence, fix);
    }

    fn problem(&mut self, verdict: Verdict, sentence: Message, fix: Message) {
        self.verdict = self.verdict.max(verdict);
        self.note(sentence);
        if !self.fixes.contains(&fix) {
            self.fixes.push(fix);
        }
    }
}

/// Evaluates the facts and builds the report.
pub fn report(facts: &Facts) -> Report {
    let problems = problems(facts);
    let check = |(part, describe): (Part, Describe)| {
        let mut findings = Findings {
            verdict: Verdict::NotApplicable,
            measured: Vec::new(),
            fixes: Vec::new(),
        };
        describe(facts, &mut findings);
        for problem in problems.iter().filter(|problem| part_of(problem.code) == part) {
            let verdict = match problem.code.severity() {
                Severity::Serious => Verdict::Failed,
                Severity::Warning | Severity::Notice => Verdict::Warning,
            };
            let (sentence, fix) = (problem.sentence.clone(), problem.fix.clone());
            match problem.code {
                // Every access point has this limit, so report it as a note instead of a problem.
                Code::AccessPointLimit => findings.note(sentence),
                // The warning's usual text contains the IP address, which must not appear in a report that may be
                // published.
                Code::AddressInUse => findings.problem(
                    verdict,
                    message!(
                        "doctor.address-in-use",
                        "Another device is using this Pi's fixed address."
                    ),
                    fix,
                ),
                _ => findings.problem(verdict, sentence, fix),
            }
        }
        Check {
            part,
            verdict: findings.verdict,
            measured: Message::join(" ", findings.measured),
            fix: Message::join(" ", findings.fixes),
        }
    };
    let machine = &facts.machine;
    let revision = machine.board.revision.filter(|_| facts.virtual_board.is_none());
    let times = facts.calls.as_ref().and_then(|calls| calls.as_ref().ok());
    Report {
        node: facts.node.clone(),
        time: facts.time.to_rfc3339(),
        version: facts.version.clone(),
        board: facts
            .virtual_board
            .as_ref()
            .unwrap_or(&machine.board.display_name)
            .clone(),
        revision: revision.map(|revision| format!("{:x}", revision.code)),
        os: machine.system.os.clone(),
        kernel: format!("{} {}", machine.kernel, machine.system.machine),
        system_version: machine.system_version.clone(),
        system_slot: machine.system_slot.map(str::to_owned),
        docker_version: match &facts.docker {
            Some(DockerTest::Ran { version, .. } | DockerTest::Failed { version, .. }) => {
                Some(version.clone())
            }
            _ => None,
        },
        cold_start_us: times.map(|times| times.cold_start_us),
        warm_call_us: times.map(|times| times.warm_call_us),
        card_writes_per_s: match facts.card {
            CardTest::Intact { writes_per_s, .. } => Some(writes_per_s),
            _ => None,
        },
        checks: PARTS.map(check).into(),
        light_unconfirmed: services::is_light_unconfirmed(facts),
    }
}

/// Returns the hardware warnings, using the same rules as a node does in normal operation.
fn problems(facts: &Facts) -> Vec<Warning> {
    if facts.virtual_board.is_some() {
        return Vec::new();
    }
    let machine = &facts.machine;
    let known = WarningContext {
        board: &machine.board,
        system: &machine.system,
        history: &machine.history,
        card_speed: match &facts.card {
            CardTest::Intact { speed, .. } => Some(speed),
            _ => None,
        },
        now: machine.now,
    };
    warnings(&machine.readings, &known)
}

/// Returns the part that a warning concerns. Warnings that concern no other part belong to the board.
fn part_of(code: Code) -> Part {
    match code {
        Code::PowerLow | Code::PowerDipped => Part::Power,
        Code::CardReadOnly
        | Code::RootReadOnly
        | Code::CardErrors
        | Code::DiskFull
        | Code::DiskNearlyFull
        | Code::CardWorn
        | Code::CardSlow
        | Code::CardBusy => Part::Card,
        Code::NetworkSlow
        | Code::WifiWeak
        | Code::AccessPointLimit
        | Code::AccessPointFull
        | Code::AddressInUse => Part::Network,
        Code::ClockNotSet => Part::Clock,
        Code::MemoryLimitsOff => Part::MemoryLimits,
        _ => Part::Board,
    }
}
