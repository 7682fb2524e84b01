//! Plans the return to an earlier version.
//!
//! A rollback is an ordinary deployment of what that version consisted of, so it makes a new version, which has a trial.
//! Access rules and the files that runs wrote stay as they are, and rights that were withdrawn stay withdrawn.

#[cfg(test)]
mod tests;

use std::{collections::BTreeSet, sync::Arc};

use api::{
    Egress, FunctionName, FunctionSpec, Message, Timestamp, ToMessage,
    functions::{
        images::ImageSource,
        source::{DataFile, DataFiles, Source, database_files},
        spec::TASK,
    },
    gateway::PUBLIC,
    message,
    packages::Requirements,
    protection::{ANNOTATIONS as PROTECTION, EGRESS},
    tasks::is_task,
    v1::{EarlierFilesCause, TrialResult},
};

use super::{
    DeployedFiles, Extras, Origin,
    history::{Files, Version},
};
use crate::{
    Action, FunctionAction,
    functions::{
        Function,
        data::{FileChanges, admit, check_path, earlier::FileSet, origins},
        images::{awaits_reports, can_be_restored},
        source::SourceVersion,
    },
    lists::abridged,
    nodes::reports::Reports,
    state::{
        State,
        command::{Actor, Expect},
        outcome::Refusal,
    },
};

/// The maximum number of names in a note.
const MAX_NAMED: usize = 10;

/// The deployment that brings a version back.
#[derive(Clone, Debug, PartialEq)]
pub struct Rollback {
    /// The deployment.
    pub action: Action,
    /// The rest of the version.
    pub extras: Extras,
    /// Notes on the parts that are not restored exactly.
    pub notes: Vec<Message>,
}

/// Returns the version to go back to if the user names none.
///
/// While a fallback serves, that is the fallback, so the update is given up. Otherwise it is the newest version that differs
/// and did not fail. After a rollback, the search starts below the version that came back, so that a second one goes further.
pub fn default_version(function: &Function) -> Option<u64> {
    if let Some(fallback) = function.active_fallback() {
        return Some(fallback.shown_number());
    }
    let (earlier, latest) = (function.earlier_versions(), function.latest_version());
    let records = || earlier.iter().map(|version| &version.record);
    let (mut limit, mut origin) = (latest.record.number, latest.record.origin);
    while let Origin::Rollback(number) = origin
        && number < limit
    {
        let restored = records().find(|record| record.number == number);
        (limit, origin) = (number, restored.map_or_default(|record| record.origin));
    }
    let has_failed = |number: u64| {
        records().any(|record| {
            (record.number == number || record.origin == Origin::Rollback(number))
                && matches!(record.result, TrialResult::Failed | TrialResult::Blocked)
        })
    };
    let stored = function.stored_code();
    let is_same = |version: &Version| {
        let [old, new] = [version, &latest].map(|version| {
            let code = version.source(&stored).map(|saved| &saved.source);
            let digest = version.record.image.as_ref().map(|facts| &facts.digest);
            (&version.spec, &version.files.deployed, code, digest)
        });
        old == new
    };
    let found = earlier.iter().rfind(|version| {
        let number = version.record.number;
        number < limit && !has_failed(number) && !is_same(version)
    });
    found.map(|version| version.record.number)
}

/// Returns the number of the `wanted` version, or else that of the [`default_version`].
///
/// # Errors
/// Fails if there is neither.
pub fn choose(function: &Function, wanted: Option<u64>) -> Result<u64, Message> {
    wanted.or_else(|| default_version(function)).ok_or_else(|| {
        message!(
            "versions.nothing-earlier",
            "{name} has no earlier version that differs and did not fail; choose one from `bramble versions {name}`, or deploy a new one",
            name = function.spec.name.short()
        )
    })
}

fn find(function: &Function, number: u64) -> Result<Version, Message> {
    let name = function.spec.name.short();
    if number == function.number() {
        return Err(message!(
            "versions.is-latest",
            "version {number} is the latest version of {name}; choose an earlier one from `bramble versions {name}`",
            number,
            name
        ));
    }
    let mut earlier = function.earlier_versions().into_iter();
    earlier.find(|version| version.record.number == number).ok_or_else(|| {
        message!(
            "versions.not-found",
            "{name} has no version {number}, or no longer keeps it; choose one from `bramble versions {name}`",
            name,
            number
        )
    })
}

/// Plans the return of the function `name` to the version `number`.
///
/// # Errors
/// Fails if that version or its image is gone, or if its files exceed a limit.
pub fn plan(state: &State, reports: &Reports, name: &FunctionName, number: u64) -> Result<Rollback, Message> {
    let function = state.function(name);
    let function = function.ok_or_else(|| Refusal::NoSuchFunction(name.clone()).message())?;
    let version = find(function, number)?;
    let spec = Arc::new(settings(state, &version.spec, &function.spec));
    let mut notes = withdrawn_rights(state, &version.spec, &spec);
    let mut extras = Extras {
        origin: Origin::Rollback(number),
        image: version.record.image.clone(),
        ..Extras::default()
    };
    if let Some(facts) = &extras.image
        && facts.source != ImageSource::Registry
        && !awaits_reports(state, reports)
        && !can_be_restored(state, reports, &spec.image, facts)
    {
        return Err(message!(
            "versions.image-gone",
            "no online node has the build of {image} that version {number} ran; plug in the node that has it, push that build again, or choose another version",
            image = spec.image,
            number
        ));
    }
    let (stored, expect) = (function.stored_code(), Expect::Present);
    let action = match version.source(&stored) {
        Some(code) => {
            let contents = Contents::restore(state, function, &version.files, &code.source);
            notes.extend(
                contents
                    .note()
                    .into_iter()
                    .chain(unlocked_packages(state, &code.source)),
            );
            extras.files = Some(contents.plan(state, function)?);
            let source = contents.source;
            FunctionAction::DeploySource { spec, source, expect }
        }
        None => FunctionAction::PutFunction { spec, expect },
    };
    let action = action.into();
    Ok(Rollback {
        action,
        extras,
        notes,
    })
}

/// Returns the settings of `old` with the access rules of `current`, and without the rights that `current` lacks.
fn settings(state: &State, old: &FunctionSpec, current: &FunctionSpec) -> FunctionSpec {
    let limit = |spec: &FunctionSpec| state.egress_limit(spec).unwrap_or(Egress::ALL);
    let mut spec = state.restrict(old, current);
    let has_same_egress = limit(&spec) == limit(current);
    // A task stays one, because its replicas would otherwise receive the model answer.
    let task = is_task(current).then_some(TASK);
    for key in PROTECTION
        .into_iter()
        .chain(has_same_egress.then_some(EGRESS))
        .chain(task)
    {
        spec.annotations.remove(key);
        let value = current.annotations.get(key);
        spec.annotations
            .extend(value.map(|value| (key.to_owned(), value.clone())));
    }
    let public = current.labels.get(PUBLIC);
    spec.labels
        .extend(public.map(|value| (PUBLIC.to_owned(), value.clone())));
    spec.pinned.clone_from(&current.pinned);
    // The namespace may allow less than it did, and a deployment must not ask for more.
    let allowed = limit(&spec);
    if spec != *current && spec.egress().is_some_and(|asked| !allowed.allows(&asked)) {
        spec.annotations.insert(EGRESS.to_owned(), allowed.to_string());
    }
    spec
}

/// Joins the first few `names`. Returns `None` if there are none.
fn listed<'a>(names: impl IntoIterator<Item = &'a String>) -> Option<String> {
    let shown = abridged(names.into_iter().map(String::as_str), MAX_NAMED);
    (!shown.is_empty()).then_some(shown)
}

/// Returns a note on each kind of right that `old` has and `new` lacks.
fn withdrawn_rights(state: &State, old: &FunctionSpec, new: &FunctionSpec) -> Vec<Message> {
    let secrets = listed(old.secrets.difference(&new.secrets)).map(|secrets| {
        message!(
            "versions.without-secrets",
            "These secrets have been withdrawn since, so it runs without them: {secrets}. To grant them again, add them to its settings.",
            secrets
        )
    });
    let devices = old.devices().without(&new.devices());
    let devices = (!devices.is_empty()).then(|| {
        message!(
            "versions.without-devices",
            "These devices have been withdrawn since, so it runs without them: {devices}. To grant them again, add them to its settings.",
            devices = devices.to_argument()
        )
    });
    let [before, after] = [old, new].map(|spec| state.egress_limit(spec).unwrap_or(Egress::ALL));
    let network = (!after.allows(&before)).then(|| {
        message!(
            "versions.without-network",
            "Its network access has been narrowed since, and stays limited to `{egress}`. To widen it again, change its settings.",
            egress = after.to_string()
        )
    });
    [secrets, devices, network].into_iter().flatten().collect()
}

/// Returns a note if the exact packages of `source` are no longer stored.
fn unlocked_packages(state: &State, source: &Source) -> Option<Message> {
    let key = Requirements::parse(source.requirements()?).ok()?.key()?;
    (!state.packages().locks.contains_key(&key)).then(|| {
        message!(
            "versions.packages-installed-again",
            "Its packages were no longer stored, so they were installed again from requirements.txt and may be newer."
        )
    })
}

/// The files that a function has after a rollback.
struct Contents {
    source: Arc<Source>,
    data: DataFiles,
    /// The files that may be removed once they have left the function's folder.
    sent: BTreeSet<String>,
    /// The paths that runs have written.
    written: BTreeSet<String>,
    /// The paths whose contents are not those of the version.
    differing: BTreeSet<String>,
}

impl Contents {
    /// Combines the `code` and `files` of a version with what runs of `function` have written.
    fn restore(state: &State, function: &Function, files: &Files, code: &Arc<Source>) -> Self {
        let mut contents = Self {
            source: Arc::clone(code),
            data: files.deployed.clone(),
            sent: files.sent.clone(),
            written: BTreeSet::new(),
            differing: BTreeSet::new(),
        };
        // If an image has replaced the code, the files of runs stay stored for a while, as a fallback's or as earlier files.
        let last = function
            .stored_code()
            .into_iter()
            .max_by_key(|source| source.version);
        let mut versions = function.earlier_versions();
        versions.push(function.latest_version());
        let newest = versions.iter().rfind(|version| version.record.code.is_some());
        let Some((last, newest)) = function.source.clone().or(last).zip(newest) else {
            return contents;
        };
        let is_stored =
            |file: &DataFile| function.source.is_some() || state.data_in_use().any(|used| used == file);
        let texts = code.files.keys().chain(last.source.files.keys());
        let paths: BTreeSet<_> = texts
            .chain(files.deployed.keys())
            .chain(last.data.keys())
            .collect();
        for path in paths {
            let (text, is_written) = (code.files.get(path), newest.files.is_written(path));
            // The version has no contents of its own for a data file that runs had written by then.
            let is_unknown = text.is_none() && files.is_written(path);
            let present = last.file(path);
            if !(is_written || is_unknown)
                || check_path(code, path).is_err()
                || present.as_ref().is_some_and(|file| !is_stored(file))
            {
                continue;
            }
            let deployed = contents.data.remove(path);
            let deployed = text.map(|text| DataFile::of(text.as_bytes())).or(deployed);
            if deployed != present && (deployed.is_some() || !is_written) {
                contents.differing.insert(path.clone());
            }
            let (now, data) = (last.source.files.get(path), last.data.get(path));
            if now != text {
                let texts = &mut Arc::make_mut(&mut contents.source).files;
                texts.remove(path);
                texts.extend(now.map(|now| (path.clone(), now.clone())));
            }
            contents
                .data
                .extend(data.map(|stored| (path.clone(), stored.file.clone())));
            contents.written.extend(is_written.then(|| path.clone()));
            contents.sent.remove(path);
            contents.sent.extend(newest.files.sent.get(path).cloned());
        }
        contents
    }

    fn note(&self) -> Option<Message> {
        listed(&self.differing).map(|files| {
            message!(
                "versions.files-kept",
                "These files stay as they are, because runs have changed them: {files}.",
                files
            )
        })
    }

    /// Returns the changes that give `function` these data files.
    fn plan(&self, state: &State, function: &Function) -> Result<DeployedFiles, Message> {
        self.source.check().map_err(|error| error.message())?;
        let empty = SourceVersion::new(0, Arc::clone(&self.source), Timestamp::default(), Actor::Bramble);
        let current = function.source.as_deref().unwrap_or(&empty);
        let (present, mut changes) = (current.data_files(), FileChanges::default());
        for path in present.keys().chain(self.data.keys()) {
            if present.get(path) != self.data.get(path) {
                changes.data.insert(path.clone(), self.data.get(path).cloned());
            }
        }
        changes.source = Some(Arc::clone(&self.source));
        admit(state, &function.spec.name, current, &changes)?;
        changes.source = None;

        let returning = self.written.iter().filter(|_| function.source.is_none());
        for path in changes.data.keys().chain(returning) {
            let text = self
                .source
                .files
                .get(path)
                .map(|text| DataFile::of(text.as_bytes()));
            let unknown_upload = self.written.contains(path).then(|| DataFile::of(&[]).sha256);
            let origin = origins::Origin {
                file: text.or_else(|| self.data.get(path).cloned()),
                superseded: unknown_upload.into_iter().collect(),
            };
            changes.origins.insert(path.clone(), origin);
        }
        // Files from a folder are still there, but an upload may be the only copy, and the history can forget it.
        let is_upload =
            |path: &String| changes.data.contains_key(path) && !function.history.sent.contains(path);
        let uploads = present
            .into_iter()
            .filter(|(path, _)| database_files(path).iter().any(is_upload));
        let set = FileSet {
            cause: EarlierFilesCause::Code,
            files: uploads.map(|(path, file)| (path, Some(file))).collect(),
        };
        changes.replaced = (set.bytes() > 0).then_some(set);
        Ok(DeployedFiles {
            based_on: function.source.as_ref().map(|source| source.version),
            changes,
            sent: self.sent.clone(),
        })
    }
}
