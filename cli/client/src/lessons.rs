//! `bramble class`: manages classes and their tasks.

use std::{
    fs,
    io::Write as _,
    path::{Path, PathBuf},
};

use api::v1;
use clap::{Args, Subcommand};
use http::{HeaderMap, Method};
use serde_json::json;

use super::{
    connection::connect::{self, Api, Listing, Target},
    failure::Failure,
    output::{
        out::Out,
        table::{Column, Table, plain},
    },
};
use crate::api_client::full_body;

const LESSONS: &str = "/api/v1/lessons";

/// The subcommands of `class`.
#[derive(Debug, Subcommand)]
pub(crate) enum ClassCommand {
    /// List the classes, with their codes and tasks
    #[command(alias = "ls", after_help = "Examples:\n  bramble class list")]
    List(Listing),
    /// Create a class and print the code that pupils join with
    #[command(after_help = "Examples:\n  bramble class create 'Class 7b'")]
    Create {
        /// The name of the class
        name: String,
        /// Let pupils see each other's work, and return on any device without approval
        #[arg(long)]
        shared: bool,
        #[command(flatten)]
        target: Target,
    },
    /// Sign a class's pupils out and stop their programs, keeping their work
    #[command(after_help = "Examples:\n  bramble class close 'Class 7b'")]
    Close(ClassArgs),
    /// Reopen a closed class
    #[command(after_help = "Examples:\n  bramble class open 'Class 7b'")]
    Open(ClassArgs),
    /// Sign a pupil out everywhere, and forget their devices and pictures
    #[command(after_help = "Examples:\n  bramble class forget-devices 'Class 7b' Ben")]
    ForgetDevices {
        #[command(flatten)]
        class: ClassArgs,
        /// The pupil's name or namespace
        pupil: String,
    },
    /// Give every pupil a copy of a task
    #[command(after_help = "Examples:\n  bramble class hand-out 'Class 7b' greeting")]
    HandOut {
        #[command(flatten)]
        class: ClassArgs,
        /// The task, as NAME or NAME.NAMESPACE
        task: String,
    },
    /// Save everyone's work and results as a ZIP archive
    #[command(after_help = "Examples:\n  bramble class export 'Class 7b' week-1.zip")]
    Export {
        #[command(flatten)]
        class: ClassArgs,
        /// The file to create
        file: PathBuf,
    },
    /// Add a task from a ZIP archive
    #[command(after_help = "Examples:\n  bramble class import greeting.zip --name greeting-2")]
    Import {
        /// An exported task, or a zipped task folder
        file: PathBuf,
        /// The task's name, instead of the one in the archive
        #[arg(long)]
        name: Option<String>,
        #[command(flatten)]
        target: Target,
    },
}

/// The arguments that select a class.
#[derive(Args, Debug)]
pub(crate) struct ClassArgs {
    /// The name or the code of the class
    class: String,

    #[command(flatten)]
    target: Target,
}

impl ClassArgs {
    /// Connects to the bramble, and returns the client, the class's API path and the class's name.
    async fn find(&self) -> Result<(Api, String, String), Failure> {
        let api = self.target.connect(None).await?;
        let class = choose(api.get(LESSONS).await?, &self.class)?;
        Ok((api, format!("{LESSONS}/{}", class.code), plain(&class.title)))
    }
}

fn choose(mut classes: Vec<v1::Lesson>, query: &str) -> Result<v1::Lesson, Failure> {
    if let Some(index) = classes.iter().position(|class| class.code == query) {
        return Ok(classes.remove(index));
    }
    classes.retain(|class| class.title.to_lowercase() == query.to_lowercase());
    match classes.len() {
        0 => Err(Failure::not_found(format!(
            "class {query} not found; see `bramble class list`"
        ))),
        1 => Ok(classes.remove(0)),
        _ => Err(Failure::usage(format!(
            "several classes are called {query}; use a code from `bramble class list`"
        ))),
    }
}

pub(crate) async fn run(command: ClassCommand, out: &Out) -> Result<(), Failure> {
    match command {
        ClassCommand::List(listing) => list(&listing, out).await,
        ClassCommand::Create { name, shared, target } => {
            let (api, body) = (
                target.connect(None).await?,
                json!({"title": name, "private": !shared}),
            );
            let created = api.send_json(Method::POST, LESSONS, &body).await?;
            let class: v1::Lesson = created.json(api.base()).map_err(|error| api.failure(error))?;
            out.note(format!("Pupils join at {}/join with this code:", api.base()));
            out.line(class.code)
        }
        ClassCommand::Close(class) => set_closed(&class, true, out).await,
        ClassCommand::Open(class) => set_closed(&class, false, out).await,
        ClassCommand::ForgetDevices { class, pupil } => forget_devices(&class, &pupil, out).await,
        ClassCommand::HandOut { class, task } => hand_out(&class, &task, out).await,
        ClassCommand::Export { class, file } => {
            let (api, path, title) = class.find().await?;
            let path = format!("{path}/export?format=zip");
            let archive = api
                .content(
                    api.open(Method::GET, &path, HeaderMap::new(), full_body(""))
                        .await?,
                )
                .await?;
            fs::File::create_new(&file)
                .and_then(|mut file| file.write_all(&archive))
                .map_err(|error| Failure::failed(format!("cannot create {}: {error}", file.display())))?;
            out.line(format!("Saved the work of {title} as {}.", file.display()))
        }
        ClassCommand::Import { file, name, target } => import(&file, name, &target, out).await,
    }
}

async fn list(listing: &Listing, out: &Out) -> Result<(), Failure> {
    let Some(classes) = listing.get::<Vec<v1::Lesson>>(LESSONS, out).await? else {
        return Ok(());
    };
    if classes.is_empty() {
        out.note("There are no classes. Use `bramble class create NAME` to add one.");
        return Ok(());
    }
    let mut table = Table::new([
        Column::new("CLASS"),
        Column::new("CODE"),
        Column::new("STATUS"),
        Column::new("PUPILS").right(),
        Column::new("TASKS").flexible(),
    ]);
    for class in classes {
        let status = match (class.closed, class.paused) {
            (true, _) => "closed",
            (false, true) => "paused",
            (false, false) => "open",
        };
        let tasks = class
            .tasks
            .iter()
            .map(connect::display_name)
            .collect::<Vec<_>>()
            .join(" ");
        table.row(
            [
                &class.title,
                &class.code,
                status,
                &class.pupils.len().to_string(),
                &tasks,
            ]
            .map(Into::into),
        );
    }
    out.table(&table)
}

async fn set_closed(class: &ClassArgs, closed: bool, out: &Out) -> Result<(), Failure> {
    let (api, path, title) = class.find().await?;
    api.send_json(Method::PATCH, &path, &json!({"closed": closed}))
        .await?;
    out.line(format!("{title} is {}.", if closed { "closed" } else { "open" }))
}

async fn forget_devices(class: &ClassArgs, query: &str, out: &Out) -> Result<(), Failure> {
    let api = class.target.connect(None).await?;
    let class = choose(api.get(LESSONS).await?, &class.class)?;
    let named = class
        .pupils
        .iter()
        .find(|(_, pupil)| pupil.name.to_lowercase() == query.to_lowercase());
    let Some((namespace, pupil)) = named.or_else(|| class.pupils.get_key_value(query)) else {
        return Err(Failure::not_found(format!(
            "pupil {query} not found in this class; see `bramble class list --json`"
        )));
    };
    let path = format!("{LESSONS}/{}/pupils/{namespace}/devices", class.code);
    api.send_json(Method::DELETE, &path, &json!({})).await?;
    if !class.private {
        out.note("This class is not private, so anyone with its code can return under this name.");
    }
    out.line(format!(
        "Signed {} out and forgot their devices and pictures.",
        plain(&pupil.name)
    ))
}

async fn hand_out(class: &ClassArgs, task: &str, out: &Out) -> Result<(), Failure> {
    let function = connect::function(task, None)?;
    let (api, path, title) = class.find().await?;
    let tasks: Vec<v1::Task> = api.get("/api/v1/tasks").await?;
    if tasks.iter().all(|task| task.function != function) {
        return Err(Failure::not_found(format!(
            "task {task} not found; import it, or deploy it with the annotation bramble.task=true"
        )));
    }
    let body = v1::CopyFunction { function };
    let response = api
        .send_json(Method::POST, &format!("{path}/copy"), &body)
        .await?;
    let report: v1::Copied = response.json(api.base()).map_err(|error| api.failure(error))?;
    out.line(format!(
        "Handed out {task} to {title}. Pupils with the starter code: {}.",
        report.copied
    ))?;
    for warning in &report.warnings {
        out.note(plain(&format!("Warning: {warning}")));
    }
    for name in &report.kept {
        out.note(plain(&format!("{name}: the edited copy was kept")));
    }
    for (name, new) in &report.renamed {
        out.note(plain(&format!(
            "{name}: another function had this name, and is now called {new}"
        )));
    }
    for (name, reason) in &report.refused {
        out.note(plain(&format!("{name}: {reason}")));
    }
    if report.refused.is_empty() {
        return Ok(());
    }
    Err(Failure::failed(
        "some pupils did not get the whole task; fix the problems above, then hand it out again",
    ))
}

async fn import(file: &Path, name: Option<String>, target: &Target, out: &Out) -> Result<(), Failure> {
    let archive = fs::read(file)
        .map_err(|error| Failure::not_found(format!("cannot read {}: {error}", file.display())))?;
    let name: String = form_urlencoded::byte_serialize(name.unwrap_or_default().as_bytes()).collect();
    let (api, path) = (
        target.connect(None).await?,
        format!("/api/v1/tasks/import?name={name}"),
    );
    let body = api
        .content(
            api.open(Method::POST, &path, HeaderMap::new(), full_body(archive))
                .await?,
        )
        .await?;
    let task: v1::Task = serde_json::from_slice(&body)
        .map_err(|error| Failure::failed(format!("unexpected response: {error}")))?;
    if let Some(problem) = task.problem {
        out.note(plain(&format!("Fix this before you hand it out: {problem}")));
    }
    for warning in &task.warnings {
        out.note(plain(warning));
    }
    out.line(format!(
        "Imported the task {}.",
        connect::display_name(&task.function)
    ))
}
