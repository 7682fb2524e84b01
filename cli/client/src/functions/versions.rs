//! `bramble versions` and `bramble rollback`.

use std::time::Duration;

use api::v1::{FunctionVersion, FunctionVersions, NewRollback, RolledBack, TrialResult};
use clap::Args;
use http::Method;

use super::{describe, wait};
use crate::{
    connection::connect::{Named, display_name},
    failure::Failure,
    output::{
        human,
        out::Out,
        table::{Cell, Column, Table, Tone, plain},
    },
};

/// Arguments of `versions`.
#[derive(Args, Debug)]
#[command(after_help = "Example:\n  bramble versions shop")]
pub(crate) struct VersionsArgs {
    #[command(flatten)]
    function: Named,

    /// Print the API response as JSON
    #[arg(long)]
    json: bool,
}

/// Arguments of `rollback`.
#[derive(Args, Debug)]
#[command(after_help = "Examples:
  bramble rollback shop         the last version that did not fail; repeat to go further back
  bramble rollback shop 41      a version from `bramble versions shop`

The version's code or image, deployed files, packages and settings come back. Access rules and
files that runs wrote stay as they are, and withdrawn secrets, devices and network access stay
withdrawn.")]
pub(crate) struct RollbackArgs {
    #[command(flatten)]
    function: Named,

    /// The number of the version to go back to
    #[arg(value_name = "VERSION")]
    number: Option<u64>,

    /// Maximum time to wait until the version is ready, in seconds
    #[arg(long, value_name = "SECONDS", default_value_t = 300)]
    timeout: u32,
}

/// Lists a function's versions.
pub(crate) async fn versions(args: VersionsArgs, out: &Out) -> Result<(), Failure> {
    let (name, api) = (args.function.parse()?, args.function.target.connect(None).await?);
    let path = format!("{}/versions", describe::path(&name));
    let response = match api.get_response(&path).await {
        Ok(response) => response,
        Err(failure) => return Err(api.with_suggestion(failure, &name).await),
    };
    if args.json {
        return out.json(&response.body);
    }
    let list: FunctionVersions = response.json(&path).map_err(|error| api.failure(error))?;
    out.table(&table(&list))?;
    if let Some(previous) = list.previous {
        let name = display_name(&name);
        out.note(format!(
            "To go back to version {previous}, run `bramble rollback {name}`."
        ));
    }
    Ok(())
}

fn table(list: &FunctionVersions) -> Table {
    let mut table = Table::new([
        Column::new("VERSION").right(),
        Column::new("STATUS"),
        Column::new("CREATED"),
        Column::new("BY").drop_priority(1),
        Column::new("CHANGED").flexible(),
    ]);
    for (index, version) in list.versions.iter().enumerate() {
        let status = match (version.result, version.number == list.serving) {
            (TrialResult::Failed, _) => Cell::toned("failed", Tone::Bad),
            (_, true) => Cell::toned("serving", Tone::Good),
            (TrialResult::Passed, _) => "replaced".into(),
            (TrialResult::Blocked, _) => "not placed".into(),
            (TrialResult::Pending, _) if index == 0 => "on trial".into(),
            (TrialResult::Pending, _) => "not tried".into(),
        };
        table.row([
            version.number.to_string().into(),
            status,
            human::ago(&version.at, human::now()).into(),
            version.by.as_deref().unwrap_or("-").into(),
            summary(version, index + 1 == list.versions.len()).into(),
        ]);
    }
    table
}

/// Says what a version changed. The oldest has nothing to be compared with.
fn summary(version: &FunctionVersion, is_oldest: bool) -> String {
    let changes = Vec::from_iter(version.changes.iter().map(|change| change.text.as_str()));
    let changes = match &changes[..] {
        [] if is_oldest => "-".to_owned(),
        [] => "no code or settings".to_owned(),
        changes => changes.join(", "),
    };
    match version.restores {
        Some(number) => format!("rollback to {number}: {changes}"),
        None => changes,
    }
}

/// Goes back to an earlier version, and waits until it is ready.
pub(crate) async fn rollback(args: RollbackArgs, out: &Out) -> Result<(), Failure> {
    let (name, api) = (args.function.parse()?, args.function.target.connect(None).await?);
    let (path, request) = (
        format!("{}/rollback", describe::path(&name)),
        NewRollback { version: args.number },
    );
    let timeout = Duration::from_secs(u64::from(args.timeout));
    // The bramble may have to install the version's packages again before it responds.
    let response = match api
        .send_json_with_extra_time(Method::POST, &path, &request, timeout)
        .await
    {
        Ok(response) => response,
        Err(failure) => return Err(api.with_suggestion(failure, &name).await),
    };
    let RolledBack {
        restored,
        version,
        notes,
    } = response.json(&path).map_err(|error| api.failure(error))?;
    let shown = display_name(&name);
    out.line(format!(
        "Rolled back {shown} to version {restored}, which is now version {version}."
    ))?;
    for note in &notes {
        out.note(format!("{shown}: {}", plain(note)));
    }
    wait::until_ready(&api, &name, timeout, out).await
}
