//! `bramble user` and `bramble password`.

use std::collections::BTreeSet;

use api::{
    access::tokens::is_token,
    v1::{NewPassword, NewUser, User, UserChange},
};
use clap::{Args, Subcommand};
use http::Method;

use crate::{
    connection::{
        connect::{Listing, Target},
        logins::LoginFile,
    },
    failure::{Exit, Failure},
    output::{
        out::Out,
        table::{Column, Table},
    },
    passwords,
};

/// Subcommands of `user`.
#[derive(Debug, Subcommand)]
pub(crate) enum UserCommand {
    /// List users
    #[command(alias = "ls", after_help = "Example:\n  bramble user list")]
    List(Listing),
    /// Add a user
    #[command(after_help = "Examples:
  bramble user add zoe --role deployer
  bramble user add ci --role deployer --namespace staging --password-stdin <password.txt")]
    Add(AddArgs),
    /// Change a user's role, namespaces or password
    #[command(after_help = "Examples:
  bramble user change zoe --role viewer
  bramble user change zoe --namespace class-4b --namespace class-5a
  bramble user change zoe --password")]
    Change(ChangeArgs),
    /// Remove a user
    #[command(aliases = ["rm", "delete"], after_help = "Example:\n  bramble user remove zoe")]
    Remove(RemoveArgs),
}

/// Arguments of `user add`.
#[derive(Args, Debug)]
pub(crate) struct AddArgs {
    /// Name of the user
    name: String,

    #[command(flatten)]
    target: Target,

    /// Role: admins can do everything, deployers can change functions, viewers can see them, invokers can
    /// call them
    #[arg(long, value_parser = ROLES)]
    role: String,

    /// Namespace in which a deployer can change functions; can be repeated [default: all]
    #[arg(short, long)]
    namespace: Vec<String>,

    /// Read the password from standard input
    #[arg(long)]
    password_stdin: bool,
}

/// Arguments of `user change`.
#[derive(Args, Debug)]
#[command(group = clap::ArgGroup::new("change").multiple(true).required(true)
    .args(["role", "namespace", "all_namespaces", "password", "password_stdin"]))]
pub(crate) struct ChangeArgs {
    /// Name of the user
    name: String,

    #[command(flatten)]
    target: Target,

    /// New role
    #[arg(long, value_parser = ROLES)]
    role: Option<String>,

    /// Namespace in which a deployer can change functions, replacing the current list; can be repeated
    #[arg(short, long)]
    namespace: Vec<String>,

    /// Allow a deployer to change functions in all namespaces
    #[arg(long, conflicts_with = "namespace")]
    all_namespaces: bool,

    /// Prompt for a new password
    #[arg(long)]
    password: bool,

    /// Read the new password from standard input
    #[arg(long, conflicts_with = "password")]
    password_stdin: bool,
}

/// Arguments of `user remove`.
#[derive(Args, Debug)]
pub(crate) struct RemoveArgs {
    /// Name of the user
    name: String,

    #[command(flatten)]
    target: Target,
}

/// Arguments of `password`.
#[derive(Args, Debug)]
#[command(after_help = "Examples:
  bramble password
  bramble password --password-stdin <password.txt

This signs you out of the portal and revokes your tokens. Admins can change other users' passwords
with `bramble user change`.")]
pub(crate) struct PasswordArgs {
    #[command(flatten)]
    target: Target,

    /// Read the new password from standard input
    #[arg(long)]
    password_stdin: bool,
}

const ROLES: [&str; 4] = ["admin", "deployer", "invoker", "viewer"];

const PATH: &str = "/api/v1/users";

/// Runs the subcommand.
pub(crate) async fn run(command: UserCommand, out: &Out) -> Result<(), Failure> {
    match command {
        UserCommand::List(args) => list(args, out).await,
        UserCommand::Add(args) => add(args, out).await,
        UserCommand::Change(args) => change(args, out).await,
        UserCommand::Remove(args) => {
            let api = args.target.connect(None).await?;
            let path = format!("{PATH}/{}", args.name);
            api.send_json(Method::DELETE, &path, &()).await?;
            out.line(format!("Removed: {}.", args.name))
        }
    }
}

async fn list(args: Listing, out: &Out) -> Result<(), Failure> {
    let Some(users) = args.get::<Vec<User>>(PATH, out).await? else {
        return Ok(());
    };
    let mut table = Table::new([
        Column::new("NAME"),
        Column::new("ROLE"),
        Column::new("WRITE ACCESS").flexible(),
    ]);
    for user in &users {
        let write_access = match (&user.namespaces, user.role.as_str()) {
            (Some(namespaces), _) if namespaces.is_empty() => "no namespace".to_owned(),
            (Some(namespaces), _) => Vec::from_iter(namespaces.iter().map(String::as_str)).join(", "),
            (None, "admin" | "deployer") => "all namespaces".to_owned(),
            (None, _) => String::new(),
        };
        table.row([
            user.name.as_str().into(),
            user.role.as_str().into(),
            write_access.into(),
        ]);
    }
    out.table(&table)
}

fn non_empty_set(namespaces: Vec<String>) -> Option<BTreeSet<String>> {
    (!namespaces.is_empty()).then(|| namespaces.into_iter().collect())
}

async fn add(args: AddArgs, out: &Out) -> Result<(), Failure> {
    let api = args.target.connect(None).await?;
    let user = NewUser {
        password: passwords::read_new(&args.name, args.password_stdin)?,
        name: args.name,
        role: args.role,
        namespaces: non_empty_set(args.namespace),
    };
    api.send_json(Method::POST, PATH, &user).await?;
    out.line(format!("Added: {}, {}.", user.name, user.role))
}

async fn change(args: ChangeArgs, out: &Out) -> Result<(), Failure> {
    let api = args.target.connect(None).await?;
    let changes_password = args.password || args.password_stdin;
    let password = changes_password.then(|| passwords::read_new(&args.name, args.password_stdin));
    let change = UserChange {
        password: password.transpose()?,
        role: args.role,
        namespaces: if args.all_namespaces {
            Some(None)
        } else {
            non_empty_set(args.namespace).map(Some)
        },
    };
    let path = format!("{PATH}/{}", args.name);
    api.send_json(Method::PUT, &path, &change).await?;
    out.line(format!("Changed: {}.", args.name))
}

/// Changes the signed-in user's password and updates the saved login.
pub(crate) async fn password(args: PasswordArgs, out: &Out) -> Result<(), Failure> {
    let file = LoginFile::for_current_user();
    let mut logins = file.read()?;
    let url = args.target.url(None, logins.newest()).await?;
    let Some((user, saved)) = logins.credentials(&url) else {
        return Err(Failure::new(
            Exit::NotSignedIn,
            format!("Not signed in to {url}: run `bramble login -g {url}`."),
        ));
    };
    let api = args.target.connect_to(&url, logins.token(&url))?;
    let old = if is_token(&saved) {
        passwords::ask(&format!("Current password for {user}"))?
    } else {
        saved
    };
    let new = passwords::read_new(&user, args.password_stdin)?;
    let change = NewPassword { old, new };
    api.send_json(Method::PUT, "/api/v1/session/password", &change)
        .await?;
    logins.put_password(&url, &user, &change.new);
    file.write(&logins)?;
    out.line(format!(
        "The password for {user} was changed. Portal sessions and tokens have been revoked."
    ))
}
