//! `bramble app cp`. A separate thread reads or writes the local files. A channel carries the tar archive in chunks
//! between that thread and the HTTP connection.

use std::{
    io::{self, BufRead as _, BufReader, BufWriter, IsTerminal as _, Read, Write},
    path::{Path, PathBuf},
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
    time::{Duration, Instant},
};

use api::apps::{files::TOTAL_BYTES, losses::Losses};
use archive::{Boundary, Destination, FileError, Owners, Source};
use bytes::Bytes;
use clap::Args;
use flate2::bufread::MultiGzDecoder;
use futures_util::stream;
use http::{HeaderMap, HeaderValue, Method, header};
use http_body_util::{BodyExt as _, StreamBody};
use hyper::body::Frame;
use tokio::{sync::mpsc, task::spawn_blocking, time::timeout};

use super::files::Remote;
use crate::{
    api_client::full_body,
    connection::connect::{Api, Target},
    failure::Failure,
    output::{human, out::Out, table},
};

/// The size of each chunk, and the number of chunks that the channel can buffer.
const CHUNK_BYTES: usize = 256 << 10;
const CHANNEL_CAPACITY: usize = 8;

const BAR_WIDTH: u64 = 30;
const REDRAW_INTERVAL: Duration = Duration::from_millis(200);

/// Arguments of `app cp`.
#[derive(Args, Debug)]
pub(crate) struct CopyArgs {
    /// A local path, APP:VOLUME/PATH, APP:/PATH, or - for a tar archive on standard input
    source: String,

    /// A local path, APP:VOLUME/PATH, APP:/PATH, or - for a tar archive on standard output
    destination: String,

    /// The service whose container has the path, if the app has several
    #[arg(long, short)]
    service: Option<String>,

    /// Keep the files' user and group ids
    #[arg(long, short)]
    archive: bool,

    /// If the source is a link, copy its target
    #[arg(long, short = 'L')]
    follow_link: bool,

    /// Show no progress or summary
    #[arg(long, short)]
    quiet: bool,

    #[command(flatten)]
    target: Target,
}

/// The bytes copied so far (`done`), and the archive's expected size (`total`, which is 0 if unknown).
#[derive(Debug, Default)]
struct Progress {
    done: AtomicU64,
    total: AtomicU64,
}

fn progress_line(done: u64, total: u64, elapsed: Duration) -> String {
    let speed = human::bytes(done / elapsed.as_secs().max(1));
    if total == 0 {
        return format!("{}, {speed}/s", human::bytes(done));
    }
    let cell = |n: u64| if n * total <= done * BAR_WIDTH { '#' } else { '-' };
    let bar: String = (1..=BAR_WIDTH).map(cell).collect();
    let (done, total) = (human::bytes(done.min(total)), human::bytes(total));
    format!("[{bar}] {done} of {total}, {speed}/s")
}

impl From<FileError> for Failure {
    fn from(error: FileError) -> Self {
        // Sanitise the message, because file names in the archive come from the app.
        let message = table::plain(&error.to_string());
        match error {
            FileError::Missing(_) => Self::not_found(message),
            _ => Self::failed(message),
        }
    }
}

pub(super) async fn copy(args: CopyArgs, out: &Out) -> Result<(), Failure> {
    let (remote, is_upload) = match (Remote::parse(&args.source), Remote::parse(&args.destination)) {
        (Some(remote), None) => (remote, false),
        (None, Some(remote)) => (remote, true),
        _ => {
            return Err(Failure::usage(
                "exactly one of the paths must be in an app, as in shop:data/file; start a local path that has a colon with ./",
            ));
        }
    };
    let api = args.target.connect(None).await?;
    let url = remote.url("archive", args.service.as_deref());
    let (progress, started) = (Arc::new(Progress::default()), Instant::now());
    let mut transfer = Box::pin(async {
        if is_upload {
            upload(&api, &url, &args, progress.clone()).await
        } else {
            download(&api, &url, &args, &progress).await
        }
    });
    let result = loop {
        match timeout(REDRAW_INTERVAL, &mut transfer).await {
            Ok(result) => break result,
            Err(_) if args.quiet => {}
            Err(_) => {
                let (done, total) = (progress.done.load(Relaxed), progress.total.load(Relaxed));
                out.progress(&progress_line(done, total, started.elapsed()));
            }
        }
    };
    out.clear_progress();
    result?;
    if !args.quiet && args.destination != "-" {
        let size = human::bytes(progress.done.load(Relaxed));
        out.note(format!("Copied {size} to {}.", args.destination));
    }
    Ok(())
}

async fn upload(api: &Api, url: &str, args: &CopyArgs, progress: Arc<Progress>) -> Result<(), Failure> {
    let source = match args.source.as_str() {
        "-" => None,
        path => Some(Source::find(
            Path::new(path),
            args.follow_link,
            &Boundary::none(),
        )?),
    };
    if let Some(source) = &source {
        progress.total.store(source.measure(), Relaxed);
    }
    let url = format!("{url}&as_copy={}&keep_owners={}", source.is_some(), args.archive);
    let (sender, receiver) = mpsc::channel(CHANNEL_CAPACITY);
    let (failed, mut failure) = mpsc::channel(1);
    spawn_blocking(move || {
        let mut sink = BufWriter::with_capacity(CHUNK_BYTES, ChannelWriter(sender.clone()));
        let sent = match source {
            Some(source) => source.pack(&mut sink, false).map_err(Failure::from),
            None => read_archive(&mut sink)
                .and_then(|_| sink.flush())
                .map_err(|error| Failure::failed(format!("cannot read standard input: {error}"))),
        };
        // If the channel is closed, the upload has already ended. Do not report this error then, because the HTTP
        // response gives the real reason.
        if let Err(error) = sent
            && !sender.is_closed()
        {
            _ = failed.blocking_send(error);
            _ = sender.blocking_send(Err(io::ErrorKind::Other.into()));
        }
    });
    let chunks = stream::unfold((receiver, progress), |(mut receiver, progress)| async {
        let chunk = receiver.recv().await?;
        let size = chunk.as_ref().map_or(0, Bytes::len);
        progress.done.fetch_add(size as u64, Relaxed);
        Some((chunk.map(Frame::data), (receiver, progress)))
    });
    let headers = HeaderMap::from_iter([(
        header::CONTENT_TYPE,
        HeaderValue::from_static("application/x-tar"),
    )]);
    let body = StreamBody::new(chunks).boxed_unsync();
    let response = api.open(Method::PUT, &url, headers, body).await;
    if let Ok(failure) = failure.try_recv() {
        return Err(failure);
    }
    api.content(response?).await.map(drop)
}

/// Copies a tar archive from standard input to `sink`, decompressing it if it is gzipped.
fn read_archive(sink: &mut impl Write) -> io::Result<u64> {
    let mut stdin = io::stdin().lock();
    if stdin.fill_buf()?.starts_with(&[0x1f, 0x8b]) {
        io::copy(&mut MultiGzDecoder::new(stdin), sink)
    } else {
        io::copy(&mut stdin, sink)
    }
}

async fn download(api: &Api, url: &str, args: &CopyArgs, progress: &Progress) -> Result<(), Failure> {
    let is_stream = args.destination == "-";
    if is_stream && io::stdout().is_terminal() {
        return Err(Failure::usage(
            "- writes a tar archive; redirect it to a file or a program",
        ));
    }
    let url = format!("{url}&follow_link={}&skip_unreadable=true", args.follow_link);
    let response = api
        .open(Method::GET, &url, HeaderMap::new(), full_body(Bytes::new()))
        .await?;
    if !response.status().is_success() {
        return Err(api.refusal(response).await);
    }
    let total = response.headers().get(TOTAL_BYTES);
    let total = total.and_then(|total| total.to_str().ok()?.parse().ok());
    progress.total.store(total.unwrap_or(0), Relaxed);
    let (path, owners) = (
        PathBuf::from(&args.destination),
        // Only root can change the owner of a file.
        if args.archive && archive::is_root() {
            Owners::Archived
        } else {
            Owners::Caller
        },
    );
    let (sender, receiver) = mpsc::channel(CHANNEL_CAPACITY);
    let extraction = spawn_blocking(move || {
        let mut archive = ChannelReader(receiver, Bytes::new());
        if is_stream {
            return print(archive);
        }
        let destination = Destination {
            path: &path,
            as_copy: true,
            owners,
            boundary: &Boundary::none(),
        };
        Ok(destination.unpack(&mut archive)?)
    });
    let mut body = response.into_body();
    let forward = async {
        while let Some(frame) = body.frame().await {
            let chunk = frame.map(|frame| frame.into_data().unwrap_or_default());
            let size = chunk.as_ref().map_or(0, Bytes::len);
            progress.done.fetch_add(size as u64, Relaxed);
            let chunk =
                chunk.map_err(|_| io::Error::other("the connection was lost, or a file could not be read"));
            if sender.send(chunk).await.is_err() {
                break;
            }
        }
    };
    tokio::select! {
        () = forward => {}
        // On Ctrl-C, send an error instead of exiting, so that the extraction thread can delete its temporary files.
        Ok(()) = tokio::signal::ctrl_c(), if !is_stream => {
            _ = sender.send(Err(io::Error::other("it was cancelled"))).await;
        }
    }
    drop(sender);
    let losses = extraction
        .await
        .map_err(|error| Failure::failed(error.to_string()))??;
    if losses.count == 0 {
        return Ok(());
    }
    Err(Failure::failed(format!(
        "everything was copied except these files, which could not be read: {}",
        table::plain(losses.names().as_str())
    )))
}

/// Writes the archive to standard output, and returns the files that it marks as unreadable.
fn print(archive: ChannelReader) -> Result<Losses, Failure> {
    let mut printer = Printer(archive, Ok(()));
    let losses = archive::find_losses(&mut BufReader::with_capacity(CHUNK_BYTES, &mut printer));
    printer.1?;
    io::stdout().flush()?;
    losses.map_err(|error| Failure::failed(format!("the copy is incomplete: {error}")))
}

/// A reader that also writes its bytes to standard output. The second field is the result of writing.
struct Printer(ChannelReader, io::Result<()>);

impl Read for Printer {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.0.read(buffer)?;
        self.1 = io::stdout().write_all(&buffer[..count]);
        self.1
            .as_ref()
            .map(|()| count)
            .map_err(|error| error.kind().into())
    }
}

/// A writer that sends bytes to the HTTP connection through a channel.
struct ChannelWriter(mpsc::Sender<io::Result<Bytes>>);

impl Write for ChannelWriter {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let sent = self.0.blocking_send(Ok(Bytes::copy_from_slice(bytes)));
        sent.map(|()| bytes.len())
            .map_err(|_| io::ErrorKind::BrokenPipe.into())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Reads bytes from the connection. The second field holds the rest of the current chunk.
struct ChannelReader(mpsc::Receiver<io::Result<Bytes>>, Bytes);

impl Read for ChannelReader {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while self.1.is_empty() {
            match self.0.blocking_recv() {
                Some(chunk) => self.1 = chunk?,
                None => return Ok(0),
            }
        }
        let chunk = self.1.split_to(buffer.len().min(self.1.len()));
        buffer[..chunk.len()].copy_from_slice(&chunk);
        Ok(chunk.len())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_progress_line_has_a_bar_if_the_size_is_known() {
        let line = |done, total| progress_line(done, total, Duration::from_secs(2));
        assert!(line(1 << 30, 3 << 30).starts_with("[##########--------------------] 1"));
        assert!(line(4 << 30, 3 << 30).starts_with("[##############################] 3"));
        assert!(!line(1 << 30, 0).contains('['));
    }
}
