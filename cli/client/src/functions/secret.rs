//! `bramble secret`: manages secrets. Only functions can read a secret's value; the API never returns it.

use std::{
    io::{self, IsTerminal, Read as _},
    path::PathBuf,
};

use api::{functions::secrets::SecretError, ids::DEFAULT_NAMESPACE, text};
use base64::{Engine as _, engine::general_purpose::STANDARD};
use clap::{ArgAction, Args, Subcommand};
use http::Method;
use serde::{Deserialize, Serialize};

use crate::{
    connection::connect::{Listing, Target},
    failure::{Exit, Failure},
    output::{
        out::Out,
        table::{Column, Table},
    },
    suggest,
};

/// The maximum size of a secret's value. The server enforces the same limit.
const MAX_VALUE_BYTES: u64 = 1 << 20;

/// Subcommands of `secret`.
#[derive(Debug, Subcommand)]
pub(crate) enum SecretCommand {
    /// List secrets
    #[command(alias = "ls", after_help = "Example:\n  bramble secret list")]
    List(ListArgs),
    /// Create a secret
    #[command(after_help = "Examples:
  bramble secret create api-key --from-file key.txt
  bramble secret create api-key <key.txt
  bramble deploy --image ghcr.io/me/hello:1 --name hello --secret api-key

The function reads the value from /var/openfaas/secrets/api-key.")]
    Create(CreateArgs),
    /// Update a secret; functions see the new value without being redeployed
    #[command(after_help = "Example:\n  bramble secret update api-key --from-file key.txt")]
    Update(ChangeArgs),
    /// Remove a secret
    #[command(aliases = ["rm", "delete"], after_help = "Example:\n  bramble secret remove api-key")]
    Remove(RemoveArgs),
}

/// Arguments of `secret list`.
#[derive(Args, Debug)]
pub(crate) struct ListArgs {
    #[command(flatten)]
    listing: Listing,

    /// Namespace of the secrets
    #[arg(short, long, default_value = DEFAULT_NAMESPACE)]
    namespace: String,

    /// Print names only
    #[arg(short, long, conflicts_with = "json")]
    quiet: bool,
}

/// Arguments of `secret create`.
#[derive(Args, Debug)]
pub(crate) struct CreateArgs {
    #[command(flatten)]
    change: ChangeArgs,

    /// Update the secret if it already exists
    #[arg(long)]
    replace: bool,
}

/// Arguments of `secret create` and `secret update`.
#[derive(Args, Debug)]
pub(crate) struct ChangeArgs {
    /// Name of the secret
    name: String,

    #[command(flatten)]
    target: Target,

    /// Namespace of the secret
    #[arg(short, long, default_value = DEFAULT_NAMESPACE)]
    namespace: String,

    /// Read the value from this file [default: standard input]
    #[arg(long, value_name = "FILE", conflicts_with = "from_literal")]
    from_file: Option<PathBuf>,

    /// Value of the secret; visible to other users of this computer, so prefer --from-file or standard input
    #[arg(long, value_name = "VALUE")]
    from_literal: Option<String>,

    /// Remove leading and trailing white space, and any byte order mark
    #[arg(long, value_name = "BOOL", default_value_t = true, default_missing_value = "true", num_args = 0..=1, require_equals = true, action = ArgAction::Set)]
    trim: bool,
}

/// Arguments of `secret remove`.
#[derive(Args, Debug)]
pub(crate) struct RemoveArgs {
    /// Name of the secret
    name: String,

    #[command(flatten)]
    target: Target,

    /// Namespace of the secret
    #[arg(short, long, default_value = DEFAULT_NAMESPACE)]
    namespace: String,
}

/// A secret in the API's wire format.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Secret {
    name: String,
    #[serde(default)]
    namespace: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    value: Option<String>,
    /// Base64, for binary values.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    raw_value: Option<String>,
}

const PATH: &str = "/system/secrets";

/// Runs the subcommand.
pub(crate) async fn run(command: SecretCommand, out: &Out) -> Result<(), Failure> {
    match command {
        SecretCommand::List(args) => list(args, out).await,
        SecretCommand::Create(args) => create(args, out).await,
        SecretCommand::Update(args) => update(args, out).await,
        SecretCommand::Remove(args) => remove(args, out).await,
    }
}

async fn list(args: ListArgs, out: &Out) -> Result<(), Failure> {
    let path = list_path(&args.namespace);
    let Some(secrets) = args.listing.get::<Vec<Secret>>(&path, out).await? else {
        return Ok(());
    };
    if args.quiet {
        return secrets.iter().try_for_each(|secret| out.line(&secret.name));
    }
    if secrets.is_empty() {
        out.note("There are no secrets. Use `bramble secret create` to create one.");
        return Ok(());
    }
    let mut table = Table::new([Column::new("NAME").flexible(), Column::new("NAMESPACE")]);
    for secret in &secrets {
        table.row([secret.name.as_str().into(), secret.namespace.as_str().into()]);
    }
    out.table(&table)
}

fn list_path(namespace: &str) -> String {
    let mut query = form_urlencoded::Serializer::new(String::new());
    query.append_pair("namespace", namespace);
    format!("{PATH}?{}", query.finish())
}

async fn create(args: CreateArgs, out: &Out) -> Result<(), Failure> {
    let secret = args.change.secret(out)?;
    let api = args.change.target.connect(None).await?;
    if args.replace {
        match api.send_json(Method::PUT, PATH, &secret).await {
            Ok(_) => return out.line(format!("Updated: {}.", secret.name)),
            Err(failure) if failure.exit == Exit::NotFound => {}
            Err(failure) => return Err(failure),
        }
    }
    api.send_json(Method::POST, PATH, &secret).await?;
    out.line(format!("Created: {}.", secret.name))
}

async fn update(args: ChangeArgs, out: &Out) -> Result<(), Failure> {
    let secret = args.secret(out)?;
    let api = args.target.connect(None).await?;
    match api.send_json(Method::PUT, PATH, &secret).await {
        Ok(_) => out.line(format!("Updated: {}.", secret.name)),
        Err(failure) => Err(with_nearest(failure, &api, &secret).await),
    }
}

async fn remove(args: RemoveArgs, out: &Out) -> Result<(), Failure> {
    let api = args.target.connect(None).await?;
    let secret = Secret {
        name: args.name,
        namespace: args.namespace,
        ..Secret::default()
    };
    match api.send_json(Method::DELETE, PATH, &secret).await {
        Ok(response) => {
            out.line(format!("Removed: {}.", secret.name))?;
            // The response lists the functions that still use the secret.
            let message = response.error_text();
            if !message.is_empty() {
                out.note(message);
            }
            Ok(())
        }
        Err(failure) => Err(with_nearest(failure, &api, &secret).await),
    }
}

async fn with_nearest(failure: Failure, api: &crate::connection::connect::Api, secret: &Secret) -> Failure {
    if failure.exit != Exit::NotFound {
        return failure;
    }
    let existing: Vec<Secret> = api.get(&list_path(&secret.namespace)).await.unwrap_or_default();
    let names: Vec<String> = existing.into_iter().map(|secret| secret.name).collect();
    let base = format!("Secret {} was not found at {}.", secret.name, api.base());
    Failure::not_found(match suggest::nearest(&secret.name, &names) {
        Some(near) => format!("{base} Did you mean {near}?"),
        None => format!("{base} Run `bramble secret list` to list all secrets."),
    })
}

/// A secret's decoded value.
#[cfg_attr(test, derive(Debug, PartialEq, Eq))]
enum SecretValue {
    Text(String),
    Bytes(Vec<u8>),
}

/// Decodes a secret's value. Some editors add a byte order mark or write UTF-16, and functions would treat those extra
/// bytes as part of the secret.
fn decode_value(bytes: Vec<u8>, trim: bool) -> Result<SecretValue, SecretError> {
    if text::is_utf16_without_bom(&bytes) {
        return Err(SecretError::Utf16);
    }
    let marked = text::decode_with_bom(&bytes).filter(|_| trim);
    let text = match marked.map_or_else(|| String::from_utf8(bytes), Ok) {
        Ok(text) if trim => text.trim().to_owned(),
        Ok(text) => text,
        Err(error) => return Ok(SecretValue::Bytes(error.into_bytes())),
    };
    if text.is_empty() {
        Err(SecretError::Empty)
    } else {
        Ok(SecretValue::Text(text))
    }
}

impl ChangeArgs {
    fn secret(&self, out: &Out) -> Result<Secret, Failure> {
        let decoded = decode_value(self.read(out)?, self.trim);
        let (value, raw_value) = match decoded.map_err(|error| Failure::usage(error.to_string()))? {
            SecretValue::Text(text) => (Some(text), None),
            SecretValue::Bytes(bytes) => {
                out.note(
                    "The value is not UTF-8 text, so it is stored as raw bytes. If it is meant to be \
                     text, save it as UTF-8 and update the secret.",
                );
                (None, Some(STANDARD.encode(bytes)))
            }
        };
        Ok(Secret {
            name: self.name.clone(),
            namespace: self.namespace.clone(),
            value,
            raw_value,
        })
    }

    fn read(&self, out: &Out) -> Result<Vec<u8>, Failure> {
        if let Some(value) = &self.from_literal {
            out.note(
                "Warning: other users of this computer can see a secret on the command line. Use \
                 --from-file or standard input instead.",
            );
            return Ok(value.clone().into_bytes());
        }
        let mut bytes = Vec::new();
        let read = match &self.from_file {
            Some(file) => std::fs::File::open(file)
                .and_then(|file| file.take(MAX_VALUE_BYTES + 1).read_to_end(&mut bytes))
                .map_err(|error| Failure::unreadable(file, &error)),
            None => {
                if io::stdin().is_terminal() {
                    let value = rpassword::prompt_password(format!("Value of {}: ", self.name));
                    return value
                        .map(String::into_bytes)
                        .map_err(|error| Failure::failed(format!("cannot read the value: {error}")));
                }
                io::stdin()
                    .take(MAX_VALUE_BYTES + 1)
                    .read_to_end(&mut bytes)
                    .map_err(|error| Failure::failed(format!("cannot read the value: {error}")))
            }
        };
        read?;
        if u64::try_from(bytes.len()).is_ok_and(|length| length > MAX_VALUE_BYTES) {
            return Err(Failure::failed(
                "the value is larger than 1 MiB, the maximum for a secret",
            ));
        }
        Ok(bytes)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn trimming_strips_white_space_and_byte_order_marks() {
        let text = |text: &str| SecretValue::Text(text.to_owned());
        let notepad: Vec<u8> = "\u{feff}s3cret-k3y\r\n"
            .encode_utf16()
            .flat_map(u16::to_le_bytes)
            .collect();
        for saved in [b"s3cret-k3y\n".to_vec(), "\u{feff}s3cret-k3y".into(), notepad] {
            assert_eq!(decode_value(saved, true), Ok(text("s3cret-k3y")));
        }
        assert_eq!(decode_value(b" a \n".to_vec(), false), Ok(text(" a \n")));
    }

    #[test]
    fn utf16_without_a_byte_order_mark_is_rejected() {
        let saved: Vec<u8> = "s3cret-k3y\r\n"
            .encode_utf16()
            .flat_map(u16::to_be_bytes)
            .collect();
        for trim in [true, false] {
            assert_eq!(decode_value(saved.clone(), trim), Err(SecretError::Utf16));
        }
    }

    #[test]
    fn binary_values_are_preserved_and_empty_values_rejected() {
        let key = vec![0x30, 0x82, 0xff, 0x0a];
        assert_eq!(decode_value(key.clone(), true), Ok(SecretValue::Bytes(key)));
        for empty in ["", " \n", "\u{feff}"] {
            assert_eq!(
                decode_value(empty.into(), true),
                Err(SecretError::Empty),
                "{empty:?}"
            );
        }
    }
}
