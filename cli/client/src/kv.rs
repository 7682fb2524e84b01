//! `bramble kv`: views and edits the key-value store of a function.

use std::io::{self, Read as _};

use api::v1::{KeptValue, KvSummary};
use base64::{Engine as _, engine::general_purpose::STANDARD};
use bytes::Bytes;
use clap::{Args, Subcommand};
use http::{HeaderMap, Method};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use serde::de::IgnoredAny;

use super::{
    connection::connect::{Api, Named},
    failure::Failure,
    output::{
        out::Out,
        table::{Column, Table},
    },
    prompt::confirm,
};
use crate::api_client::full_body;

/// Maximum number of bytes read from standard input. The bramble enforces a lower limit on values, and states that
/// limit in its error.
const MAX_INPUT: u64 = 128 << 10;

/// Subcommands of `kv`.
#[derive(Debug, Subcommand)]
pub(crate) enum KvCommand {
    /// List keys with the start of their values
    #[command(
        alias = "ls",
        after_help = "Example:\n  bramble kv list counter --search visits"
    )]
    List(ListArgs),
    /// Print a value
    #[command(after_help = "Example:\n  bramble kv get counter visits")]
    Get(KeyArgs),
    /// Store a value
    #[command(after_help = "Examples:
  bramble kv set counter visits 0
  bramble kv set counter name Ada --string
  bramble kv set gallery logo <logo.png

The value is stored exactly as given. Python and JavaScript functions read it as JSON.")]
    Set(SetArgs),
    /// Delete a key
    #[command(aliases = ["rm", "remove"], after_help = "Example:\n  bramble kv delete counter visits")]
    Delete(KeyArgs),
    /// Print all keys and values as JSON
    #[command(after_help = "Example:\n  bramble kv export counter >counter.json")]
    Export(Named),
    /// Delete all keys
    #[command(after_help = "Example:\n  bramble kv clear counter --yes")]
    Clear(ClearArgs),
}

/// Arguments of `kv list`.
#[derive(Args, Debug)]
pub(crate) struct ListArgs {
    #[command(flatten)]
    function: Named,

    /// List only the entries whose key or value contains this text
    #[arg(long, value_name = "TEXT")]
    search: Option<String>,

    /// Print the API response as JSON
    #[arg(long)]
    json: bool,
}

/// Selects a key of a function.
#[derive(Args, Debug)]
pub(crate) struct KeyArgs {
    #[command(flatten)]
    function: Named,

    /// The key
    key: String,
}

/// Arguments of `kv set`.
#[derive(Args, Debug)]
pub(crate) struct SetArgs {
    #[command(flatten)]
    entry: KeyArgs,

    /// The value [default: standard input]
    #[arg(allow_negative_numbers = true)]
    value: Option<String>,

    /// Store the value as a JSON string
    #[arg(long, requires = "value")]
    string: bool,
}

/// Arguments of `kv clear`.
#[derive(Args, Debug)]
pub(crate) struct ClearArgs {
    #[command(flatten)]
    function: Named,

    /// Do not ask for confirmation
    #[arg(short, long)]
    yes: bool,
}

/// Runs the subcommand.
pub(crate) async fn run(command: KvCommand, out: &Out) -> Result<(), Failure> {
    match command {
        KvCommand::List(args) => list(args, out).await,
        KvCommand::Get(args) => get(args, out).await,
        KvCommand::Set(args) => set(args, out).await,
        KvCommand::Delete(args) => {
            let (api, path) = args.connect().await?;
            send(&api, Method::DELETE, &path, Bytes::new()).await?;
            out.line(format!("Deleted: {}.", args.key))
        }
        KvCommand::Export(function) => {
            let (api, path) = connect(&function, "kv-export").await?;
            out.json(&api.get_response(&path).await?.body)
        }
        KvCommand::Clear(args) => clear(args, out).await,
    }
}

/// Connects to the gateway, and returns the client and the function's API path with `route` appended.
async fn connect(function: &Named, route: &str) -> Result<(Api, String), Failure> {
    let name = function.parse()?;
    let path = format!("/api/v1/functions/{}/{}/{route}", name.namespace(), name.name());
    Ok((function.target.connect(None).await?, path))
}

impl KeyArgs {
    async fn connect(&self) -> Result<(Api, String), Failure> {
        let key = utf8_percent_encode(&self.key, NON_ALPHANUMERIC);
        connect(&self.function, &format!("kv-value?key={key}")).await
    }
}

async fn send(api: &Api, method: Method, path: &str, body: Bytes) -> Result<(), Failure> {
    let response = api.open(method, path, HeaderMap::new(), full_body(body)).await?;
    api.content(response).await.map(drop)
}

async fn list(args: ListArgs, out: &Out) -> Result<(), Failure> {
    let search = utf8_percent_encode(args.search.as_deref().unwrap_or_default(), NON_ALPHANUMERIC);
    let (api, path) = connect(&args.function, &format!("kv-summary?search={search}")).await?;
    if args.json {
        return out.json(&api.get_response(&path).await?.body);
    }
    let summary: KvSummary = api.get(&path).await?;
    if !summary.entries.is_empty() {
        let mut table = Table::new([
            Column::new("KEY"),
            Column::new("BYTES").right(),
            Column::new("VALUE").flexible(),
        ]);
        for entry in &summary.entries {
            let preview = entry.preview.as_deref().unwrap_or("(binary)");
            table.row([
                entry.key.as_str().into(),
                entry.bytes.to_string().into(),
                preview.into(),
            ]);
        }
        out.table(&table)?;
    }
    out.note(format!(
        "Keys: {}. Storage used: {} of {} KiB.",
        summary.keys,
        summary.used_bytes.div_ceil(1024),
        summary.limit_bytes.div_ceil(1024)
    ));
    Ok(())
}

async fn get(args: KeyArgs, out: &Out) -> Result<(), Failure> {
    let (api, path) = args.connect().await?;
    let value: KeptValue = api.get(&path).await?;
    let bytes = match value.base64 {
        Some(base64) => STANDARD
            .decode(base64)
            .map_err(|error| Failure::failed(format!("the bramble sent an unexpected response: {error}")))?,
        None => value.text.unwrap_or_default().into_bytes(),
    };
    out.raw(&bytes)?;
    out.end_open_line(bytes.last().copied())
}

async fn set(args: SetArgs, out: &Out) -> Result<(), Failure> {
    let (api, path) = args.entry.connect().await?;
    let value = Bytes::from(match args.value {
        Some(text) if args.string => serde_json::Value::from(text).to_string().into_bytes(),
        Some(text) => text.into_bytes(),
        None => read_input()?,
    });
    send(&api, Method::PUT, &path, value.clone()).await?;
    if str::from_utf8(&value).is_ok_and(|text| serde_json::from_str::<IgnoredAny>(text).is_err()) {
        out.note("The value is not JSON, so `kv.get` in Python and JavaScript cannot read it. Use --string for text.");
    }
    out.line(format!("Stored: {}.", args.entry.key))
}

fn read_input() -> Result<Vec<u8>, Failure> {
    let mut bytes = Vec::new();
    let read = io::stdin().take(MAX_INPUT).read_to_end(&mut bytes);
    read.map_err(|error| Failure::failed(format!("cannot read the value: {error}")))?;
    Ok(bytes)
}

async fn clear(args: ClearArgs, out: &Out) -> Result<(), Failure> {
    let (api, path) = connect(&args.function, "kv").await?;
    let name = &args.function.name;
    if !args.yes {
        out.note(format!("This permanently deletes all data of {name}."));
        confirm(out)?;
    }
    send(&api, Method::DELETE, &path, Bytes::new()).await?;
    out.line(format!("Cleared: {name}."))
}
