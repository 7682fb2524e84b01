//! Builds images with Docker's classic builder, which is available from 20.10 and needs no other program.
//!
//! The controller has already rewritten any Dockerfile syntax that this builder does not support. Base images and
//! intermediate layers speed up later builds, and are removed when disk space runs low.

use std::{
    collections::{BTreeSet, HashMap},
    io,
    path::PathBuf,
    sync::Arc,
    time::Duration,
};

use api::{
    Memory, Message, ToMessage,
    encoding::versioned::decode,
    functions::{
        builds::{BuildEvent, BuildOrder, MAX_LINE_BYTES},
        images::{HeldImage, ImageOrigin, built_in},
    },
    message,
    nodes::facts::memory_for_replicas,
};
use bollard::{
    Docker, body_try_stream,
    errors::Error,
    models::BuildInfo,
    query_parameters::{BuildImageOptions, BuildImageOptionsBuilder},
};
use bytes::Buf;
use futures_util::{StreamExt, TryStreamExt, future::BoxFuture, stream};
use tokio::{
    sync::{Mutex, mpsc},
    time::timeout,
};
use tracing::info;

use super::{
    super::client::{blocked_host, docker_message, pull_failed},
    Images,
    image_store::DockerImageStore,
    marks::mark,
};
use crate::{
    engine::Progress,
    images::{Bytestream, ImageBuilder, Sources},
};

/// The time limit for a build. Some Python packages must be compiled, which is slow on a Pi.
const BUILD_TIMEOUT: Duration = Duration::from_secs(2 * 3600);

/// The maximum size of a serialised `BuildOrder`, including its build arguments.
const MAX_ORDER_BYTES: usize = 1 << 20;

/// The CPU weight of a build under contention. Each replica has a weight of 1024.
const CPU_SHARES: i64 = 256;

/// Builds images with Docker, one at a time.
#[derive(Debug)]
pub(crate) struct DockerImageBuilder {
    images: Images,
    build_lock: Mutex<()>,
}

impl ImageBuilder for DockerImageBuilder {
    fn build(&self, request: Bytestream, events: mpsc::Sender<BuildEvent>) -> BoxFuture<'_, ()> {
        Box::pin(self.run(request, events))
    }
}

impl DockerImageBuilder {
    /// Creates a builder that uses the same Docker daemon as `image_store`. `builtin_dir` contains the built-in
    /// functions.
    pub(crate) fn new(builtin_dir: PathBuf, image_store: DockerImageStore, sources: Sources) -> Self {
        Self {
            images: Images::new(builtin_dir, image_store, sources),
            build_lock: Mutex::default(),
        }
    }

    async fn run(&self, request: Bytestream, events: mpsc::Sender<BuildEvent>) {
        let _guard = self.build_lock.lock().await;
        let images = &self.images;
        let docker = match images.image_store.docker().await {
            Ok(docker) => docker,
            Err(error) => {
                _ = events.send(BuildEvent::Failed(error.message())).await;
                return;
            }
        };
        let mut output = Output::default();
        let build = async {
            let build = Box::pin(images.build(&docker, request, &mut output, &events));
            let built = images.image_store.arrivals.receive(&docker, build).await;
            built.map_err(|error| error.message())?
        };
        let built = tokio::select! {
            built = timeout(BUILD_TIMEOUT, build) => {
                built.unwrap_or_else(|_| Err(message!("builds.timed-out-on-node", "it took longer than {hours} hours", hours = BUILD_TIMEOUT.as_secs() / 3600)))
            }
            // Docker cancels a build when its connection closes.
            () = events.closed() => Err(message!("builds.client-disconnected", "the client disconnected")),
        };
        images.mark_used(&docker, &output).await;
        let last = match built {
            Ok(image) => {
                info!(image = image.id, "built an image");
                BuildEvent::Built(image)
            }
            Err(error) => {
                info!(%error, "a build failed");
                BuildEvent::Failed(error)
            }
        };
        _ = events.send(last).await;
    }
}

impl Images {
    async fn build(
        &self,
        docker: &Docker,
        request: Bytestream,
        output: &mut Output,
        events: &mpsc::Sender<BuildEvent>,
    ) -> Result<HeldImage, Message> {
        let (order, context) = split_request(request).await?;
        let progress: Progress = {
            let events = events.clone();
            // Progress messages may be dropped if the channel is full.
            Arc::new(move |line| _ = events.try_send(BuildEvent::Log(line.into())))
        };
        for image in &order.built_in {
            let name = built_in(image)
                .ok_or_else(|| message!("builds.not-built-in", "{image} is not a built-in image", image))?;
            self.builtin
                .ensure(docker, image, name, &progress)
                .await
                .map_err(|error| error.message())?;
        }
        let failed =
            |error: Error| message!("builds.docker-failed", "Docker reported an error: {error}", error);
        let before = self.image_store.image_index.list(docker).await.map_err(failed)?;
        output.before = before.iter().map(|held| held.id.clone()).collect();
        let node = docker.info().await.map_err(failed)?;
        output.architecture = node.architecture.unwrap_or_default();
        let context = body_try_stream(context.map_err(io::Error::other));
        let mut building = docker.build_image(options(&order, node.mem_total), None, Some(context));
        while let Some(message) = building.next().await {
            let lines = match message {
                Ok(message) => output.add(&message),
                Err(error) => {
                    if let Some(base) = output.base()
                        && let Some(blocked) = blocked_host(base, base, None, &error).await
                    {
                        return Err(blocked.message());
                    }
                    return Err(output.reason(error));
                }
            };
            for line in lines {
                // Ignore errors, because the caller notices if the channel is closed.
                _ = events.send(BuildEvent::Log(line)).await;
            }
        }
        let stored = self
            .image_store
            .protect(docker, &before, [order.name.clone()].into())
            .await;
        let stored = stored.map_err(failed)?.remove(&order.name);
        if let Some(image) = &stored {
            let admitted = self.image_store.damage.admit(docker, &image.id).await;
            admitted.map_err(|error| error.message())?;
        }
        stored.ok_or_else(|| {
            message!(
                "builds.image-removed",
                "{image} was removed right after it was built; try again",
                image = order.name
            )
        })
    }

    /// Updates the last-use time of the Bramble-managed images that a build used, and marks new images as fetched.
    /// Failures are harmless: an image then looks older than it is, or stays until it is removed manually.
    async fn mark_used(&self, docker: &Docker, output: &Output) {
        let all = self.image_store.image_index.list_all(docker).await;
        for image in all.unwrap_or_default() {
            let id = image.id.trim_start_matches("sha256:");
            let is_used = output.images.iter().any(|short| id.starts_with(short));
            if is_used && (image.brought.is_some() || !output.before.contains(&image.id)) {
                _ = mark(docker, &image.id, image.brought.unwrap_or(ImageOrigin::Fetched)).await;
            }
        }
    }
}

/// Splits `request` into the `BuildOrder` on its first line and the build context that follows.
async fn split_request(mut request: Bytestream) -> Result<(BuildOrder, Bytestream), Message> {
    let mut line = Vec::new();
    while line.len() <= MAX_ORDER_BYTES {
        let chunk = request.next().await;
        let Some(mut chunk) = chunk.transpose().map_err(|error| error.to_string())? else {
            break;
        };
        let Some(end) = chunk.iter().position(|byte| *byte == b'\n') else {
            line.extend_from_slice(&chunk);
            continue;
        };
        line.extend_from_slice(&chunk.split_to(end));
        chunk.advance(1);
        let order = decode(&line).map_err(|error| error.to_string())?;
        return Ok((order, Box::pin(stream::iter([Ok(chunk)]).chain(request))));
    }
    Err(message!(
        "builds.order-invalid",
        "the build request is missing or too long"
    ))
}

/// Returns the build options for a node with this much memory.
fn options(order: &BuildOrder, memory: Option<i64>) -> BuildImageOptions {
    let memory = memory.and_then(|bytes| u64::try_from(bytes).ok()).unwrap_or(0);
    let memory = memory_for_replicas(Memory::from_bytes(memory)).bytes();
    let args: HashMap<_, _> = order
        .args
        .iter()
        .map(|(name, value)| (name.as_str(), value.as_str()))
        .collect();
    BuildImageOptionsBuilder::default()
        .t(&order.name)
        .forcerm(true)
        .buildargs(&args)
        .cpushares(CPU_SHARES)
        // Zero means no limit.
        .memory(i64::try_from(memory).unwrap_or(i64::MAX))
        .build()
}

/// Parses Docker's build output.
#[derive(Debug, Default)]
struct Output {
    /// The ids of the images that existed before the build.
    before: BTreeSet<String>,
    /// The abbreviated ids of the images that the build used or created.
    images: BTreeSet<String>,
    /// The node's architecture, as reported by the kernel.
    architecture: String,
    /// The instruction that is currently running.
    step: String,
    /// The incomplete last line.
    partial_line: String,
}

impl Output {
    /// Adds a message from Docker, and returns the lines that it completes.
    fn add(&mut self, message: &BuildInfo) -> Vec<String> {
        if let Some(status) = &message.status {
            return match &message.id {
                None => vec![status.clone()],
                Some(id) if status.starts_with("Pulling from") || status == "Pull complete" => {
                    vec![format!("{id}: {status}")]
                }
                // Progress messages for individual layers are too verbose.
                Some(_) => Vec::new(),
            };
        }
        // Strip the escape codes that Docker adds to show standard error in red.
        let text = message.stream.as_deref().unwrap_or_default();
        self.partial_line += &text.replace("\u{1b}[91m", "").replace("\u{1b}[0m", "");
        let mut lines = Vec::new();
        loop {
            let limit = self.partial_line.floor_char_boundary(MAX_LINE_BYTES);
            let end = match self.partial_line[..limit].find('\n') {
                Some(end) => end + 1,
                None if limit < self.partial_line.len() => limit,
                None => break,
            };
            let line: String = self.partial_line.drain(..end).collect();
            // Keeps only the last state of a progress bar.
            let line = line.trim_end().rsplit('\r').next().unwrap_or_default();
            if let Some(step) = line.strip_prefix("Step ") {
                step.clone_into(&mut self.step);
            }
            // The image id can appear in the middle of a line, if a program's output did not end with a newline.
            if let Some((_, id)) = line.rsplit_once(" ---> ").filter(|(_, id)| is_id(id)) {
                self.images.insert(id.to_owned());
            }
            lines.push(line.to_owned());
        }
        lines.retain(|line| !line.is_empty());
        lines
    }

    /// Returns the image that the current instruction starts from, if it is a `FROM`.
    fn base(&self) -> Option<&str> {
        self.step.split_once(" : FROM ")?.1.split_whitespace().next()
    }

    /// Explains why the build failed, including the fix if one is known.
    fn reason(&self, error: Error) -> Message {
        match self.base() {
            Some(base) => pull_failed(base, &self.architecture, error).message(),
            None => docker_message(&error).map_or_else(|| error.to_string().into(), Message::from),
        }
    }
}

/// Returns whether `text` is an abbreviated image id.
fn is_id(text: &str) -> bool {
    text.len() == 12 && text.bytes().all(|byte| byte.is_ascii_hexdigit())
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;

    fn feed(output: &mut Output, text: &str) -> Vec<String> {
        output.add(&BuildInfo {
            stream: Some(text.to_owned()),
            ..BuildInfo::default()
        })
    }

    #[test]
    fn output_chunks_are_joined_into_lines() {
        let mut output = Output::default();
        assert!(feed(&mut output, "\u{1b}[91mnpm wa").is_empty());
        assert_eq!(
            feed(&mut output, "rn\u{1b}[0m\n\n10 %\r20 %\n"),
            ["npm warn", "20 %"]
        );
        let long = feed(&mut output, &"é".repeat(MAX_LINE_BYTES));
        assert!(long.len() == 1 && long[0].len() <= MAX_LINE_BYTES);
    }

    #[test]
    fn pull_output_omits_layer_progress() {
        let mut output = Output::default();
        let mut status = |id: Option<&str>, text: &str| {
            output.add(&BuildInfo {
                id: id.map(str::to_owned),
                status: Some(text.to_owned()),
                ..BuildInfo::default()
            })
        };
        assert_eq!(
            status(Some("3"), "Pulling from library/alpine"),
            ["3: Pulling from library/alpine"]
        );
        assert!(status(Some("a1b2"), "Downloading").is_empty());
        assert_eq!(
            status(None, "Status: Downloaded newer image"),
            ["Status: Downloaded newer image"]
        );
    }

    #[test]
    fn image_ids_are_parsed_from_build_output() {
        let mut output = Output::default();
        let text = "Step 1/2 : FROM x\n ---> 0123456789ab\nStep 2/2 : RUN y\n ---> Running in 0123456789cd\nhi ---> ba9876543210\n";
        feed(&mut output, text);
        let images: Vec<_> = output.images.iter().map(String::as_str).collect();
        assert_eq!(images, ["0123456789ab", "ba9876543210"]);
    }

    #[test]
    fn unavailable_base_image_error_suggests_a_fix() {
        let failed = |step: &str, error: &str| {
            let mut output = Output::default();
            feed(&mut output, step);
            output.reason(Error::DockerStreamError {
                error: error.to_owned(),
            })
        };
        let error_text = failed(
            "Step 1/4 : FROM node:22 AS ship\n",
            "Get \"https://registry-1.docker.io/v2/\": dial tcp: lookup registry-1.docker.io: no such host",
        );
        assert!(
            error_text.starts_with("image `node:22` is not on this node") && error_text.contains("Internet"),
            "{error_text}"
        );
        let error_text = failed(
            "Step 2/4 : RUN false\n",
            "The command '/bin/sh -c false' returned a non-zero code: 1",
        );
        assert_eq!(
            error_text,
            "The command '/bin/sh -c false' returned a non-zero code: 1"
        );
    }

    #[tokio::test]
    async fn build_request_is_split_into_options_and_context() {
        let order = BuildOrder {
            name: "hello:latest".to_owned(),
            ..BuildOrder::default()
        };
        let whole = [api::encoding::versioned::encode(&order), b"\ncontext\n".to_vec()].concat();
        for size in [1, 7, 1000] {
            let chunks: Vec<_> = whole
                .chunks(size)
                .map(|chunk| Ok(Bytes::copy_from_slice(chunk)))
                .collect();
            let (found, context) = split_request(Box::pin(stream::iter(chunks))).await.unwrap();
            let context: Vec<Bytes> = context.try_collect().await.unwrap();
            assert_eq!(
                (found, context.concat().as_slice()),
                (order.clone(), &b"context\n"[..])
            );
        }
        assert!(split_request(Box::pin(stream::empty())).await.is_err());
    }
}
