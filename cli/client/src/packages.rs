//! `bramble package`: manages the Python wheels and package indexes used to install a function's `requirements.txt`.

use std::{
    fs,
    path::{Path, PathBuf},
};

use api::{
    packages::{MAX_WHEEL_BYTES, wheel_name},
    text::glob,
    v1,
};
use clap::{Args, Subcommand};
use http::{HeaderMap, Method};

use super::{
    connection::connect::{Listing, Target},
    failure::Failure,
    output::{
        human,
        out::Out,
        table::{Column, Table},
    },
};
use crate::api_client::full_body;

const WHEELS: &str = "/api/v1/packages/wheels";
const INDEX: &str = "/api/v1/packages/index";

/// The subcommands of `package`.
#[derive(Debug, Subcommand)]
pub(crate) enum PackageCommand {
    /// List the stored wheels
    #[command(alias = "ls")]
    List(ListArgs),
    /// Upload wheels for offline use
    Upload(UploadArgs),
    /// Remove wheels that no function uses
    #[command(aliases = ["rm", "delete"])]
    Remove(RemoveArgs),
    /// Show or set the indexes that wheels are downloaded from
    Index(IndexArgs),
}

/// Arguments of `package list`.
#[derive(Args, Debug)]
#[command(after_help = "Examples:
  bramble package list
  bramble package list --json        include each wheel's SHA-256")]
pub(crate) struct ListArgs {
    #[command(flatten)]
    listing: Listing,
}

/// Arguments of `package upload`.
#[derive(Args, Debug)]
#[command(after_help = "Examples:
  pip download --only-binary :all: --dest wheels cowsay
  bramble package upload wheels/*.whl

Wheels with compiled code must match the Python that `bramble package index` shows.")]
pub(crate) struct UploadArgs {
    /// Wheel files; their names may contain * and ? as wildcards
    #[arg(value_name = "FILE", required = true)]
    files: Vec<PathBuf>,

    #[command(flatten)]
    target: Target,
}

/// Arguments of `package remove`.
#[derive(Args, Debug)]
#[command(after_help = "Examples:
  bramble package remove cowsay-6.1-py3-none-any.whl")]
pub(crate) struct RemoveArgs {
    /// File names, as shown by `bramble package list`
    #[arg(value_name = "WHEEL", required = true)]
    files: Vec<String>,

    #[command(flatten)]
    target: Target,
}

/// Arguments of `package index`.
#[derive(Args, Debug)]
#[command(after_help = "Examples:
  bramble package index              show the indexes
  bramble package index https://user:password@mirror.example.org/simple
  bramble package index --none       use only the stored wheels
  bramble package index --reset")]
pub(crate) struct IndexArgs {
    /// Addresses of up to four indexes
    #[arg(value_name = "URL")]
    urls: Vec<String>,

    /// Turn downloads off
    #[arg(long, conflicts_with = "urls")]
    none: bool,

    /// Revert to PyPI, and piwheels for 32-bit Pis
    #[arg(long, conflicts_with_all = ["urls", "none"])]
    reset: bool,

    #[command(flatten)]
    target: Target,
}

pub(crate) async fn run(command: PackageCommand, out: &Out) -> Result<(), Failure> {
    match command {
        PackageCommand::List(args) => list(args, out).await,
        PackageCommand::Upload(args) => upload(args, out).await,
        PackageCommand::Remove(args) => remove(args, out).await,
        PackageCommand::Index(args) => index(args, out).await,
    }
}

async fn list(args: ListArgs, out: &Out) -> Result<(), Failure> {
    let Some(wheels) = args.listing.get::<Vec<v1::Wheel>>(WHEELS, out).await? else {
        return Ok(());
    };
    if wheels.is_empty() {
        out.note("There are no wheels. Use `bramble package upload` to add some for offline use.");
        return Ok(());
    }
    let mut table = Table::new([
        Column::new("WHEEL"),
        Column::new("SIZE").right(),
        Column::new("ORIGIN"),
        Column::new("USED BY").flexible(),
    ]);
    for wheel in wheels {
        table.row([
            wheel.file.as_str().into(),
            human::bytes(wheel.size_bytes).as_str().into(),
            if wheel.uploaded { "uploaded" } else { "downloaded" }.into(),
            wheel.used_by.join(" ").as_str().into(),
        ]);
    }
    out.table(&table)
}

/// Returns the API path of the wheel named `file`.
fn wheel_path(file: &str) -> Result<String, Failure> {
    wheel_name(file).map_err(|error| Failure::usage(error.to_string()))?;
    Ok(format!("{WHEELS}/{file}"))
}

/// Expands the wildcards in a file's name, which shells on Windows leave to the program. No wheel's name contains one.
fn expand(path: &Path) -> Result<Vec<PathBuf>, Failure> {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    if !name.contains(['*', '?']) {
        return Ok(vec![path.to_owned()]);
    }
    let pattern = glob::parse(&name.to_lowercase());
    let folder = path.with_file_name(".");
    let entries = fs::read_dir(folder).into_iter().flatten().flatten();
    let mut files: Vec<_> = entries
        .map(|entry| entry.file_name())
        .filter(|name| glob::matches(&pattern, &name.to_string_lossy().to_lowercase()))
        .map(|name| path.with_file_name(name))
        .collect();
    files.sort();
    if files.is_empty() {
        return Err(Failure::not_found(format!(
            "no file matches {}; check the folder and the pattern",
            path.display()
        )));
    }
    Ok(files)
}

async fn upload(args: UploadArgs, out: &Out) -> Result<(), Failure> {
    let files: Result<Vec<_>, _> = args.files.iter().map(|path| expand(path)).collect();
    let files = files?.concat();
    let api = args.target.connect(None).await?;
    for path in &files {
        let file = path.file_name().unwrap_or_default().to_string_lossy();
        let address = wheel_path(&file)?;
        let unreadable = |error| Failure::not_found(format!("cannot read {}: {error}", path.display()));
        if path.metadata().map_err(unreadable)?.len() > MAX_WHEEL_BYTES {
            let limit = MAX_WHEEL_BYTES >> 20;
            return Err(Failure::failed(format!(
                "{file} is larger than {limit} MiB; build an image for a package of this size"
            )));
        }
        let body = full_body(fs::read(path).map_err(unreadable)?);
        api.content(api.open(Method::PUT, &address, HeaderMap::new(), body).await?)
            .await?;
        out.line(format!("Uploaded: {file}."))?;
    }
    Ok(())
}

async fn remove(args: RemoveArgs, out: &Out) -> Result<(), Failure> {
    let api = args.target.connect(None).await?;
    for file in &args.files {
        api.send_json(Method::DELETE, &wheel_path(file)?, &()).await?;
        out.line(format!("Removed: {file}."))?;
    }
    Ok(())
}

async fn index(args: IndexArgs, out: &Out) -> Result<(), Failure> {
    let api = args.target.connect(None).await?;
    if args.reset || args.none || !args.urls.is_empty() {
        let urls = (!args.reset).then_some(args.urls);
        api.send_json(Method::PUT, INDEX, &v1::NewPackageIndex { urls })
            .await?;
    }
    let v1::PackageIndex { urls, pythons, .. } = api.get(INDEX).await?;
    out.line(if urls.is_empty() {
        "Downloads are turned off, so only stored wheels are used.".to_owned()
    } else {
        format!("Wheels are downloaded from {}", urls.join(" and "))
    })?;
    for v1::Python { version, machine } in pythons {
        out.line(format!("Wheels must support Python {version} on {machine}."))?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn wildcards_in_a_file_name_are_expanded() {
        let folder = tempfile::tempdir().unwrap();
        let path = |name: &str| folder.path().join(name);
        for name in ["b.whl", "A.WHL", "notes.txt"] {
            fs::write(path(name), "").unwrap();
        }
        assert_eq!(expand(&path("*.whl")).unwrap(), ["A.WHL", "b.whl"].map(path));
        assert_eq!(expand(&path("missing.whl")).unwrap(), [path("missing.whl")]);
        for pattern in ["*.zip", "missing/*.whl"] {
            let failure = expand(&path(pattern)).unwrap_err();
            assert!(failure.message.starts_with("no file matches"), "{pattern}");
        }
    }
}
