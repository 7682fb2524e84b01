//! `bramble image`: lists and removes the bramble's images, and uploads images without a registry.

mod archive;

use std::{
    collections::BTreeSet,
    fs::File,
    io::{self, Read, Seek as _},
    path::{Path, PathBuf},
};

use api::{functions::images::Reference, v1};
use bollard::Docker;
use bytes::Bytes;
use clap::{Args, Subcommand};
use futures_util::{Stream, StreamExt, TryStreamExt, stream};
use http::{HeaderMap, HeaderValue, Method, header};
use http_body_util::{BodyExt as _, StreamBody};
use hyper::body::Frame;
use tokio::sync::mpsc;

use crate::{
    connection::connect::{Api, Listing, Target},
    failure::Failure,
    output::{
        human,
        out::Out,
        table::{Column, Table},
    },
};
use archive::Archive;

/// The API's path for images.
const PATH: &str = "/api/v1/images";

/// Size of each chunk read from a file.
const CHUNK_BYTES: usize = 64 << 10;

/// Maximum number of chunks waiting to be sent.
const CHANNEL_CAPACITY: usize = 8;

/// Subcommands of `image`.
#[derive(Debug, Subcommand)]
pub(crate) enum ImageCommand {
    /// List images, the nodes that store them and the functions that use them
    #[command(alias = "ls", after_help = "Example:\n  bramble image list")]
    List(ListArgs),
    /// Upload an image to the bramble from a file or from Docker on this computer
    #[command(after_help = "Examples:
  bramble image push hello:1             an image in Docker on this computer
  bramble image push hello.tar           an archive from `docker save hello:1`, or its .tar.gz
  bramble image push hello-oci.tar       an OCI archive from buildx or buildah

One node stores the image, and the others fetch it when they need it. Images for different
platforms can share a name.")]
    Push(PushArgs),
    /// Remove an image from all nodes
    #[command(aliases = ["rm", "delete"], after_help = "Example:\n  bramble image remove hello:1")]
    Remove(RemoveArgs),
}

/// Arguments of `image list`.
#[derive(Args, Debug)]
pub(crate) struct ListArgs {
    #[command(flatten)]
    listing: Listing,

    /// Include built-in images
    #[arg(short, long)]
    all: bool,
}

/// Arguments of `image push`.
#[derive(Args, Debug)]
pub(crate) struct PushArgs {
    /// Image archive, or the name of an image in Docker on this computer
    #[arg(value_name = "FILE|NAME")]
    image: String,

    #[command(flatten)]
    target: Target,

    /// Name for the image, if the OCI archive does not specify one
    #[arg(long)]
    name: Option<String>,
}

/// Arguments of `image remove`.
#[derive(Args, Debug)]
pub(crate) struct RemoveArgs {
    /// Name of the image, as shown by `bramble image list`
    name: String,

    #[command(flatten)]
    target: Target,
}

/// Runs the subcommand.
pub(crate) async fn run(command: ImageCommand, out: &Out) -> Result<(), Failure> {
    match command {
        ImageCommand::List(args) => list(args, out).await,
        ImageCommand::Push(args) => push(args, out).await,
        ImageCommand::Remove(args) => remove(args, out).await,
    }
}

async fn list(args: ListArgs, out: &Out) -> Result<(), Failure> {
    let Some(images) = args.listing.get::<Vec<v1::Image>>(PATH, out).await? else {
        return Ok(());
    };
    let shown: Vec<&v1::Image> = images
        .iter()
        .filter(|image| args.all || !image.built_in)
        .collect();
    if shown.is_empty() {
        out.note("There are only built-in images. Use `bramble image push` to add your own.");
        return Ok(());
    }
    let mut table = Table::new([
        Column::new("NAME").flexible(),
        Column::new("SIZE").right(),
        Column::new("PLATFORMS").flexible(),
        Column::new("NODES").flexible(),
        Column::new("USED BY").flexible(),
    ]);
    for image in shown {
        table.row([
            image.name.as_str().into(),
            human::bytes(image.size_bytes).as_str().into(),
            image.platforms.join(" ").as_str().into(),
            image.nodes.join(" ").as_str().into(),
            image.used_by.join(" ").as_str().into(),
        ]);
    }
    out.table(&table)
}

async fn remove(args: RemoveArgs, out: &Out) -> Result<(), Failure> {
    let api = args.target.connect(None).await?;
    let mut query = form_urlencoded::Serializer::new(String::new());
    query.append_pair("name", &args.name);
    let path = format!("{PATH}?{}", query.finish());
    let response = api
        .open(
            Method::DELETE,
            &path,
            HeaderMap::new(),
            crate::api_client::full_body(Bytes::new()),
        )
        .await?;
    if !response.status().is_success() {
        return Err(api.refusal(response).await);
    }
    out.line(format!("Removed: {}.", args.name))
}

async fn push(args: PushArgs, out: &Out) -> Result<(), Failure> {
    let api = args.target.connect(None).await?;
    let path = Path::new(&args.image);
    if path.is_file() {
        return push_file(&api, path, args.name.as_deref(), out).await;
    }
    let looks_like_a_file = [".tar", ".gz", ".tgz"]
        .iter()
        .any(|end| args.image.ends_with(end));
    if looks_like_a_file || args.image.starts_with(['/', '.']) {
        return Err(Failure::not_found(format!("file {} does not exist", args.image)));
    }
    if let Some(name) = &args.name {
        return Err(Failure::usage(format!(
            "--name works only with files; tag the image first: docker tag {} {name}",
            args.image
        )));
    }
    push_from_docker(&api, &args.image, out).await
}

/// Uploads an image from the local Docker.
async fn push_from_docker(api: &Api, name: &str, out: &Out) -> Result<(), Failure> {
    let reference: Reference = name.parse().map_err(|_| {
        Failure::not_found(format!(
            "{name} is neither an existing file nor a valid image name"
        ))
    })?;
    let no_docker = |error: bollard::errors::Error| {
        Failure::failed(format!(
            "file {name} does not exist, and Docker is not responding on this computer ({error})"
        ))
    };
    let docker = Docker::connect_with_defaults().map_err(no_docker)?;
    let docker = docker.negotiate_version().await.map_err(no_docker)?;
    let name = reference.to_string();
    let found = docker.inspect_image(&name).await.map_err(|error| match error {
        bollard::errors::Error::DockerResponseServerError { status_code: 404, .. } => {
            Failure::not_found(format!(
                "Docker on this computer has no image named {name}; run `docker images` to list its images"
            ))
        }
        other => no_docker(other),
    })?;
    let size = found.size.and_then(|size| u64::try_from(size).ok());
    let (sender, receiver) = mpsc::channel(CHANNEL_CAPACITY);
    tokio::spawn(async move {
        let mut archive = std::pin::pin!(docker.export_image(&name).map_err(io::Error::other));
        while let Some(chunk) = archive.next().await {
            if sender.send(chunk).await.is_err() {
                return;
            }
        }
    });
    send(api, into_stream(receiver), None, size, out).await
}

/// Uploads an image archive from a file.
async fn push_file(api: &Api, path: &Path, name: Option<&str>, out: &Out) -> Result<(), Failure> {
    let shown = path.display().to_string();
    let archive = {
        let path = path.to_owned();
        let read = tokio::task::spawn_blocking(move || Archive::read(&path)).await;
        read.map_err(|error| Failure::failed(error.to_string()))?
            .map_err(|error| Failure::failed(format!("{shown}: {error}")))?
    };
    match archive {
        Archive::Docker { names } => {
            if name.is_some() {
                return Err(Failure::usage(format!(
                    "--name works only with OCI archives, and {shown} is a Docker archive; \
                     save the image under the new name instead: docker tag IMAGE NAME, docker save NAME -o FILE"
                )));
            }
            if names.is_empty() {
                return Err(Failure::failed(format!(
                    "{shown} does not contain an image name; save the image by name: docker save NAME:TAG \
                     -o FILE"
                )));
            }
            let length = path
                .metadata()
                .map_err(|error| Failure::failed(format!("{shown}: {error}")))?
                .len();
            send(api, file(path.to_owned(), None), Some(length), Some(length), out).await
        }
        Archive::Oci(oci) => {
            let name = name.map(str::to_owned).or_else(|| oci.name.clone());
            let name = name.ok_or_else(|| {
                Failure::usage(format!(
                    "{shown} does not contain an image name: add --name NAME:TAG"
                ))
            })?;
            let reference: Reference = name
                .parse()
                .map_err(|error: api::functions::images::ReferenceError| Failure::usage(error.to_string()))?;
            let nodes: Vec<v1::Node> = api.get("/api/v1/nodes").await?;
            let wanted: BTreeSet<String> = nodes.into_iter().flat_map(|node| node.platforms).collect();
            let images: Vec<_> = oci
                .images
                .iter()
                .filter(|image| oci.images.len() == 1 || wanted.contains(&image.platform))
                .collect();
            if images.is_empty() {
                let platforms: Vec<_> = oci.images.iter().map(|image| image.platform.as_str()).collect();
                return Err(Failure::failed(format!(
                    "no node in this bramble can run {shown}, which is built for {}",
                    platforms.join(", ")
                )));
            }
            for image in images {
                let tail = oci.tail(image, &reference.to_string());
                let length = oci.end + u64::try_from(tail.len()).unwrap_or(0);
                let rest = Some((oci.end, tail));
                send(api, file(path.to_owned(), rest), Some(length), Some(length), out).await?;
            }
            Ok(())
        }
    }
}

/// Streams a file unchanged. If `rest` is `Some((offset, bytes))`, instead streams the decompressed file up to
/// `offset`, followed by `bytes`.
pub(crate) fn file(
    path: PathBuf,
    rest: Option<(u64, Vec<u8>)>,
) -> impl Stream<Item = io::Result<Bytes>> + Send + 'static {
    let (sender, receiver) = mpsc::channel(CHANNEL_CAPACITY);
    tokio::task::spawn_blocking(move || {
        let sent = match rest {
            None => File::open(&path).and_then(|file| send_chunks(file, &sender)),
            Some((end, tail)) => archive::open_decompressed(&path)
                .and_then(|all| send_chunks(all.take(end), &sender))
                .and_then(|()| send_chunks(tail.as_slice(), &sender)),
        };
        if let Err(error) = sent {
            // Ignore a failed send, which only means that the connection has already broken.
            _ = sender.blocking_send(Err(error));
        }
    });
    into_stream(receiver)
}

fn send_chunks(mut reader: impl Read, sender: &mpsc::Sender<io::Result<Bytes>>) -> io::Result<()> {
    loop {
        let mut chunk = vec![0; CHUNK_BYTES];
        let read = reader.read(&mut chunk)?;
        if read == 0 {
            return Ok(());
        }
        chunk.truncate(read);
        if sender.blocking_send(Ok(chunk.into())).is_err() {
            return Ok(());
        }
    }
}

fn into_stream(
    receiver: mpsc::Receiver<io::Result<Bytes>>,
) -> impl Stream<Item = io::Result<Bytes>> + Send + 'static {
    stream::unfold(receiver, |mut receiver| async move {
        let chunk = receiver.recv().await?;
        Some((chunk, receiver))
    })
}

/// Uploads an archive. `length` is the exact `Content-Length`, and `size` is an estimate for the progress
/// line.
async fn send(
    api: &Api,
    archive: impl Stream<Item = io::Result<Bytes>> + Send + 'static,
    length: Option<u64>,
    size: Option<u64>,
    out: &Out,
) -> Result<(), Failure> {
    let response = upload(api, PATH, archive, length, size, out).await?;
    let pushed: v1::PushedImages = serde_json::from_slice(&response)
        .map_err(|error| Failure::failed(format!("the bramble sent an unexpected response: {error}")))?;
    out.line(format!("Sent to {}: {}.", pushed.node, pushed.images.join(", ")))
}

/// Uploads a file to the API at `path`, showing progress, and returns the response body.
pub(crate) async fn upload(
    api: &Api,
    path: &str,
    archive: impl Stream<Item = io::Result<Bytes>> + Send + 'static,
    length: Option<u64>,
    size: Option<u64>,
    out: &Out,
) -> Result<Bytes, Failure> {
    let mut headers = HeaderMap::new();
    headers.insert(
        header::CONTENT_TYPE,
        HeaderValue::from_static("application/x-tar"),
    );
    if let Some(length) = length {
        headers.insert(header::CONTENT_LENGTH, length.into());
    }
    let (progress_sender, mut progress_receiver) = tokio::sync::watch::channel(0_u64);
    let counted = archive.inspect_ok(move |chunk| {
        let length = u64::try_from(chunk.len()).unwrap_or(0);
        progress_sender.send_modify(|sent| *sent += length);
    });
    let body = StreamBody::new(counted.map_ok(Frame::data)).boxed_unsync();
    let mut opened = std::pin::pin!(api.open(Method::POST, path, headers, body));
    let response = loop {
        tokio::select! {
            response = &mut opened => break response,
            Ok(()) = progress_receiver.changed() => {
                let sent = *progress_receiver.borrow_and_update();
                out.progress(&match size {
                    Some(size) if sent < size => {
                        format!("sending: {} of {}", human::bytes(sent), human::bytes(size))
                    }
                    _ => "sent; the node is processing it".to_owned(),
                });
            }
        }
    };
    out.clear_progress();
    api.content(response?).await
}

/// Whether a file is compressed with gzip. Rewinds the file.
fn is_gzip(file: &mut File) -> io::Result<bool> {
    let mut magic = [0; 2];
    let read = file.read(&mut magic)?;
    file.rewind()?;
    Ok(read == 2 && magic == [0x1f, 0x8b])
}
