//! Tells the user who deploys a folder whose work that replaces, and which functions have left their stack file.

use api::{FunctionName, v1};

use crate::{
    functions::{Function, versions::Origin},
    state::{State, command::Actor},
};

/// Describes a deployment by `user` that turns `before` into `after`, and that does this to the `files`.
pub fn report(
    before: Option<&Function>,
    after: &Function,
    files: v1::FolderFiles,
    user: &str,
) -> v1::FolderReport {
    let mut report = v1::FolderReport {
        is_new: before.is_none(),
        changes_settings: before.is_some_and(|before| before.spec != after.spec),
        replaces_source: before.is_some_and(|before| before.source.is_some()) && after.source.is_none(),
        files,
        ..v1::FolderReport::default()
    };
    report.replaces = before.and_then(|before| replaced_version(before, after, &report, user));
    report
}

/// Returns the version of `before`, if the deployment undoes an edit or changes somebody else's work.
fn replaced_version(
    before: &Function,
    after: &Function,
    report: &v1::FolderReport,
    user: &str,
) -> Option<v1::ReplacedVersion> {
    let history = &before.history;
    let since = history.folder.as_ref().map_or(0, |folder| folder.number);
    let code = |function: &Function| function.source.as_ref().map(|saved| saved.source.clone());
    let replaced_code = (before.source.is_some() && code(before) != code(after))
        .then(|| before.sources().rfind(|saved| !saved.by_run))
        .flatten();
    // The edit may have been an upload or a deletion. A data file that is still as it was sent had neither.
    let changes_edited_data = report.files.touched().any(|path| {
        let mut sources = before.source.iter().chain(&after.source);
        sources.any(|source| source.data.contains_key(path)) && !history.sent.contains(path)
    });
    let undoes_edit = replaced_code
        .as_ref()
        .is_some_and(|saved| saved.first_version() > since)
        || report.changes_settings && before.version > since
        || changes_edited_data;
    let is_edit = undoes_edit && history.number > since && history.origin != Origin::Folder;
    // The name of an image may refer to another image now.
    let changes =
        report.changes_settings || report.files.touched().next().is_some() || after.source.is_none();
    let by = if is_edit {
        history.by.clone()
    } else {
        let deployer = history.by.clone().filter(|_| history.origin == Origin::Folder);
        let mut authors = replaced_code
            .map(|saved| saved.by.clone())
            .into_iter()
            .chain(deployer);
        authors.find(|author| changes && matches!(author, Actor::User(name) if name != user))
    };
    Some(v1::ReplacedVersion {
        number: before.number(),
        by: by?.to_string(),
        is_edit,
        is_rollback: is_edit && matches!(history.origin, Origin::Rollback(_)),
    })
}

/// Returns the functions that were last deployed from `stack`, and that it no longer lists.
pub fn unlisted<'a>(
    state: &'a State,
    stack: &'a v1::ListedFunctions,
) -> impl Iterator<Item = &'a FunctionName> {
    let has_left = |name: &FunctionName| {
        let listed = || stack.functions.iter();
        // One stack file may be deployed to several namespaces in turn.
        let is_other_copy = listed().all(|other| other.namespace() != name.namespace())
            && listed().any(|other| other.name() == name.name());
        !stack.functions.contains(name) && !is_other_copy
    };
    state.functions().iter().filter_map(move |(name, function)| {
        let id = function.history.folder.as_ref()?.stack.as_ref()?;
        (*id == stack.id && has_left(name)).then_some(name)
    })
}
