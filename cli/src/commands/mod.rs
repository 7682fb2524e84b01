//! The operator's commands: what people type at a bramble, from a Pi or a laptop. They speak HTTP to any node.
//!
//! ```text
//!   gateway, logins, connect   who is spoken to, and as whom
//!   stack/, deployment         from a stack file and flags to what is sent
//!   out, table, human          how answers look
//!   failure                    how a command fails: words with the cure, exit codes
//!   all else                   the commands themselves
//! ```
//!
//! Decisions and formats are pure and tested here; the commands around it only ask and print.
//!
//! Not here: the HTTP client ([`crate::client`]), running nodes ([`crate::node`], [`crate::demo`]).

mod backup;
mod calls;
mod change;
mod connect;
mod deploy;
mod deployment;
mod describe;
mod failure;
mod gateway;
mod gateway_settings;
mod human;
mod image;
mod invoke;
mod lights;
mod list;
mod login;
mod logins;
mod logs;
mod manage;
mod namespace;
mod new;
mod nodes;
mod out;
mod passwords;
mod power;
mod recover;
mod secret;
mod settings;
mod shares;
mod sleep;
mod stack;
mod store;
mod table;
mod tokens;
mod up;
mod update;
mod users;
mod version;
mod wait;

use std::process::ExitCode;

use api::{power::PowerAction, suggest, yaml};
use clap::Subcommand;

use failure::Failure;
use out::Out;

/// The meaning of exit codes, for `--help`.
pub(crate) const EXIT_CODES: &str = "Exit codes:
  0 success   1 refused or failed   2 invalid usage   3 no answer   4 not signed in   5 not found

Tables go to standard output; progress, warnings and errors to standard error. Colours are used on terminals, unless
NO_COLOR is set. `bramble COMMAND --help` shows examples.";

/// The commands.
#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Sign in to a bramble
    Login(login::LoginArgs),
    /// Sign out of a bramble
    Logout(login::LogoutArgs),
    /// Change your password
    Password(users::PasswordArgs),
    /// Manage the tokens with which programs sign in
    #[command(subcommand)]
    Token(tokens::TokenCommand),
    /// Manage the users and what they may do
    #[command(subcommand)]
    User(users::UserCommand),
    /// List the nodes and their state; admit, remove and manage nodes
    Nodes(list::NodesArgs),
    /// Shut nodes down, once other nodes have taken over their work
    #[command(after_help = "Examples:
  bramble shutdown pi-4b-7f2a
  bramble shutdown --all             before the power strip is switched off

A node starts again when its power was away. `bramble nodes uncordon NODE` takes the order back until the node goes off.")]
    Shutdown(power::PowerArgs),
    /// Reboot nodes, once other nodes have taken over their work
    #[command(after_help = "Examples:
  bramble reboot pi-4b-7f2a
  bramble reboot --all")]
    Reboot(power::PowerArgs),
    /// Go on from the copy on one Pi, after too many others were lost for good
    Recover(recover::RecoverArgs),
    /// Blink a node's status light to find the board
    Identify(lights::IdentifyArgs),
    /// Configure the status lights, or preview their signals
    Lights(lights::LightsArgs),
    /// List the functions and their status
    #[command(aliases = ["list", "ls"])]
    Functions(list::FunctionsArgs),
    /// Show the details of a function
    Describe(describe::DescribeArgs),
    /// Explain the current state of a function
    Why(describe::WhyArgs),
    /// Write the files of a new function, from a template
    New(new::NewArgs),
    /// Build and deploy the functions of a folder
    Up(Box<up::UpArgs>),
    /// Deploy the functions of a stack file, or a single image
    Deploy(Box<deploy::DeployArgs>),
    /// Invoke a function
    Invoke(Box<invoke::InvokeArgs>),
    /// Manage calls that run later, and those that were given up
    #[command(subcommand)]
    Calls(calls::CallsCommand),
    /// Show the logs of a function
    Logs(logs::LogsArgs),
    /// Set the number of replicas of a function
    Scale(change::ScaleArgs),
    /// Show or set after how long idle functions sleep
    Sleep(sleep::SleepArgs),
    /// Show or set the name that the portal shows
    Name(settings::NameArgs),
    /// Show or set the time zone of schedules and quiet hours
    TimeZone(settings::TimeZoneArgs),
    /// Show or change certificates, and whether only HTTPS is served
    Https(settings::HttpsArgs),
    /// Show or change time limits, and how the bramble is reached from outside
    Gateway(gateway_settings::GatewayArgs),
    /// Remove functions
    #[command(aliases = ["rm", "delete"])]
    Remove(change::RemoveArgs),
    /// Browse a function store, and deploy from it
    #[command(subcommand)]
    Store(store::StoreCommand),
    /// Manage the secrets of functions
    #[command(subcommand)]
    Secret(secret::SecretCommand),
    /// Manage namespaces and their limits
    #[command(subcommand, visible_alias = "ns")]
    Namespace(namespace::NamespaceCommand),
    /// Manage the images on the bramble
    #[command(subcommand)]
    Image(image::ImageCommand),
    /// Save everything that people made in the bramble in one sealed file, or on USB sticks
    Backup(backup::BackupArgs),
    /// Restore a backup
    Restore(backup::RestoreArgs),
    /// Show the version of each node, or bring a new one to all
    Update(update::UpdateArgs),
    /// Show the versions of this program and of the gateway
    Version(version::VersionArgs),
    /// Print the completion script for a shell
    Completions(version::CompletionsArgs),
}

/// Does what was typed; says what went wrong, and answers the exit code. `parser` is the whole program's, for
/// completions.
pub(crate) async fn run(command: Command, parser: clap::Command) -> ExitCode {
    let out = Out::of_process();
    match carry_out(command, parser, &out).await {
        Ok(()) => ExitCode::SUCCESS,
        Err(Failure { exit, words }) => {
            if !words.is_empty() {
                out.note(format!("bramble: {words}"));
            }
            ExitCode::from(exit.code())
        }
    }
}

async fn carry_out(command: Command, parser: clap::Command, out: &Out) -> Result<(), Failure> {
    match command {
        Command::Login(args) => login::login(args, out).await,
        Command::Logout(args) => login::logout(args, out).await,
        Command::Password(args) => users::password(args, out).await,
        Command::Token(command) => tokens::run(command, out).await,
        Command::User(command) => users::run(command, out).await,
        Command::Nodes(args) => list::nodes(args, out).await,
        Command::Shutdown(args) => power::power(args, PowerAction::Shutdown, out).await,
        Command::Reboot(args) => power::power(args, PowerAction::Reboot, out).await,
        Command::Recover(args) => recover::recover(args, out).await,
        Command::Identify(args) => lights::identify(args, out).await,
        Command::Lights(args) => lights::lights(args, out).await,
        Command::Functions(args) => list::functions(args, out).await,
        Command::Describe(args) => describe::describe(args, out).await,
        Command::Why(args) => describe::why(args, out).await,
        Command::New(args) => new::create(&args, out),
        Command::Up(args) => up::up(*args, out).await,
        Command::Deploy(args) => deploy::deploy(*args, out).await,
        Command::Invoke(args) => invoke::invoke(*args, out).await,
        Command::Calls(command) => calls::run(command, out).await,
        Command::Logs(args) => logs::logs(args, out).await,
        Command::Scale(args) => change::scale(args, out).await,
        Command::Sleep(args) => sleep::sleep(args, out).await,
        Command::Name(args) => settings::name(args, out).await,
        Command::TimeZone(args) => settings::time_zone(args, out).await,
        Command::Https(args) => settings::https(args, out).await,
        Command::Gateway(args) => gateway_settings::gateway(args, out).await,
        Command::Remove(args) => change::remove(args, out).await,
        Command::Store(command) => store::run(command, out).await,
        Command::Secret(command) => secret::run(command, out).await,
        Command::Namespace(command) => namespace::run(command, out).await,
        Command::Image(command) => image::run(command, out).await,
        Command::Backup(args) => backup::backup(args, out).await,
        Command::Restore(args) => backup::restore(args, out).await,
        Command::Update(args) => update::update(args, out).await,
        Command::Version(args) => version::version(args, out).await,
        Command::Completions(args) => version::completions(&args, parser, out),
    }
}
