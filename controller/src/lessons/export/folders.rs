//! Lists the files of a class's ZIP export: a folder for each pupil, and `results.csv`. Does no I/O.

use std::{collections::BTreeMap, io};

use api::{lessons::progress::Progress, tasks};
use cluster::State;

use super::{
    entry,
    results::{self, Row},
    stack_file, stacks,
};
use crate::lessons::archive::{Archive, portable};

/// The folder for a pupil's drafts. No function can have this name.
const DRAFTS: &str = "_drafts";

/// The CSV separator and time zone for the results.
#[derive(Debug)]
pub(super) struct Locale {
    pub(super) separator: u8,
    pub(super) zone: jiff::tz::TimeZone,
}

/// Returns an archive with the pupils' work for the class `code`, in a folder named `title`. `progress` is keyed by
/// namespace and function.
pub(super) fn class_archive(
    state: &State,
    code: &str,
    title: &str,
    mut progress: BTreeMap<String, BTreeMap<String, Progress>>,
    locale: &Locale,
) -> io::Result<Archive> {
    let (mut archive, mut rows, root) = (Archive::default(), Vec::new(), portable(title));
    let mut pupils: Vec<_> = state.pupils(code).collect();
    pupils.sort_by_key(|(_, pupil)| pupil.name.to_lowercase());
    for &(namespace, pupil) in &pupils {
        let functions: Vec<_> = state.functions_in(namespace).collect();
        let mut progress = progress.remove(namespace).unwrap_or_default();
        let names = functions.iter().map(|(name, _)| Some(*name));
        for function in names.chain(functions.is_empty().then_some(None)) {
            let task = function.and_then(|name| state.task_of(name));
            rows.push(Row {
                pupil: &pupil.name,
                function,
                checks: task.and_then(|task| Some(tasks::checks(&task.source.source).ok()?.len())),
                progress: function
                    .and_then(|name| progress.remove(name.name()))
                    .unwrap_or_default(),
            });
        }
    }
    // Add `results.csv` first, so that no pupil's folder can take that name.
    archive.add(
        &format!("{root}/results.csv"),
        results::csv(rows, locale.separator, &locale.zone)?,
    );
    for (namespace, pupil) in pupils {
        let folder = archive.reserve(&format!("{root}/{}", portable(&pupil.name)));
        for (folder, functions) in stacks(state, namespace, &folder) {
            let mut entries = String::new();
            for (spec, saved) in functions {
                let subfolder = portable(spec.name.name());
                entries += &entry(spec, &subfolder, saved.map(|saved| &*saved.source));
                if let Some(version) = saved {
                    archive.add_function(&format!("{folder}/{subfolder}"), version);
                }
            }
            archive.add(&format!("{folder}/stack.yaml"), stack_file(&pupil.name, &entries));
        }
        for draft in &pupil.drafts {
            let name = if draft.function.is_empty() {
                "new"
            } else {
                &draft.function
            };
            let subfolder = archive.reserve(&format!("{folder}/{DRAFTS}/{name}"));
            archive.add_source(&subfolder, &draft.source);
        }
    }
    Ok(archive)
}
