//! `bramble app files`, and the `APP:PATH` notation that it shares with `bramble app cp`.

use api::{
    Generation,
    apps::files::{EntryKind, Listing},
};
use bytes::Bytes;
use clap::Args;
use http::{HeaderMap, Method};

use super::{manage::encoded, path};
use crate::{
    api_client::full_body,
    connection::connect,
    failure::Failure,
    output::{
        human,
        out::Out,
        table::{self, Column, Table},
    },
};

/// A path in an app, or in an earlier copy.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Remote {
    /// The app's name, or the id of an earlier copy.
    owner: String,
    path: String,
}

impl Remote {
    /// Parses `APP:PATH`. Returns `None` for any other text, which is then treated as a local path.
    pub(super) fn parse(text: &str) -> Option<Self> {
        let (owner, path) = text.split_once(':')?;
        let is_valid = api::ids::is_dns_label(owner) || owner.parse::<Generation>().is_ok();
        let is_drive = cfg!(windows) && owner.len() == 1 && path.starts_with(['/', '\\']);
        (is_valid && !is_drive).then(|| Self {
            owner: owner.to_owned(),
            path: path.to_owned(),
        })
    }

    /// Returns the URL of the file API's `route` for this path.
    pub(super) fn url(&self, route: &str, service: Option<&str>) -> String {
        let service = service.map(|name| format!("&service={}", encoded(name)));
        let (app, file) = (path(&self.owner), encoded(&self.path));
        format!("{app}/{route}?path={file}{}", service.unwrap_or_default())
    }
}

fn place(text: &str) -> Result<Remote, &'static str> {
    let remote = Remote::parse(text).or_else(|| Remote::parse(&format!("{text}:")));
    remote.ok_or("use APP, APP:VOLUME/PATH or APP:/PATH")
}

/// Arguments of `app files`.
#[derive(Args, Debug)]
pub(crate) struct FilesArgs {
    /// An app or the id of an earlier copy, optionally followed by :VOLUME/PATH or :/PATH
    #[arg(value_name = "APP[:PATH]", value_parser = place)]
    place: Remote,

    /// The service whose container has the path, if the app has several
    #[arg(long, short)]
    service: Option<String>,

    /// Permanently delete the file or empty folder
    #[arg(long, conflicts_with = "json")]
    delete: bool,

    /// Delete a folder with everything in it
    #[arg(long, short, requires = "delete")]
    recursive: bool,

    #[command(flatten)]
    listing: connect::Listing,
}

pub(super) async fn files(args: FilesArgs, out: &Out) -> Result<(), Failure> {
    let url = args.place.url("files", args.service.as_deref());
    if args.delete {
        let api = args.listing.target.connect(None).await?;
        let url = format!("{url}&recursive={}", args.recursive);
        let response = api.open(Method::DELETE, &url, HeaderMap::new(), full_body(Bytes::new()));
        api.content(response.await?).await?;
        return out.line(table::plain(&format!("Deleted {}.", args.place.path)));
    }
    let Some(Listing { entries, truncated }) = args.listing.get(&url, out).await? else {
        return Ok(());
    };
    let mut table = Table::new(["MODE", "OWNER", "SIZE", "MODIFIED", "NAME"].map(Column::new));
    for entry in &entries {
        let name = match (&entry.target, entry.kind) {
            (Some(target), _) => format!("{} -> {target}", entry.name),
            (_, EntryKind::Folder) => format!("{}/", entry.name),
            _ => entry.name.clone(),
        };
        let cells = [
            format!("{:04o}", entry.mode),
            format!("{}:{}", entry.user, entry.group),
            entry.bytes.map_or_else(|| "-".to_owned(), human::bytes),
            entry.modified.clone(),
            name,
        ];
        table.row(cells.map(Into::into));
    }
    if truncated {
        out.note(format!(
            "Only {} of the folder's entries are shown.",
            entries.len()
        ));
    }
    out.table(&table)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn remote_path_requires_an_app_name_or_id_before_the_colon() {
        for (text, owner) in [
            ("shop:/etc/a:b", Some("shop")),
            ("0.17:data", Some("0.17")),
            ("./shop:data", None),
            ("/tmp/12:00", None),
            ("notes.txt:old", None),
            ("shop", None),
        ] {
            assert_eq!(
                Remote::parse(text).map(|remote| remote.owner).as_deref(),
                owner,
                "{text}"
            );
        }
    }
}
