//! The operator's commands, run from a Pi or a laptop. They use the HTTP API of any node.
//!
//! ```text
//!   gateway, logins, connect   choosing the gateway and the credentials
//!   stack/, deployment         turning a stack file and flags into a deployment
//!   out, table, human          formatting output
//!   failure                    error messages and exit codes
//!   everything else            the commands themselves
//! ```
//!
//! Decisions and formatting are pure and tested here. The commands only send requests and print results.
//!
//! The HTTP client is in [`crate::client`]. [`crate::node`] and [`crate::demo`] run nodes.

mod app;
mod backup;
mod calls;
mod change;
mod class;
mod clock;
mod connect;
mod deploy;
mod deployment;
mod describe;
mod doctor;
mod failure;
mod gateway;
mod gateway_settings;
mod human;
mod image;
mod invoke;
mod jobs;
mod kv;
mod lights;
mod list;
mod login;
mod logins;
mod logs;
mod manage;
mod namespace;
mod new;
mod nodes;
mod notifications;
mod out;
mod package;
mod passwords;
mod power;
mod problems;
mod protect;
mod recover;
mod run;
mod secret;
mod settings;
mod shares;
mod sleep;
mod stack;
mod store;
mod table;
mod terminal;
mod tokens;
mod up;
mod update;
mod users;
mod version;
mod wait;

use std::process::ExitCode;

use api::{encoding::yaml, nodes::power::PowerAction, suggest};
use clap::Subcommand;

use failure::Failure;
use out::Out;

/// The meaning of exit codes, for `--help`.
pub(crate) const EXIT_CODES: &str = "Exit codes:
  0 success   1 refused or failed   2 invalid usage   3 no response   4 not signed in   5 not found

Tables go to standard output. Progress, warnings and errors go to standard error. Terminal output is
coloured unless NO_COLOR is set. Run `bramble COMMAND --help` for examples.";

/// The commands.
#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Sign in to a bramble
    Login(login::LoginArgs),
    /// Sign out of a bramble
    Logout(login::LogoutArgs),
    /// Change your password
    Password(users::PasswordArgs),
    /// Manage the tokens that programs use to sign in
    #[command(subcommand)]
    Token(tokens::TokenCommand),
    /// Manage users and their roles
    #[command(subcommand)]
    User(users::UserCommand),
    /// List, admit, remove and manage nodes
    Nodes(list::NodesArgs),
    /// List the problems that need attention, or mute one
    Problems(problems::ProblemsArgs),
    /// Set up and test notifications about problems
    Notifications(notifications::NotificationsArgs),
    /// Shut down nodes after moving their work to other nodes
    #[command(after_help = "Examples:
  bramble shutdown pi-4b-7f2a
  bramble shutdown --all             run this before switching off the power strip

To start a node again, unplug it and plug it back in. Until the node has switched off, you can
cancel the shutdown with `bramble nodes uncordon NODE`.")]
    Shutdown(power::PowerArgs),
    /// Reboot nodes after moving their work to other nodes
    #[command(after_help = "Examples:
  bramble reboot pi-4b-7f2a
  bramble reboot --all")]
    Reboot(power::PowerArgs),
    /// Recover the bramble from one node after a permanent loss of quorum
    Recover(recover::RecoverArgs),
    /// Blink a node's status light to find the board
    Identify(lights::IdentifyArgs),
    /// Run the hardware self-test and write a report
    Doctor(doctor::DoctorArgs),
    /// Configure the status lights or preview their signals
    Lights(lights::LightsArgs),
    /// List functions and their status
    #[command(aliases = ["list", "ls"])]
    Functions(list::FunctionsArgs),
    /// Show the details of a function
    Describe(describe::DescribeArgs),
    /// Explain the current state of a function
    Why(describe::WhyArgs),
    /// Create a function from a template
    New(new::NewArgs),
    /// Build and deploy the functions in a folder
    Up(Box<up::UpArgs>),
    /// Deploy the functions in a stack file, or a single image
    Deploy(Box<deploy::DeployArgs>),
    /// Invoke a function
    Invoke(Box<invoke::InvokeArgs>),
    /// Restrict who can call a function
    Protect(protect::ProtectArgs),
    /// Let anyone call a function again
    Unprotect(protect::UnprotectArgs),
    /// Run a function's script in this terminal
    Run(run::RunArgs),
    /// Show or set the time limit for console runs
    RunLimit(run::LimitArgs),
    /// Call a function for each of many items, using all nodes
    Map(jobs::map::MapArgs),
    /// List and cancel jobs, and set their limits
    #[command(subcommand)]
    Job(jobs::JobCommand),
    /// Manage queued calls and dead letters
    #[command(subcommand)]
    Calls(calls::CallsCommand),
    /// View and edit the key-value store of a function
    #[command(subcommand)]
    Kv(kv::KvCommand),
    /// Show the logs of a function
    Logs(logs::LogsArgs),
    /// Set the number of replicas of a function
    Scale(change::ScaleArgs),
    /// Show or set the idle time after which functions sleep
    Sleep(sleep::SleepArgs),
    #[command(flatten)]
    Settings(settings::SettingsCommand),
    /// Show the nodes' clocks, or set them to this computer's time
    Clock(clock::ClockArgs),
    /// Show or change gateway timeouts and external access
    Gateway(gateway_settings::GatewayArgs),
    /// Remove functions
    #[command(aliases = ["rm", "delete"])]
    Remove(change::RemoveArgs),
    /// Browse a function store and deploy from it
    #[command(subcommand)]
    Store(store::StoreCommand),
    /// Run databases and other apps from Compose files
    #[command(subcommand)]
    App(app::AppCommand),
    /// Manage secrets for functions
    #[command(subcommand)]
    Secret(secret::SecretCommand),
    /// Manage namespaces and their quotas
    #[command(subcommand, visible_alias = "ns")]
    Namespace(namespace::NamespaceCommand),
    /// Manage classes and their tasks
    #[command(subcommand)]
    Class(class::ClassCommand),
    /// Manage the images stored on the bramble
    #[command(subcommand)]
    Image(image::ImageCommand),
    /// Manage the Python packages that functions can use
    #[command(subcommand)]
    Package(package::PackageCommand),
    /// Back up the bramble to an encrypted file or to USB sticks
    Backup(backup::BackupArgs),
    /// Restore a backup
    Restore(backup::RestoreArgs),
    /// Show the version of each node, or update all nodes
    Update(update::UpdateArgs),
    /// Show the versions of this program and the gateway
    Version(version::VersionArgs),
    /// Print a shell completion script
    Completions(version::CompletionsArgs),
}

/// Runs a command, prints any error and returns the exit code. `parser` is the whole program's, for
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
        Command::Problems(args) => problems::run(args, out).await,
        Command::Notifications(args) => notifications::run(args, out).await,
        Command::Shutdown(args) => power::power(args, PowerAction::Shutdown, out).await,
        Command::Reboot(args) => power::power(args, PowerAction::Reboot, out).await,
        Command::Recover(args) => recover::recover(args, out).await,
        Command::Identify(args) => lights::identify(args, out).await,
        Command::Doctor(args) => doctor::doctor(args, out).await,
        Command::Lights(args) => lights::lights(args, out).await,
        Command::Functions(args) => list::functions(args, out).await,
        Command::Describe(args) => describe::describe(args, out).await,
        Command::Why(args) => describe::why(args, out).await,
        Command::New(args) => new::create(&args, out),
        Command::Up(args) => up::up(*args, out).await,
        Command::Deploy(args) => deploy::deploy(*args, out).await,
        Command::Invoke(args) => invoke::invoke(*args, out).await,
        Command::Protect(args) => protect::protect(args, out).await,
        Command::Unprotect(args) => protect::unprotect(args, out).await,
        Command::Run(args) => run::run(args, out).await,
        Command::RunLimit(args) => run::limit(args, out).await,
        Command::Map(args) => jobs::map::map(args, out).await,
        Command::Job(command) => jobs::run(command, out).await,
        Command::Calls(command) => calls::run(command, out).await,
        Command::Kv(command) => kv::run(command, out).await,
        Command::Logs(args) => logs::logs(args, out).await,
        Command::Scale(args) => change::scale(args, out).await,
        Command::Sleep(args) => sleep::sleep(args, out).await,
        Command::Settings(command) => settings::run(command, out).await,
        Command::Clock(args) => clock::clock(args, out).await,
        Command::Gateway(args) => gateway_settings::gateway(args, out).await,
        Command::Remove(args) => change::remove(args, out).await,
        Command::Store(command) => store::run(command, out).await,
        Command::App(command) => app::run(command, out).await,
        Command::Secret(command) => secret::run(command, out).await,
        Command::Namespace(command) => namespace::run(command, out).await,
        Command::Class(command) => class::run(command, out).await,
        Command::Image(command) => image::run(command, out).await,
        Command::Package(command) => package::run(command, out).await,
        Command::Backup(args) => backup::backup(args, out).await,
        Command::Restore(args) => backup::restore(args, out).await,
        Command::Update(args) => update::update(args, out).await,
        Command::Version(args) => version::version(args, out).await,
        Command::Completions(args) => version::completions(&args, parser, out),
    }
}
