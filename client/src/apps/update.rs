//! `bramble app update` and `bramble app rollback`.

use std::{
    io::{self, IsTerminal as _},
    time::Duration,
};

use api::v1::{App, AppUpdateCheck, ImageChange, UpdateApp};
use clap::Args;
use http::Method;

use super::{Named, manage, path, show, up};
use crate::{
    backup::confirm,
    connection::connect::Api,
    failure::Failure,
    output::{human, out::Out, table},
};

/// Arguments of `app update`.
#[derive(Args, Debug)]
pub(crate) struct UpdateArgs {
    #[command(flatten)]
    app: Named,

    /// Only show which images are newer
    #[arg(long, conflicts_with = "no_copy")]
    check: bool,

    /// Do not copy the volumes first; a rollback then cannot restore the data
    #[arg(long)]
    no_copy: bool,

    /// Cancel the update or rollback that is in progress
    #[arg(long, conflicts_with_all = ["check", "no_copy"])]
    cancel: bool,
}

/// Arguments of `app rollback`.
#[derive(Args, Debug)]
pub(crate) struct RollbackArgs {
    #[command(flatten)]
    app: Named,

    /// Permanently delete the earlier version and its data instead
    #[arg(long)]
    discard: bool,

    /// Do not ask for confirmation
    #[arg(short, long)]
    yes: bool,
}

fn show_changes(changes: &[ImageChange], title: &'static str, out: &Out) -> Result<(), Failure> {
    if changes.is_empty() {
        return Ok(());
    }
    let rows = changes
        .iter()
        .cloned()
        .map(|change| [change.service, change.from, change.to]);
    out.table(&show::tabulate(["SERVICE", "CURRENT IMAGE", title], rows))
}

pub(super) async fn update(args: UpdateArgs, out: &Out) -> Result<(), Failure> {
    let name = &args.app.name;
    if args.cancel {
        args.app.send(Method::DELETE, "/update", &()).await?;
        return out.line(format!("Cancelled. App {name} keeps its current version."));
    }
    let api = args.app.target.connect(None).await?;
    let route = path(name) + if args.check { "/update-check" } else { "/update" };
    let request = UpdateApp {
        no_copy: args.no_copy,
        ..UpdateApp::default()
    };
    let response = api
        .send_json_with_extra_time(Method::POST, &route, &request, up::LOOKUP_EXTRA_TIME)
        .await?;
    let found: AppUpdateCheck = response.json(&route).map_err(|error| api.failure(error))?;
    for problem in &found.problems {
        out.note(table::plain(&format!("Warning: {}", problem.text)));
    }
    show_changes(&found.newer, "NEWER IMAGE", out)?;
    if found.newer.is_empty() {
        return if found.problems.is_empty() {
            out.line(format!("App {name} is up to date."))
        } else {
            Err(Failure::failed(format!(
                "some images of app {name} could not be checked"
            )))
        };
    }
    if args.check {
        return out.line(match found.cannot_copy {
            Some(reason) => table::plain(&format!(
                "There is no room to copy the volumes ({}), so the update needs --no-copy.",
                reason.text
            )),
            None => format!("Install the update with `bramble app update {name}`."),
        });
    }
    wait(&api, name, out).await
}

/// Waits until the update or rollback in progress is over, and fails if it was abandoned.
async fn wait_for_switch(api: &Api, name: &str, out: &Out) -> Result<(), Failure> {
    let app = manage::watch(api, name, out, |app| app.updates.progress.is_none()).await?;
    match app.updates.error {
        Some(error) => Err(Failure::failed(table::plain(&error.text))),
        None => Ok(()),
    }
}

/// Waits until an update is installed and healthy.
pub(super) async fn wait(api: &Api, name: &str, out: &Out) -> Result<(), Failure> {
    wait_for_switch(api, name, out).await?;
    let result = up::wait(api, name, out).await;
    out.note(format!("To undo the update, run `bramble app rollback {name}`."));
    result
}

pub(super) async fn roll_back(
    RollbackArgs { app, discard, yes }: RollbackArgs,
    out: &Out,
) -> Result<(), Failure> {
    let (api, name) = (app.target.connect(None).await?, &app.name);
    let earlier = api.get::<App>(&path(name)).await?.updates.rollback;
    // If there is no earlier version, the request below fails with an explanation.
    if let Some(earlier) = &earlier {
        show_changes(&earlier.images, "EARLIER IMAGE", out)?;
        let age = human::duration(Duration::from_secs(earlier.age_seconds));
        out.note(match (discard, &earlier.volumes) {
            (true, _) => format!("This deletes the version of app {name} from {age} ago."),
            (false, Some(_)) => format!(
                "App {name} returns to its images, definition and data from {age} ago. Its newer data is kept as unused volumes."
            ),
            (false, None) => format!(
                "App {name} returns to its images and definition from {age} ago. Its volumes were not copied, so it keeps its current data."
            ),
        });
        if !yes && io::stdin().is_terminal() && io::stderr().is_terminal() {
            confirm(out)?;
        }
    }
    let route = path(name) + "/rollback";
    if discard {
        api.send_json(Method::DELETE, &route, &()).await?;
        return out.line(format!("Deleted the earlier version of app {name}."));
    }
    api.send_json(Method::POST, &route, &()).await?;
    wait_for_switch(&api, name, out).await?;
    out.line(format!("Rolled back app {name}."))?;
    up::wait(&api, name, out).await
}
