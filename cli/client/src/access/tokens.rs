//! `bramble token`: manages the tokens that programs use to sign in as a user.

use api::{
    FunctionName,
    v1::{CreatedToken, NewToken, Token},
};
use clap::{Args, Subcommand};
use http::Method;

use crate::{
    connection::connect::{self, Listing, Target},
    failure::Failure,
    output::{
        human,
        out::Out,
        table::{Cell, Column, Table, Tone},
    },
};

/// Subcommands of `token`.
#[derive(Debug, Subcommand)]
pub(crate) enum TokenCommand {
    /// List your tokens; admins see the tokens of all users
    #[command(alias = "ls", after_help = "Example:\n  bramble token list")]
    List(Listing),
    /// Create a token that lets a program sign in as you
    #[command(after_help = "Examples:
  bramble token create ci --days 90
  bramble token create doorbell --function door
  bramble token create laptop >token.txt

Use the token in place of a password: `bramble login --password-stdin <token.txt`, or `faas-cli login` with your user name.")]
    Create(CreateArgs),
    /// Remove a token
    #[command(aliases = ["rm", "delete"], after_help = "Example:\n  bramble token remove ci")]
    Remove(RemoveArgs),
}

/// Arguments of `token create`.
#[derive(Args, Debug)]
pub(crate) struct CreateArgs {
    /// Name that describes the token's purpose
    name: String,

    #[command(flatten)]
    target: Target,

    /// Number of days until the token expires [default: never]
    #[arg(long)]
    days: Option<u32>,
    /// Limit the token to calling this function, as NAME or NAME.NAMESPACE; can be repeated
    #[arg(long = "function", value_name = "FUNCTION", value_delimiter = ',')]
    functions: Vec<FunctionName>,
}

/// Arguments of `token remove`.
#[derive(Args, Debug)]
pub(crate) struct RemoveArgs {
    /// Name or ID of the token
    token: String,

    #[command(flatten)]
    target: Target,
}

const PATH: &str = "/api/v1/tokens";

/// Runs the subcommand.
pub(crate) async fn run(command: TokenCommand, out: &Out) -> Result<(), Failure> {
    match command {
        TokenCommand::List(args) => list(args, out).await,
        TokenCommand::Create(args) => create(args, out).await,
        TokenCommand::Remove(args) => remove(args, out).await,
    }
}

async fn list(args: Listing, out: &Out) -> Result<(), Failure> {
    let Some(tokens) = args.get::<Vec<Token>>(PATH, out).await? else {
        return Ok(());
    };
    if tokens.is_empty() {
        out.note("There are no tokens. Use `bramble token create` to create one.");
        return Ok(());
    }
    let mut columns = vec![
        Column::new("NAME").flexible(),
        Column::new("USER"),
        Column::new("CREATED").drop_priority(1),
        Column::new("EXPIRES"),
        Column::new("ID"),
    ];
    if tokens.iter().any(|token| !token.functions.is_empty()) {
        columns.push(Column::new("LIMITED TO").flexible());
    }
    let mut table = Table::new(columns);
    for token in &tokens {
        let expiry = match (&token.problem, &token.expires) {
            (Some(problem), _) => Cell::toned(problem, Tone::Bad),
            (None, Some(expires)) => expires.into(),
            (None, None) => "never".into(),
        };
        table.row([
            token.name.as_str().into(),
            token.user.as_str().into(),
            human::ago(&token.created, human::now()).into(),
            expiry,
            token.id.to_string().into(),
            Vec::from_iter(token.functions.iter().map(connect::display_name))
                .join(",")
                .into(),
        ]);
    }
    out.table(&table)
}

async fn create(args: CreateArgs, out: &Out) -> Result<(), Failure> {
    let api = args.target.connect(None).await?;
    let (name, days) = (args.name, args.days);
    let functions = (!args.functions.is_empty()).then(|| args.functions.into_iter().collect());
    let response = api
        .send_json(
            Method::POST,
            PATH,
            &NewToken {
                name,
                days,
                functions,
            },
        )
        .await?;
    let created: CreatedToken = serde_json::from_slice(&response.body).map_err(|error| {
        Failure::failed(format!(
            "the response from {} contains no token: {error}",
            api.base()
        ))
    })?;
    out.line(&created.token)?;
    let expiry = created.expires.map(|at| format!(" It expires at {at}."));
    out.note(format!(
        "Store this token as securely as a password. It will not be shown again.{}",
        expiry.unwrap_or_default()
    ));
    Ok(())
}

async fn remove(args: RemoveArgs, out: &Out) -> Result<(), Failure> {
    let api = args.target.connect(None).await?;
    let tokens: Vec<Token> = api.get(PATH).await?;
    let is_match = |token: &&Token| token.name == args.token || token.id.to_string() == args.token;
    let token = match &Vec::from_iter(tokens.iter().filter(is_match))[..] {
        [] => {
            let message = format!(
                "Token {} was not found. Run `bramble token list` to list all tokens.",
                args.token
            );
            return Err(Failure::not_found(message));
        }
        [token] => *token,
        _ => {
            let message = format!(
                "several tokens are named {}: specify the ID shown by `bramble token list`",
                args.token
            );
            return Err(Failure::usage(message));
        }
    };
    let path = format!("{PATH}/{}", token.id);
    api.send_json(Method::DELETE, &path, &()).await?;
    out.line(format!("Removed: {}, owned by {}.", token.name, token.user))
}
