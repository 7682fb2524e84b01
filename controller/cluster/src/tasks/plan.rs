//! Decides which pupils get a copy of a task. Each copy is first made in a clone of the state, so that the next copy is
//! checked against the storage that remains.

use std::sync::Arc;

use api::{Message, Timestamp, ToMessage, message, v1};

use super::{CopyState, Delivery, Task, TaskAction, customised::is_customised, renames::Renames};
use crate::{
    Actor, Command, FunctionAction,
    functions::{
        data::{self, FileChanges},
        source::SourceVersion,
    },
    leader::admission::admit,
    state::{State, command::Expect, outcome::Refusal},
};

/// The number of copies after which further tasks wait for the next command, so that planning does not stall a slow Pi.
const COPIES_PER_COMMAND: usize = 200;

/// Returns the actions that hand out `task` to the class `code`, and the report for the teacher.
///
/// # Errors
/// If the first action would be refused.
pub fn hand_out(state: &State, code: &str, task: Task<'_>) -> Result<(Vec<TaskAction>, v1::Copied), Refusal> {
    let action = |pupils| TaskAction::HandOutTask {
        code: code.to_owned(),
        delivery: Delivery {
            task: task.name.clone(),
            pupils,
        },
        quota: None,
    };
    let mut trial = state.clone();
    apply_to_trial(&mut trial, action(Vec::new()))?;

    let (mut pupils, mut renames, mut report) = (Vec::new(), Renames::default(), v1::Copied::default());
    for (namespace, pupil) in state.pupils(code) {
        let name = pupil.name.clone();
        match state.copy_state(task, namespace) {
            CopyState::Edited => report.kept.push(name),
            CopyState::Starter if is_customised(state, task, namespace) => report.kept.push(name),
            CopyState::Unrelated => match renames.add(&mut trial, task, namespace) {
                Ok(new) => _ = report.renamed.insert(name, new),
                Err(reason) => _ = report.refused.insert(name, reason),
            },
            CopyState::Missing | CopyState::Starter => match try_copy(&mut trial, task, namespace) {
                Ok(()) => pupils.push(namespace.to_owned()),
                Err(reason) => _ = report.refused.insert(name, reason),
            },
        }
    }
    report.copied = pupils.len() + report.renamed.len();
    let actions = [action(pupils)].into_iter().chain(renames.action());
    Ok((actions.collect(), report))
}

/// Returns the action that gives pupils the tasks that they have not received yet, if any such pupil has room. Closed
/// classes are skipped until they reopen.
pub fn pending_deliveries(state: &State) -> Option<TaskAction> {
    let (mut trial, mut deliveries, mut copies) = (None, Vec::new(), 0);
    for (code, lesson) in state.lessons() {
        if lesson.is_closed || lesson.tasks.is_empty() {
            continue;
        }
        let class: Vec<_> = state.pupils(code).collect();
        for task in lesson.tasks.iter().filter_map(|name| state.task(name)) {
            if copies >= COPIES_PER_COMMAND {
                break;
            }
            let mut pupils = Vec::new();
            for &(namespace, pupil) in &class {
                if pupil.tasks.contains(task.name.name())
                    || !matches!(
                        state.copy_state(task, namespace),
                        CopyState::Missing | CopyState::Starter
                    )
                    || is_customised(state, task, namespace)
                {
                    continue;
                }
                let trial = trial.get_or_insert_with(|| state.clone());
                if try_copy(trial, task, namespace).is_ok() {
                    pupils.push(namespace.to_owned());
                }
            }
            if !pupils.is_empty() {
                copies += pupils.len();
                let task = task.name.clone();
                deliveries.push(Delivery { task, pupils });
            }
        }
    }
    (!deliveries.is_empty()).then_some(TaskAction::DeliverTasks { deliveries })
}

/// Returns the action that brings back a pupil's deleted copy of `task`.
///
/// # Errors
/// If the pupil has no room for it.
pub fn redeliver(state: &State, task: Task<'_>, pupil: &str) -> Result<TaskAction, Message> {
    try_copy(&mut state.clone(), task, pupil)?;
    let delivery = Delivery {
        task: task.name.clone(),
        pupils: vec![pupil.to_owned()],
    };
    Ok(TaskAction::RedeliverTask { delivery })
}

pub(super) fn apply_to_trial(trial: &mut State, action: TaskAction) -> Result<(), Refusal> {
    let command = Command::by_bramble(Timestamp::default(), action);
    trial.apply(command).into_result().map(drop)
}

/// Checks that `pupil` has room for a copy of `task`, and adds the copy to `trial`.
pub(super) fn try_copy(trial: &mut State, task: Task<'_>, pupil: &str) -> Result<(), Message> {
    let spec = trial.copy_spec(task, pupil);
    let (name, starter) = (spec.name.clone(), task.starter());
    let edited = trial.function(&name).map(|copy| &*copy.spec);
    spec.check_stray_rules(edited).map_err(|error| error.message())?;
    let allowed = trial.namespace(pupil).map(|namespace| namespace.max_egress());
    if let Some((asked, allowed)) = spec.egress().zip(allowed)
        && !allowed.allows(&asked)
    {
        return Err(Refusal::Egress { asked, allowed }.message());
    }
    let deploy = FunctionAction::DeploySource {
        spec,
        source: Arc::clone(&starter.source),
        expect: Expect::Any,
    };
    admit(trial, &[], deploy.into()).map_err(|exhausted| exhausted.message())?;
    if !starter.data.is_empty() {
        let mut copy = SourceVersion::new(0, Arc::clone(&starter.source), starter.at, Actor::Bramble);
        if let Ok(current) = trial.current_source(&name) {
            copy.data.clone_from(&current.data);
        }
        data::admit(
            trial,
            &name,
            &copy,
            &FileChanges::for_copy(&starter, &copy, pupil, true),
        )?;
    }
    let deliveries = vec![Delivery {
        task: task.name.clone(),
        pupils: vec![pupil.to_owned()],
    }];
    apply_to_trial(trial, TaskAction::DeliverTasks { deliveries }).map_err(|refusal| refusal.message())?;
    // Confirm that the copy was made. Otherwise the leader would keep proposing a copy that `apply` always skips.
    if trial
        .pupil(pupil)
        .is_some_and(|record| record.tasks.contains(name.name()))
    {
        Ok(())
    } else {
        Err(message!(
            "tasks.copy-not-updated",
            "the existing copy could not be updated; delete it and hand out the task again"
        ))
    }
}
