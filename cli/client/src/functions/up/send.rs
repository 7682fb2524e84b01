//! Has the bramble check the planned functions, and deploys each of them with one request.

use std::time::Duration;

use api::{
    functions::source::{DataFile, Runtime},
    v1::{self, CheckFolders, CheckedFolders, FolderReport},
};
use http::{Method, StatusCode};
use serde_json::json;

use super::{UpArgs, conventions, plan::Plan, project::Project, report};
use crate::{
    api_client::{ApiResponse, error_for_status},
    connection::connect::{Api, display_name},
    failure::{Exit, Failure},
    functions::{deploy, earlier_files, wait},
    output::{human, out::Out, table},
};

const PATH: &str = "/api/v1/folders";

const CHECK_PATH: &str = "/api/v1/folders/check";

/// The extra time for uploading a function's data files, or for downloading its Python packages.
const TRANSFER_TIME: Duration = Duration::from_secs(600);

/// How often a deployment is sent again because the function changed after it was checked.
const RETRIES: usize = 3;

/// A project, and the bramble that it is deployed to.
#[derive(Clone, Copy, Debug)]
pub(super) struct Session<'a> {
    pub(super) api: &'a Api,
    pub(super) project: &'a Project,
    pub(super) args: &'a UpArgs,
    pub(super) out: &'a Out,
}

impl Plan {
    /// Describes the function for the bramble.
    pub(super) fn folder(&self, project: &Project, args: &UpArgs) -> v1::Folder {
        let data = self.data.iter();
        v1::Folder {
            deployment: json!(self.deployment),
            data: data
                .map(|(path, contents)| (path.clone(), DataFile::of(contents)))
                .collect(),
            attached: Vec::new(),
            replace_files: args.replace_files,
            stack: project.listed.as_ref().map(|listed| listed.id.clone()),
        }
    }

    /// Checks what only the client knows about a function, given the bramble's `report` on it.
    fn check_build(&self, report: &FolderReport, refusal: Option<&api::Reason>) -> Result<(), Failure> {
        let name = display_name(&self.name);
        let reason = self.image_reason.as_ref();
        // A folder that has grown must not cost a function its editor and the files that its runs wrote.
        if let Some(reason) = reason.filter(|reason| reason.includes("files.function-full"))
            && report.replaces_source
        {
            return Err(Failure::failed(format!(
                "{name}: {reason}. To replace its source code with an image instead, add --build."
            )));
        }
        let Some(refusal) = refusal.filter(|_| self.context.is_some()) else {
            return Ok(());
        };
        let reason = reason.map_or_default(|reason| format!(" ({reason})"));
        Err(Failure::failed(format!(
            "{name} needs an image{reason}, but {}",
            refusal.text
        )))
    }
}

impl Session<'_> {
    /// Checks `plans` without changing any function, and returns what each would change.
    pub(super) async fn check(&self, plans: &[Plan]) -> Result<Vec<FolderReport>, Failure> {
        // A package that does not exist must stop the functions before it too.
        let fetch_packages = plans.len() > 1 && !self.args.dry_run;
        let checked = async {
            let folders = plans.iter().map(|plan| plan.folder(self.project, self.args));
            let mut reports = Vec::new();
            for folders in batches(folders) {
                let request = CheckFolders {
                    folders,
                    fetch_packages,
                    stack: None,
                };
                let checked = self.ask(&request).await?;
                for report in checked.reports {
                    if let Some(plan) = plans.get(reports.len()) {
                        plan.check_build(&report, checked.build_refusal.as_ref())?;
                    }
                    reports.push(report);
                }
            }
            Ok::<_, Failure>(reports)
        };
        let reports = checked.await.map_err(|failure| {
            Failure::new(failure.exit, format!("nothing was deployed: {}", failure.message))
        })?;
        for plan in plans {
            plan.ignored.check_unsent(self.api, &plan.name).await?;
        }
        Ok(reports)
    }

    /// Prints what deploying `plan` would do.
    pub(super) async fn preview(&self, plan: &Plan, checked: &FolderReport) -> Result<(), Failure> {
        let (name, out) = (display_name(&plan.name), self.out);
        if plan.selects_conventions {
            conventions::report_change(self.api, &plan.deployment, out).await;
        }
        if let Some(source) = &plan.deployment.source {
            out.line(format!(
                "Would deploy {name} as source code ({}), without a build.",
                source.runtime
            ))?;
        }
        if plan.context.is_some() {
            out.line(format!("{name}: would build {}.", plan.deployment.image))?;
        }
        if checked.fetches_packages {
            out.line(format!(
                "{name}: would download its Python packages, which a dry run does not check."
            ))?;
        }
        report::print(plan, checked, true, out)?;
        deploy::print_notes(&plan.name, &checked.notes, out);
        Ok(())
    }

    /// Builds the image of `plan`, if it needs one.
    pub(super) async fn build(&self, plan: &Plan) -> Result<(), Failure> {
        match &plan.context {
            Some(context) => context.build(self.api, &plan.deployment.image, self.out).await,
            None => Ok(()),
        }
    }

    /// Deploys a function that has been `checked` and built, and waits until it is ready.
    pub(super) async fn deploy(&self, plan: &Plan, checked: &FolderReport) -> Result<(), Failure> {
        let (api, name, out) = (self.api, &plan.name, self.out);
        if plan.selects_conventions {
            conventions::report_change(api, &plan.deployment, out).await;
        }
        let shown = display_name(name);
        if let Some(source) = &plan.deployment.source {
            out.line(format!(
                "Deploying {shown} as source code ({}), without a build.",
                source.runtime
            ))?;
        }
        out.line(format!("Deploying: {shown}."))?;
        let earlier = earlier_files::fetch(api, name).await;
        let deployed = self.send(plan, checked).await?;
        report::print(plan, &deployed, false, out)?;
        deploy::print_address(api, name, out)?;
        deploy::print_notes(name, &deployed.notes, out);
        if let Ok(before) = &earlier {
            earlier_files::report_new(api, name, before, out).await;
        }
        wait::until_ready(api, name, Duration::from_secs(self.args.timeout.into()), out).await?;
        deploy::print_warnings(api, name, &deployed.notes, out).await;
        Ok(())
    }

    /// Names the functions that have left the stack file. Errors are ignored, because this is only advice.
    pub(super) async fn report_unlisted(&self) {
        let request = CheckFolders {
            stack: self.project.listed.clone(),
            ..CheckFolders::default()
        };
        if request.stack.is_some()
            && let Ok(checked) = self.ask(&request).await
            && !checked.unlisted.is_empty()
        {
            let names = Vec::from_iter(checked.unlisted.iter().map(display_name));
            let gateway = self.args.target.gateway.is_some() || self.project.gateway.is_some();
            let gateway = if gateway {
                format!(" --gateway {}", self.api.base())
            } else {
                String::new()
            };
            let them = if names.len() == 1 { "it" } else { "them" };
            self.out.note(format!(
                "Still deployed, but no longer in the stack file: {}.\n  To remove {them}, run `bramble remove {}{gateway}`.",
                names.join(", "),
                names.join(" ")
            ));
        }
    }

    async fn send(&self, plan: &Plan, checked: &FolderReport) -> Result<FolderReport, Failure> {
        let mut folder = plan.folder(self.project, self.args);
        let (mut needed, mut retries) = (checked.files.needed.clone(), 0..RETRIES);
        loop {
            let files = Vec::from_iter(plan.data.iter().filter(|(path, _)| needed.contains(*path)));
            folder.attached = files.iter().map(|(path, _)| String::clone(path)).collect();
            let mut body = json!(folder).to_string().into_bytes();
            body.push(0);
            for (path, contents) in &files {
                let size = human::bytes(contents.len() as u64);
                self.out
                    .line(format!("Uploading: {} ({size}).", table::plain(path)))?;
                body.extend_from_slice(contents);
            }
            // A template can add packages that the folder does not list.
            let source = plan.deployment.source.as_ref();
            let has_packages = source.is_some_and(|source| source.runtime == Runtime::Python);
            let extra = TRANSFER_TIME * (u32::from(has_packages) + u32::from(!files.is_empty()));
            let response = self.api.send_bytes(Method::POST, PATH, body, extra).await?;
            if response.status != StatusCode::CONFLICT || retries.next().is_none() {
                return self.parse(PATH, response);
            }
            let reports = self.check(std::slice::from_ref(plan)).await?;
            needed = reports
                .into_iter()
                .flat_map(|report| report.files.needed)
                .collect();
        }
    }

    async fn ask(&self, request: &CheckFolders) -> Result<CheckedFolders, Failure> {
        let body = json!(request).to_string().into_bytes();
        let extra = TRANSFER_TIME * u32::from(request.fetch_packages);
        let response = self.api.send_bytes(Method::POST, CHECK_PATH, body, extra).await?;
        self.parse(CHECK_PATH, response)
    }

    fn parse<T: serde::de::DeserializeOwned>(&self, path: &str, response: ApiResponse) -> Result<T, Failure> {
        let (base, status) = (self.api.base(), response.status);
        if status == StatusCode::NOT_FOUND && serde_json::from_slice::<v1::Error>(&response.body).is_err() {
            return Err(Failure::failed(format!(
                "{base} cannot deploy a folder in one step, because it runs an earlier release than this command. \
                 Update it with `bramble update`, or use the command from its own release."
            )));
        }
        let parsed = error_for_status(response).and_then(|response| response.json(&format!("{base}{path}")));
        parsed.map_err(|error| {
            let mut failure = self.api.failure(error);
            // Watching tries again if the bramble is unreachable, and one without a leader is no different.
            if self.args.watch && status == StatusCode::SERVICE_UNAVAILABLE {
                failure.exit = Exit::Unreachable;
            }
            failure
        })
    }
}

/// Divides `folders` among as few requests as possible. Limits that functions share are checked within each.
fn batches(folders: impl Iterator<Item = v1::Folder>) -> Vec<Vec<v1::Folder>> {
    const MAX_BYTES: usize = v1::Folder::MAX_BYTES - 1024;
    let (mut batches, mut total) = (Vec::<Vec<v1::Folder>>::new(), 0);
    for folder in folders {
        let bytes = json!(folder).to_string().len();
        total += bytes;
        match batches.last_mut() {
            Some(batch) if total <= MAX_BYTES && batch.len() < CheckFolders::MAX_FOLDERS => {
                batch.push(folder)
            }
            _ => {
                batches.push(vec![folder]);
                total = bytes;
            }
        }
    }
    batches
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn large_stacks_are_checked_in_several_requests() {
        let sizes = |count: usize, bytes: usize| {
            let folder = v1::Folder {
                deployment: json!("x".repeat(bytes)),
                ..v1::Folder::default()
            };
            Vec::from_iter(batches(std::iter::repeat_n(folder, count)).iter().map(Vec::len))
        };
        assert_eq!(sizes(101, 10), [100, 1]);
        assert_eq!(sizes(7, 300_000), [3, 3, 1]);
    }
}
