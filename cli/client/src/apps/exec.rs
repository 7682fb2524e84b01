//! `bramble app exec`.

use std::{
    collections::BTreeMap,
    env,
    io::{self, IsTerminal as _},
};

use api::apps::exec::Exec;
use clap::Args;

use super::{Named, path};
use crate::{
    failure::Failure,
    os::is_input_null,
    terminal::{self, Attachment},
};

/// Arguments of `app exec`.
#[derive(Args, Debug)]
pub(crate) struct ExecArgs {
    #[command(flatten)]
    app: Named,

    /// The program and its arguments
    #[arg(required = true, trailing_var_arg = true)]
    command: Vec<String>,

    /// The service, if the app has several
    #[arg(long, short)]
    service: Option<String>,

    /// Pass on keyboard input even without a terminal; a file or pipe is always passed on
    #[arg(long, short)]
    interactive: bool,

    /// Give the command a terminal [default: if input and output are terminals]
    #[arg(long, short)]
    tty: bool,

    /// Do not give the command a terminal
    #[arg(long, short = 'T', conflicts_with = "tty")]
    no_tty: bool,

    /// Run as this user
    #[arg(long, short, value_name = "USER[:GROUP]")]
    user: Option<String>,

    /// Run in this folder
    #[arg(long, short, value_name = "FOLDER")]
    workdir: Option<String>,

    /// Set a variable; without a value, pass on yours
    #[arg(long, short, value_name = "NAME[=VALUE]")]
    env: Vec<String>,
}

fn variable(setting: &str) -> Result<(String, String), Failure> {
    match setting.split_once('=') {
        Some((name, value)) => Ok((name.to_owned(), value.to_owned())),
        None => env::var(setting)
            .map(|value| (setting.to_owned(), value))
            .map_err(|_| {
                Failure::usage(format!(
                    "the variable {setting} is not set; use --env {setting}=VALUE"
                ))
            }),
    }
}

pub(super) async fn exec(args: ExecArgs) -> Result<(), Failure> {
    let has_keyboard = io::stdin().is_terminal();
    let terminal = args.tty || (!args.no_tty && has_keyboard && io::stdout().is_terminal());
    let stdin = args.interactive || terminal || !(has_keyboard || is_input_null());
    let variables = args.env.iter().map(String::as_str).map(variable);
    let request = Exec {
        command: args.command,
        service: args.service,
        user: args.user,
        workdir: args.workdir,
        env: variables.collect::<Result<BTreeMap<_, _>, _>>()?,
        stdin,
        terminal: terminal.then(terminal::size),
    };
    let api = args.app.target.connect(None).await?;
    let path = format!("{}/exec", path(&args.app.name));
    terminal::attach(&api, &path, &request, Attachment { stdin, terminal }).await
}
