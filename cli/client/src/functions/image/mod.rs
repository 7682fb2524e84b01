//! `bramble image`: lists and removes the bramble's images, and uploads images without a registry.

mod archive;
pub(crate) mod docker;
mod platforms;

use std::{
    collections::{BTreeMap, BTreeSet},
    fs::File,
    io::{self, Read, Seek as _},
    path::{Path, PathBuf},
    sync::Arc,
};

use api::{functions::images::Reference, v1};
use bytes::Bytes;
use clap::{Args, Subcommand};
use futures_util::{Stream, TryStreamExt, stream};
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
        table::{Column, Table, plain},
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

One node stores the image, and the others fetch it when they need it. If the image has several
platforms, only those that the nodes need are sent. Docker is found through DOCKER_HOST or the
current Docker context.")]
    Push(PushArgs),
    /// Remove an image from all nodes
    #[command(aliases = ["rm", "delete"], after_help = "Examples:\n  bramble image remove hello:1\n  bramble image remove --damaged")]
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
    #[arg(required_unless_present = "damaged")]
    name: Option<String>,

    /// Remove the damaged images that `bramble problems` names, so that they can be pushed again
    #[arg(long, conflicts_with = "name")]
    damaged: bool,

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
    let Some(name) = args.name else {
        api.send_json(Method::DELETE, &format!("{PATH}/damaged"), &())
            .await?;
        return out.line("Removed the damaged images. Push or build them again.");
    };
    let mut query = form_urlencoded::Serializer::new(String::new());
    query.append_pair("name", &name);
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
    out.line(format!("Removed: {name}."))
}

async fn push(args: PushArgs, out: &Out) -> Result<(), Failure> {
    let api = args.target.connect(None).await?;
    let path = Path::new(&args.image);
    if path.is_file() {
        let file = File::open(path).map_err(|error| Failure::failed(format!("{}: {error}", args.image)))?;
        return push_archive(&api, file, &args.image, args.name.as_deref(), out).await;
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
    let file = docker::save(&args.image, out).await?;
    push_archive(&api, file, &args.image, None, out).await
}

/// Uploads the images in `file` that the nodes need. `shown` identifies the archive in messages.
async fn push_archive(
    api: &Api,
    file: File,
    shown: &str,
    name: Option<&str>,
    out: &Out,
) -> Result<(), Failure> {
    let unreadable = |error: String| Failure::failed(plain(&format!("{shown}: {error}")));
    let mut file = Arc::new(file);
    let reader = Arc::clone(&file);
    let read = tokio::task::spawn_blocking(move || Archive::read(reader)).await;
    let mut archive = read
        .map_err(|error| unreadable(error.to_string()))?
        .map_err(unreadable)?;
    name_images(&mut archive, shown, name)?;

    // Without the list of nodes, all platforms are sent. The upload reports any problem with the connection.
    let nodes: Vec<v1::Node> = api.get("/api/v1/nodes").await.unwrap_or_default();
    let nodes: Vec<_> = nodes.into_iter().map(|node| node.platforms).collect();
    let mut chosen: BTreeMap<&str, BTreeSet<&str>> = BTreeMap::new();
    for image in &archive.images {
        if let Some(name) = image.name.as_deref() {
            chosen.entry(name).or_default().insert(image.platform.as_str());
        }
    }
    for (name, offered) in &mut chosen {
        let choice = platforms::choose(name, offered, &nodes);
        match choice.warning {
            Some(warning) if choice.platforms.is_empty() => return Err(Failure::failed(plain(&warning))),
            Some(warning) => out.note(plain(&format!("Warning: {warning}."))),
            None => {}
        }
        *offered = choice.platforms;
    }

    if archive.is_loadable {
        let length = file
            .metadata()
            .map_err(|error| unreadable(error.to_string()))?
            .len();
        let chunks = stream_blocking(move |sender| {
            file.rewind()?;
            send_chunks(file, sender)
        });
        send(api, chunks, length, out).await?;
    } else {
        for image in &archive.images {
            let wanted = image.name.as_deref().and_then(|name| chosen.get(name));
            if wanted.is_some_and(|wanted| wanted.contains(image.platform.as_str())) {
                out.note(plain(&format!("Sending the image for {}.", image.platform)));
                let (extract, file) = (archive.extract(image), Arc::clone(&file));
                let length = extract.size();
                let chunks =
                    stream_blocking(move |sender| extract.copy(file, |part| send_chunks(part, sender)));
                send(api, chunks, length, out).await?;
            }
        }
    }
    note_earlier_platforms(api, &chosen, out).await;
    Ok(())
}

/// Applies `--name`, and checks that the images can be stored by name.
fn name_images(archive: &mut Archive, shown: &str, name: Option<&str>) -> Result<(), Failure> {
    let Some(name) = name else {
        let is_unnamed = |image: &archive::Image| image.name.is_none();
        return if archive.is_loadable && archive.images.iter().all(is_unnamed) {
            Err(Failure::failed(format!(
                "{shown} does not contain an image name; save the image by name: docker save NAME:TAG -o FILE"
            )))
        } else if !archive.is_loadable && archive.images.iter().any(is_unnamed) {
            Err(Failure::usage(format!(
                "{shown} contains an image without a name: add --name NAME:TAG"
            )))
        } else {
            Ok(())
        };
    };
    if archive.is_loadable {
        return Err(Failure::usage(format!(
            "--name works only with OCI archives, and {shown} is a Docker archive; \
             save the image under the new name instead: docker tag IMAGE NAME, docker save NAME -o FILE"
        )));
    }
    if archive.has_conflicting_images() {
        return Err(Failure::usage(format!(
            "{shown} contains different images for one platform, so they cannot share a name; save each to its own file"
        )));
    }
    let reference = name
        .parse::<Reference>()
        .map_err(|error| Failure::usage(error.to_string()))?;
    for image in &mut archive.images {
        image.name = Some(reference.to_string());
    }
    Ok(())
}

/// Reports the platforms that a push did not replace, because nodes that prefer them keep running the earlier build.
async fn note_earlier_platforms(api: &Api, sent: &BTreeMap<&str, BTreeSet<&str>>, out: &Out) {
    let stored: Vec<v1::Image> = api.get(PATH).await.unwrap_or_default();
    for mut image in stored {
        let Some(replaced) = sent.get(image.name.as_str()) else {
            continue;
        };
        image
            .platforms
            .retain(|platform| !replaced.contains(platform.as_str()));
        if !image.platforms.is_empty() {
            out.note(plain(&format!(
                "For {}, {} is still the image from an earlier push.",
                image.platforms.join(", "),
                image.name
            )));
        }
    }
}

/// Streams a file.
pub(crate) fn file(path: PathBuf) -> impl Stream<Item = io::Result<Bytes>> + Send + 'static {
    stream_blocking(move |sender| send_chunks(File::open(path)?, sender))
}

/// Runs `produce` on a thread that may block, and streams the chunks that it sends.
fn stream_blocking(
    produce: impl FnOnce(&mpsc::Sender<io::Result<Bytes>>) -> io::Result<()> + Send + 'static,
) -> impl Stream<Item = io::Result<Bytes>> + Send + 'static {
    let (sender, mut receiver) = mpsc::channel(CHANNEL_CAPACITY);
    tokio::task::spawn_blocking(move || {
        if let Err(error) = produce(&sender) {
            // Ignore a failed send, which only means that the connection has already broken.
            _ = sender.blocking_send(Err(error));
        }
    });
    stream::poll_fn(move |context| receiver.poll_recv(context))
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
            return Err(io::ErrorKind::BrokenPipe.into());
        }
    }
}

/// Uploads an archive of exactly `length` bytes.
async fn send(
    api: &Api,
    archive: impl Stream<Item = io::Result<Bytes>> + Send + 'static,
    length: u64,
    out: &Out,
) -> Result<(), Failure> {
    let response = upload(api, PATH, archive, length, out).await?;
    let pushed: v1::PushedImages = serde_json::from_slice(&response)
        .map_err(|error| Failure::failed(format!("the bramble sent an unexpected response: {error}")))?;
    out.line(format!("Sent to {}: {}.", pushed.node, pushed.images.join(", ")))
}

/// Uploads a file to the API at `path`, showing progress, and returns the response body.
pub(crate) async fn upload(
    api: &Api,
    path: &str,
    archive: impl Stream<Item = io::Result<Bytes>> + Send + 'static,
    length: u64,
    out: &Out,
) -> Result<Bytes, Failure> {
    let mut headers = HeaderMap::new();
    headers.insert(
        header::CONTENT_TYPE,
        HeaderValue::from_static("application/x-tar"),
    );
    headers.insert(header::CONTENT_LENGTH, length.into());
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
                out.progress(&if sent < length {
                    format!("sending: {} of {}", human::bytes(sent), human::bytes(length))
                } else {
                    "sent; the node is processing it".to_owned()
                });
            }
        }
    };
    out.clear_progress();
    api.content(response?).await
}
