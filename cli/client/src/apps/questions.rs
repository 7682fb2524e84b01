//! The questions that app commands ask on a terminal. A script gets the step that it has named, but needs a flag for any
//! other step that puts data at risk.

use std::io;

use api::v1::{KeptVolumes, UpdateApp, UpdateQuestion, UpdateQuestionKind as Kind};
use clap::Args;

use super::copies;
use crate::{
    failure::Failure,
    output::{out::Out, table},
    prompt::{can_ask, confirm},
};

/// The flag that turns questions off.
#[derive(Args, Clone, Copy, Debug)]
pub(crate) struct Consent {
    /// Continue without asking, even if that puts data at risk
    #[arg(short, long)]
    pub(super) yes: bool,
}

impl Consent {
    /// Whether there is a user to ask.
    pub(super) fn is_needed(self) -> bool {
        !self.yes && can_ask()
    }

    /// Returns the choices with which an update starts. Only `--yes` leaves the decisions to the bramble.
    pub(super) fn choices(self, no_copy: bool) -> UpdateApp {
        UpdateApp {
            no_copy,
            ask: !self.yes,
            // Updating the services that can be updated is what the command was asked to do, and it can be rolled back.
            confirmed: Vec::from_iter((!self.is_needed()).then_some(Kind::Partial)),
            give_up: Vec::new(),
        }
    }

    /// If there is a user to ask, explains what will happen, and fails unless they agree. This is only for a step that the
    /// command line names, such as `--delete`, because a script is not stopped.
    pub(super) fn confirm(self, effect: &str, out: &Out) -> Result<(), Failure> {
        if !self.is_needed() {
            return Ok(());
        }
        out.note(table::plain(effect));
        confirm(out)
    }
}

/// Asks the bramble's question about an update, and adds the answer to `choices`. Returns a copy if the user wants to
/// use it instead of updating.
pub(super) fn ask<'a>(
    question: &'a UpdateQuestion,
    choices: &mut UpdateApp,
    out: &Out,
) -> Result<Option<&'a KeptVolumes>, Failure> {
    out.note(table::plain(&question.text.text));
    if !question.copies.is_empty() {
        copies::describe(&question.copies, out);
    }
    if !can_ask() {
        return Err(refusal(question));
    }
    out.note(match question.kind {
        Kind::Partial => "Type yes to update only these services:",
        Kind::Reverted => "Type copy to return to this copy and its Compose file, or current to continue with the current data:",
        Kind::Space if question.copies.is_empty() => "Type skip to update without a copy:",
        Kind::Space => "Type the ids of the copies to delete permanently, or skip to update without a copy:",
    });
    let mut line = String::new();
    let read = io::stdin().read_line(&mut line);
    read.map_err(|error| Failure::failed(format!("cannot read your answer: {error}")))?;
    interpret(question, &line, choices)
}

/// Names the flags with which a script can answer `question`.
fn refusal(question: &UpdateQuestion) -> Failure {
    let fix = match (question.kind, question.copies.first()) {
        (Kind::Reverted, Some(KeptVolumes { app, id, .. })) => format!(
            "add --yes to continue with the current data, or return to that copy with `bramble app use-copy {app} {id}`"
        ),
        (Kind::Space, Some(_)) => {
            "add --no-copy to update without a copy, or make room with `bramble app copies --delete ID`"
                .to_owned()
        }
        (Kind::Space, None) => "add --no-copy to update without a copy".to_owned(),
        (Kind::Partial | Kind::Reverted, _) => "add --yes to continue".to_owned(),
    };
    Failure::failed(format!("nothing was changed: {fix}"))
}

fn interpret<'a>(
    question: &'a UpdateQuestion,
    line: &str,
    choices: &mut UpdateApp,
) -> Result<Option<&'a KeptVolumes>, Failure> {
    let line = line.to_lowercase().replace(',', " ");
    let words = Vec::from_iter(line.split_whitespace());
    let is_offered = |id: &&str| question.copies.iter().any(|copy| copy.id == *id);
    match (question.kind, words.as_slice()) {
        (Kind::Partial, ["yes"]) | (Kind::Reverted, ["current"]) => choices.confirmed.push(question.kind),
        (Kind::Reverted, ["copy"]) => return Ok(question.copies.first()),
        (Kind::Space, ["skip"]) => {
            // Without a new copy, there is no reason to delete the ones chosen so far.
            choices.give_up.clear();
            choices.no_copy = true;
        }
        (Kind::Space, [_, ..]) if words.iter().all(is_offered) => {
            choices.give_up.extend(words.iter().map(|id| (*id).to_owned()));
        }
        (_, [] | ["no"]) => return Err(Failure::failed("nothing was changed")),
        _ => {
            return Err(Failure::failed(
                "that is not one of the choices, so nothing was changed",
            ));
        }
    }
    Ok(None)
}

#[cfg(test)]
mod tests {
    use api::Reason;

    use super::*;

    fn question(kind: Kind) -> UpdateQuestion {
        let copy = |id: &str| KeptVolumes {
            id: id.to_owned(),
            ..KeptVolumes::default()
        };
        UpdateQuestion {
            kind,
            text: Reason::default(),
            copies: vec![copy("9"), copy("4")],
        }
    }

    #[test]
    fn only_a_flag_leaves_risky_decisions_to_the_bramble() {
        let choices = Consent { yes: false }.choices(false);
        assert!(choices.ask && !choices.no_copy && !choices.confirmed.contains(&Kind::Reverted));
        assert!(!Consent { yes: true }.choices(false).ask);
        for (kind, flag) in [(Kind::Reverted, "--yes"), (Kind::Space, "--no-copy")] {
            let Failure { message, .. } = refusal(&question(kind));
            assert!(message.contains(flag), "{message}");
        }
    }

    #[test]
    fn an_unclear_answer_changes_nothing() {
        for (kind, line) in [
            (Kind::Partial, ""),
            (Kind::Partial, "no"),
            (Kind::Reverted, "yes"),
            (Kind::Space, "\n"),
            (Kind::Space, "yes"),
            (Kind::Space, "9 5"),
        ] {
            let mut choices = UpdateApp::default();
            assert!(interpret(&question(kind), line, &mut choices).is_err(), "{line}");
            assert_eq!(choices, UpdateApp::default());
        }
    }

    #[test]
    fn answers_add_up_and_skipping_the_copy_deletes_nothing() {
        let mut choices = UpdateApp::default();
        for (kind, line) in [
            (Kind::Partial, "Yes\n"),
            (Kind::Reverted, "current"),
            (Kind::Space, "4, 9"),
        ] {
            assert_eq!(interpret(&question(kind), line, &mut choices).unwrap(), None);
        }
        assert_eq!(choices.confirmed, [Kind::Partial, Kind::Reverted]);
        assert_eq!(choices.give_up, ["4", "9"]);
        interpret(&question(Kind::Space), "skip", &mut choices).unwrap();
        assert!(choices.no_copy && choices.give_up.is_empty());
    }
}
