//! Prints what a deployment has changed, or what a dry run would.

use std::collections::BTreeSet;

use api::v1::FolderReport;

use super::plan::Plan;
use crate::{
    connection::connect::display_name,
    failure::Failure,
    output::{out::Out, table},
};

/// Prints the bramble's `report` on `plan`.
pub(super) fn print(plan: &Plan, report: &FolderReport, is_dry_run: bool, out: &Out) -> Result<(), Failure> {
    let (name, files) = (display_name(&plan.name), &report.files);
    let is_image = plan.deployment.source.is_none();
    let list = |paths: &BTreeSet<String>| {
        let names = Vec::from_iter(paths.iter().map(String::as_str)).join(", ");
        (!paths.is_empty()).then(|| table::plain(&names))
    };
    let only_if = |applies: bool, what: &str| applies.then(|| what.to_owned());
    let changes = [
        (
            ["created", "would create"],
            only_if(report.is_new, "the function"),
        ),
        (
            ["changed", "would change"],
            only_if(report.changes_settings, "the settings"),
        ),
        (
            ["replaced", "would replace"],
            only_if(report.replaces_source, "the source code with an image"),
        ),
        (
            ["redeployed", "would redeploy"],
            only_if(is_image && !report.is_new && !report.replaces_source, "the image"),
        ),
        (["added", "would add"], list(&files.added)),
        (["changed", "would change"], list(&files.changed)),
        (["removed", "would remove"], list(&files.removed)),
    ];
    if changes.iter().all(|(_, what)| what.is_none()) {
        out.line(format!("{name}: no changes."))?;
    }
    for (verbs, what) in changes {
        if let Some(what) = what {
            out.line(format!("{name}: {} {what}.", verbs[usize::from(is_dry_run)]))?;
        }
    }
    if let Some(skipped) = list(&files.skipped) {
        out.note(format!(
            "{name}: skipping files that runs have changed: {skipped}. To replace them, add --replace-files."
        ));
    }
    if let Some(kept) = list(&files.kept) {
        out.note(format!(
            "{name}: keeping files that runs wrote or that were uploaded: {kept}. You can delete them in the editor."
        ));
    }
    if let Some(replaced) = &report.replaces {
        let (by, number) = (table::plain(&replaced.by), replaced.number);
        let what = if replaced.is_rollback {
            format!("a rollback that {by} made")
        } else if replaced.is_edit {
            format!("an edit that {by} made outside this folder")
        } else {
            format!("what {by} deployed")
        };
        let verb = if is_dry_run { "would replace" } else { "replaces" };
        out.note(format!(
            "{name}: this {verb} {what} (version {number}).\n  To get it back afterwards, run `bramble rollback {name} {number}`."
        ));
    }
    Ok(())
}
