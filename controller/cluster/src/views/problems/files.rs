//! Finds data files and wheels of which no running Pi has an intact copy.

use std::collections::{BTreeMap, BTreeSet};

use api::{FunctionName, Message, message, nodes::sensors::Severity, problems::ProblemKind};

use super::{
    Evidence, RECOVERY_TIME,
    workloads::{function_problem, is_listed},
};
use crate::{
    lists::abridged,
    problems::{Onset, Problem, Survey},
};

/// The number of files that a problem names.
const MAX_NAMED: usize = 8;

/// The names of the files that one function has lost.
#[derive(Default)]
struct Loss<'a> {
    data: BTreeSet<&'a str>,
    wheels: BTreeSet<&'a str>,
}

pub(super) fn check(&Evidence { state, memory, .. }: &Evidence<'_>, survey: &mut Survey) {
    let lost = &memory.lost_files;
    if lost.is_empty() {
        return;
    }
    let mut losses: BTreeMap<&FunctionName, Loss<'_>> = BTreeMap::new();
    for (name, path, _) in state
        .data_files()
        .filter(|(_, _, file)| lost.contains(&file.sha256))
    {
        losses.entry(name).or_default().data.insert(path);
    }
    let users = state.wheel_users();
    for (sha256, wheel) in state
        .packages()
        .wheels
        .iter()
        .filter(|(sha256, _)| lost.contains(*sha256))
    {
        for name in users.get(sha256).into_iter().flatten() {
            losses.entry(*name).or_default().wheels.insert(&wheel.file);
        }
        // A downloaded wheel is simply downloaded again when a function needs it.
        if !users.contains_key(sha256) && wheel.downloaded_for.is_none() {
            survey.add(unused_wheel(&wheel.file), Onset::After(RECOVERY_TIME));
        }
    }
    for (name, loss) in losses {
        let onset = if is_listed(state, name) {
            Onset::After(RECOVERY_TIME)
        } else {
            Onset::ListOnly
        };
        let id = ProblemKind::FileDamaged.id(name);
        survey.add(function_problem(&id, name, loss.describe(name)), onset);
    }
}

impl Loss<'_> {
    fn describe(&self, name: &FunctionName) -> [Message; 3] {
        let files = abridged(self.data.iter().chain(&self.wheels).copied(), MAX_NAMED);
        let data_fix = (!self.data.is_empty()).then(|| {
            message!(
                "problems.file-damaged-fix",
                "Upload the file again, run `bramble up` in the function's folder, or restore the function from a backup. If you no longer need the file, delete it."
            )
        });
        let wheel_fix = (!self.wheels.is_empty()).then(|| {
            message!(
                "problems.wheel-damaged-fix",
                "A wheel from a package index is downloaded again once that can be reached. Otherwise, upload it with `bramble package upload`, or restore the function from a backup."
            )
        });
        [
            message!("problems.file-damaged", "A file of {name} is damaged", name),
            message!(
                "problems.file-damaged-text",
                "No running Pi has an intact copy of {files}. Running replicas are not affected, but new ones may not start.",
                files
            ),
            Message::join(" ", data_fix.into_iter().chain(wheel_fix)),
        ]
    }
}

fn unused_wheel(file: &str) -> Problem {
    let texts = [
        message!("problems.wheel-damaged", "The wheel {file} is damaged", file),
        message!(
            "problems.unused-wheel-damaged-text",
            "No running Pi has an intact copy, and no function uses it."
        ),
        message!(
            "problems.unused-wheel-damaged-fix",
            "Upload it again with `bramble package upload`, or remove it with `bramble package remove`."
        ),
    ];
    let id = ProblemKind::FileDamaged.id(file);
    Problem::new(&id, Severity::Warning, "/ui/settings#packages", texts)
}
