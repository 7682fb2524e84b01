//! `bramble restore`.

use std::{
    fs,
    path::{Path, PathBuf},
};

use api::v1::{PASSPHRASE_HEADER, Restored};
use clap::Args;
use futures_util::TryStreamExt as _;
use http::{HeaderMap, HeaderValue, Method, StatusCode, header};
use http_body_util::{BodyExt as _, StreamBody};
use hyper::body::Frame;
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};

use super::{PassphraseArgs, unreadable};
use crate::{
    connection::connect::{Api, Target},
    failure::Failure,
    functions::image,
    output::out::Out,
    prompt::confirm,
};

/// Arguments of `restore`.
#[derive(Args, Debug)]
#[command(after_help = "Examples:
  bramble restore class-4b-2026-11-21.bramble
  bramble restore class-4b-2026-11-21.bramble --app wiki --as wiki-old

Restoring only adds missing items. Existing items with the same name, including passwords, are left
unchanged.")]
pub(crate) struct RestoreArgs {
    /// Backup file to restore
    file: PathBuf,

    /// Do not ask for confirmation before restoring to a bramble that is in use
    #[arg(short, long)]
    yes: bool,

    /// Restore only this app
    #[arg(long)]
    app: Option<String>,

    /// Give the app another name, so that it can run beside the original
    #[arg(long = "as", value_name = "NAME", requires = "app")]
    new_name: Option<String>,

    /// Put the app on this node [default: chosen by Bramble]
    #[arg(long, requires = "app")]
    node: Option<String>,

    /// Put the app's volumes on this USB disk, as listed by `bramble app disks`
    #[arg(long, requires = "app")]
    disk: Option<String>,

    /// Do not start the app
    #[arg(long, requires = "app")]
    stopped: bool,

    #[command(flatten)]
    passphrase: PassphraseArgs,

    #[command(flatten)]
    target: Target,
}

impl RestoreArgs {
    /// Returns the URL path and query string for the restore request.
    fn path(&self, confirmed: bool) -> String {
        let Some(app) = &self.app else {
            return format!("/api/v1/restore?confirmed={confirmed}");
        };
        let encoded = |text: &str| utf8_percent_encode(text, NON_ALPHANUMERIC).to_string();
        let mut path = format!("/api/v1/restore/apps/{}?stopped={}", encoded(app), self.stopped);
        for (key, value) in [("as", &self.new_name), ("node", &self.node), ("disk", &self.disk)] {
            path.extend(value.as_deref().map(|value| format!("&{key}={}", encoded(value))));
        }
        path
    }
}

/// Restores a backup. Items that already exist on the bramble are left unchanged.
pub(crate) async fn restore(args: RestoreArgs, out: &Out) -> Result<(), Failure> {
    fs::metadata(&args.file).map_err(|error| unreadable(&args.file, &error))?;
    let api = args.target.connect(None).await?;
    let passphrase = args.passphrase.read(false, &api, out)?;
    upload(
        &api,
        &args.file,
        &passphrase,
        |confirmed| args.path(confirmed || args.yes),
        out,
    )
    .await
}

/// Uploads a backup, and prints the result. `route` returns the request's path, given whether the user has confirmed.
pub(crate) async fn upload(
    api: &Api,
    file: &Path,
    passphrase: &str,
    route: impl Fn(bool) -> String,
    out: &Out,
) -> Result<(), Failure> {
    let length = fs::metadata(file)
        .map_err(|error| unreadable(file, &error))?
        .len();
    let passphrase = utf8_percent_encode(passphrase, NON_ALPHANUMERIC).to_string();
    let mut passphrase =
        HeaderValue::from_str(&passphrase).expect("percent-encoded text is a valid header value");
    passphrase.set_sensitive(true);
    let mut confirmed = false;
    loop {
        let headers = HeaderMap::from_iter([
            (
                header::CONTENT_TYPE,
                HeaderValue::from_static("application/octet-stream"),
            ),
            (header::CONTENT_LENGTH, length.into()),
            (
                header::HeaderName::from_static(PASSPHRASE_HEADER),
                passphrase.clone(),
            ),
        ]);
        let body = StreamBody::new(image::file(file.to_owned()).map_ok(Frame::data));
        let path = route(confirmed);
        let response = api
            .open(Method::POST, &path, headers, body.boxed_unsync())
            .await?;
        if response.status() == StatusCode::PRECONDITION_REQUIRED && !confirmed {
            out.note(api.refusal(response).await.message);
            confirm(out)?;
            confirmed = true;
            continue;
        }
        let restored = serde_json::from_slice(&api.content(response).await?)
            .map_err(|error| Failure::failed(format!("the bramble sent an unexpected response: {error}")))?;
        return restore_summary(&restored)
            .into_iter()
            .try_for_each(|line| out.line(line));
    }
}

fn restore_summary(restored: &Restored) -> Vec<String> {
    let Restored {
        bramble,
        made,
        added,
        kept,
        images,
        ..
    } = restored;
    let is_complete = restored.warnings.is_empty() && restored.skipped_apps.is_empty();
    let mut lines = vec![if added.is_empty() && !is_complete {
        format!("Nothing was restored from {bramble} ({made}).")
    } else if added.is_empty() {
        format!("Nothing to restore: everything in the backup of {bramble} ({made}) already exists.")
    } else {
        format!("Restored from {bramble} ({made}): {}.", added.join(", "))
    }];
    if !kept.is_empty() {
        lines.push(format!(
            "Already present and left unchanged: {}.",
            kept.join(", ")
        ));
    }
    if !images.is_empty() {
        lines.push(format!(
            "Functions need these images, which backups do not include: {}. If they are not in a registry, \
             upload them again with `bramble image push`.",
            images.join(", ")
        ));
    }
    if !restored.skipped_apps.is_empty() {
        lines.push(format!(
            "Warning: these apps were not restored, because the backup lacks their volumes: {}.",
            restored.skipped_apps.join(", ")
        ));
    }
    lines.extend(
        restored
            .warnings
            .iter()
            .map(|warning| format!("Warning: {}", warning.text)),
    );
    lines
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn restore_summary_lists_added_unchanged_and_missing_items() {
        let list = |items: &[&str]| -> Vec<String> { items.iter().map(|item| (*item).to_owned()).collect() };
        let mut restored = Restored {
            bramble: "class-4b".to_owned(),
            made: "2026-11-21T10:20:30Z".to_owned(),
            added: vec!["2 functions".into(), "1 user".into()],
            kept: vec!["user admin".into()],
            images: list(&["team/till:1"]),
            skipped_apps: list(&["shop"]),
            ..Restored::default()
        };
        let lines = restore_summary(&restored);
        assert_eq!(
            lines[0],
            "Restored from class-4b (2026-11-21T10:20:30Z): 2 functions, 1 user."
        );
        assert!(lines[1].ends_with("user admin.") && lines[2].contains("team/till:1"));
        assert!(lines[3].starts_with("Warning") && lines[3].ends_with("shop."));
        restored.added.clear();
        assert!(restore_summary(&restored)[0].starts_with("Nothing was restored"));
        restored.skipped_apps.clear();
        restored.warnings.clear();
        assert!(restore_summary(&restored)[0].contains("already exists"));
    }
}
