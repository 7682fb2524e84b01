//! Copies an image from its *holders*, the nodes that have it.
//!
//! The engine loads the archive as it arrives. If the connection breaks, the engine waits while this node requests the
//! rest from any holder. That holder first verifies that its own archive starts with the bytes already received.

use std::{
    collections::BTreeSet,
    time::{Duration, Instant},
};

use api::{Message, NodeId, backoff::Backoff, message, text::hex};
use bytes::Bytes;
use futures_util::{StreamExt, stream};
use sha2::{Digest, Sha256};
use tokio::{
    sync::mpsc,
    time::{sleep, timeout},
};
use tracing::info;
use transport::BoxError;

use super::Bytestream;

/// The number of archive chunks, of a few kilobytes each, that are buffered for the engine.
const BUFFERED_CHUNKS: usize = 16;

/// The time after which a stalled transfer fails.
const STALL_TIMEOUT: Duration = Duration::from_secs(60);

/// The number of consecutive failures after which the copy is abandoned. The replica's start is retried later.
const MAX_FAILURES: u32 = 8;

/// The initial and maximum delay after a failure. The delay doubles each time.
const RETRY_DELAYS: Backoff = Backoff::new(Duration::from_millis(200), Duration::from_secs(5));

/// The delay before retrying a node that is busy sending the image to others.
const BUSY_PAUSE: Duration = Duration::from_secs(1);

/// The maximum number of times that a transfer starts from the first byte. A transfer starts again if no node can
/// resume it.
const MAX_ATTEMPTS: u32 = 3;

/// The minimum interval between progress reports, and their minimum step in percent.
const PROGRESS_LIMITS: (Duration, u64) = (Duration::from_secs(1), 5);

/// The part of an archive that starts at a given offset.
pub struct ArchivePart {
    /// The name of the node that sends this part.
    pub node: String,
    /// The image's content hash.
    pub content: String,
    /// Approximate length of the whole archive, in bytes.
    pub size_bytes: u64,
    /// The bytes.
    pub bytes: Bytestream,
}

impl std::fmt::Debug for ArchivePart {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("ArchivePart")
            .field("node", &self.node)
            .finish_non_exhaustive()
    }
}

/// Why a node does not send an image.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Refused {
    /// The node has reached its limit of concurrent transfers.
    Busy,
    /// The node no longer has the image.
    NotHeld,
    /// The start of the node's archive differs from the bytes already received.
    PrefixMismatch,
    /// The archive does not fit on the receiving node.
    NoSpace(Message),
    /// The node responded, but cannot export the image.
    CannotExport(Message),
    /// The node is unreachable.
    Failed(Message),
}

/// The nodes that hold one image.
pub trait Holders: Send + Sync {
    /// Returns the nodes that currently have the image, in the order in which to try them.
    fn current(&self) -> Vec<NodeId>;

    /// Requests the archive from `holder`, starting at `offset`. `prefix` is the SHA-256 that the bytes before `offset`
    /// must have.
    fn open(
        &self,
        holder: NodeId,
        offset: u64,
        prefix: &str,
    ) -> impl Future<Output = Result<ArchivePart, Refused>> + Send;
}

/// A copied image.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Copied {
    /// The image's content hash, as reported by the sender.
    pub content: String,
    /// Name of the node that sent the last part.
    pub node: String,
}

/// Why an image could not be copied.
#[derive(Debug, thiserror::Error)]
pub enum CopyError<E> {
    /// No node sent the image.
    #[error("{0}")]
    GaveUp(Message),
    /// The engine rejected the archive.
    #[error("the engine rejected the archive")]
    Engine(#[source] E),
}

/// The reason why sending to the engine stopped early.
enum FeedError {
    /// The transfer cannot be resumed, and must restart from the first byte.
    PrefixMismatch,
    /// The engine stopped reading, and reports the reason itself.
    Closed,
    GaveUp(Message),
}

/// Copies an image from one of `holders` into an engine. `load` receives the archive as it arrives, and `progress`
/// receives the sending node's name and the percentage received.
///
/// # Errors
/// Returns a [`CopyError`] if no node has sent the image after repeated attempts.
pub async fn copy<T, E, F>(
    holders: &impl Holders,
    load: impl Fn(Bytestream) -> F,
    progress: &(dyn Fn(&str, u64) + Send + Sync),
) -> Result<(T, Copied), CopyError<E>>
where
    F: Future<Output = Result<T, E>>,
{
    for _ in 0..MAX_ATTEMPTS {
        let (sender, receiver) = mpsc::channel(BUFFERED_CHUNKS);
        let archive = stream::unfold(receiver, |mut receiver| async move {
            let chunk: Result<Bytes, BoxError> = receiver.recv().await?;
            Some((chunk, receiver))
        });
        let mut copied = Copied::default();
        let (fed, loaded) = tokio::join!(
            feed(holders, sender, &mut copied, progress),
            load(Box::pin(archive))
        );
        match (fed, loaded) {
            (Ok(()), Ok(loaded)) => return Ok((loaded, copied)),
            (Err(FeedError::PrefixMismatch), _) => info!("no node can resume the transfer; starting again"),
            (Err(FeedError::GaveUp(reason)), _) => return Err(CopyError::GaveUp(reason)),
            (Ok(()) | Err(FeedError::Closed), Err(error)) => return Err(CopyError::Engine(error)),
            (Err(FeedError::Closed), Ok(_)) => {
                return Err(CopyError::GaveUp(message!(
                    "images.copy-engine-stopped",
                    "the engine stopped reading before the end of the archive"
                )));
            }
        }
    }
    Err(CopyError::GaveUp(message!(
        "images.copy-inconsistent",
        "the nodes that have it send different data each time"
    )))
}

/// Sends the whole archive to `sender`, from any node that has it. Errors are passed to the receiver, so that the
/// engine never mistakes a partial archive for a complete one.
async fn feed(
    holders: &impl Holders,
    sender: mpsc::Sender<Result<Bytes, BoxError>>,
    copied: &mut Copied,
    progress: &(dyn Fn(&str, u64) + Send + Sync),
) -> Result<(), FeedError> {
    let result = feed_all(holders, &sender, copied, progress).await;
    if result.is_err() {
        // The receiver is gone if the engine finished first.
        _ = sender.send(Err("the archive is incomplete".into())).await;
    }
    result
}

async fn feed_all(
    holders: &impl Holders,
    sender: &mpsc::Sender<Result<Bytes, BoxError>>,
    copied: &mut Copied,
    progress: &(dyn Fn(&str, u64) + Send + Sync),
) -> Result<(), FeedError> {
    let mut hash = Sha256::new();
    let mut sent = 0_u64;
    let mut failures = 0;
    let mut attempt = 0;
    let mut unable = BTreeSet::new();
    let mut reporter = ProgressReporter::new(progress);
    loop {
        let nodes = holders.current();
        let reason = match nodes.get(attempt % nodes.len().max(1)) {
            None => message!("images.copy-no-holder", "no running node has it"),
            Some(holder) => {
                let prefix = hex(&hash.clone().finalize());
                match holders.open(*holder, sent, &prefix).await {
                    Ok(part) if !copied.content.is_empty() && part.content != copied.content => {
                        message!(
                            "images.copy-other-image",
                            "{node} has a different image with this id",
                            node = part.node
                        )
                    }
                    Ok(mut part) => {
                        copied.content.clone_from(&part.content);
                        copied.node.clone_from(&part.node);
                        if sent > 0 {
                            info!(from = part.node, at = sent, "resumed copying an image");
                        }
                        loop {
                            match timeout(STALL_TIMEOUT, part.bytes.next()).await {
                                Ok(None) => return Ok(()),
                                Ok(Some(Ok(chunk))) => {
                                    hash.update(&chunk);
                                    sent += u64::try_from(chunk.len()).unwrap_or(0);
                                    failures = 0;
                                    sender.send(Ok(chunk)).await.map_err(|_| FeedError::Closed)?;
                                    reporter.report(&part.node, sent, part.size_bytes);
                                }
                                Ok(Some(Err(error))) => {
                                    break message!(
                                        "images.copy-interrupted",
                                        "the transfer from {node} was interrupted: {error}",
                                        node = part.node,
                                        error
                                    );
                                }
                                Err(_) => {
                                    break message!(
                                        "images.copy-stalled",
                                        "{node} stopped sending",
                                        node = part.node
                                    );
                                }
                            }
                        }
                    }
                    Err(Refused::Busy) => {
                        attempt += 1;
                        sleep(BUSY_PAUSE).await;
                        continue;
                    }
                    Err(Refused::PrefixMismatch) => return Err(FeedError::PrefixMismatch),
                    Err(Refused::NoSpace(reason)) => return Err(FeedError::GaveUp(reason)),
                    Err(Refused::NotHeld) => message!("images.copy-gone", "the node no longer has it"),
                    // Nothing has arrived yet, so try the next node or the registry without waiting.
                    Err(Refused::CannotExport(reason)) if sent == 0 => {
                        unable.insert(*holder);
                        if nodes.iter().all(|node| unable.contains(node)) {
                            return Err(FeedError::GaveUp(reason));
                        }
                        attempt += 1;
                        continue;
                    }
                    Err(Refused::CannotExport(reason) | Refused::Failed(reason)) => reason,
                }
            }
        };
        if sender.is_closed() {
            return Err(FeedError::Closed);
        }
        attempt += 1;
        failures += 1;
        if failures >= MAX_FAILURES {
            return Err(FeedError::GaveUp(reason));
        }
        info!(why = %reason, at = sent, "copying an image was interrupted");
        sleep(RETRY_DELAYS.nth(failures)).await;
    }
}

/// Reports progress, at a limited rate.
struct ProgressReporter<'a> {
    progress: &'a (dyn Fn(&str, u64) + Send + Sync),
    last_report: Option<(u64, Instant)>,
}

impl<'a> ProgressReporter<'a> {
    fn new(progress: &'a (dyn Fn(&str, u64) + Send + Sync)) -> Self {
        Self {
            progress,
            last_report: None,
        }
    }

    fn report(&mut self, node: &str, sent: u64, total: u64) {
        let percent = (sent.saturating_mul(100) / total.max(1)).min(99);
        let should_report = self.last_report.is_none_or(|(reported, reported_at)| {
            percent >= reported + PROGRESS_LIMITS.1 && reported_at.elapsed() >= PROGRESS_LIMITS.0
        });
        if should_report {
            self.last_report = Some((percent, Instant::now()));
            (self.progress)(node, percent);
        }
    }
}

#[cfg(test)]
mod tests {
    use futures_util::TryStreamExt;
    use parking_lot::Mutex;

    use super::*;
    use crate::images::export::{ResumeError, resume};

    /// Fake nodes that serve one archive, each with its own scripted faults.
    struct FakeHolders {
        archive: Vec<u8>,
        /// Each node's behaviour for successive requests. The last behaviour repeats.
        scripts: Mutex<Vec<(NodeId, Vec<Behaviour>)>>,
        requests: Mutex<Vec<(NodeId, u64)>>,
    }

    #[derive(Clone)]
    enum Behaviour {
        /// Sends this many bytes, then disconnects unless the archive is complete.
        Sends(usize),
        Refuses(Refused),
        /// Sends entirely different bytes.
        SendsOtherBytes(Vec<u8>),
        /// Sends an image with other content.
        SendsOtherImage,
    }

    const ALL: usize = usize::MAX;

    fn ignore_progress(_: &str, _: u64) {}

    fn node(number: u128) -> NodeId {
        NodeId::from_number(number)
    }

    fn fakes(scripts: &[(u128, &[Behaviour])]) -> FakeHolders {
        let scripts = scripts
            .iter()
            .map(|(number, behaviours)| (node(*number), behaviours.to_vec()));
        FakeHolders {
            archive: (0..10_000_u32).flat_map(u32::to_le_bytes).collect(),
            scripts: Mutex::new(scripts.collect()),
            requests: Mutex::default(),
        }
    }

    impl Holders for FakeHolders {
        fn current(&self) -> Vec<NodeId> {
            self.scripts.lock().iter().map(|(node, _)| *node).collect()
        }

        async fn open(&self, holder: NodeId, offset: u64, prefix: &str) -> Result<ArchivePart, Refused> {
            self.requests.lock().push((holder, offset));
            let behaviour = {
                let mut scripts = self.scripts.lock();
                let (_, script) = scripts.iter_mut().find(|(node, _)| *node == holder).unwrap();
                if script.len() > 1 {
                    script.remove(0)
                } else {
                    script[0].clone()
                }
            };
            let (archive, limit, content) = match behaviour {
                Behaviour::Sends(limit) => (self.archive.clone(), limit, "content"),
                Behaviour::SendsOtherBytes(other) => (other, ALL, "content"),
                Behaviour::SendsOtherImage => (self.archive.clone(), ALL, "other"),
                Behaviour::Refuses(refused) => return Err(refused),
            };
            let chunks: Vec<Result<Bytes, BoxError>> = archive
                .chunks(777)
                .map(|chunk| Ok(Bytes::copy_from_slice(chunk)))
                .collect();
            let size_bytes = archive.len() as u64;
            let bytes = resume(Box::pin(stream::iter(chunks)), offset, prefix).await;
            let bytes = bytes.map_err(|error| match error {
                ResumeError::PrefixMismatch => Refused::PrefixMismatch,
                ResumeError::Engine(_) => Refused::NotHeld,
            })?;
            let is_cut = limit < usize::try_from(size_bytes - offset).unwrap();
            let mut left = limit;
            let cut = bytes.map(move |chunk| {
                let chunk = chunk?;
                if left == 0 {
                    return Err("cut".into());
                }
                let length = left.min(chunk.len());
                left -= length;
                Ok(chunk.slice(..length))
            });
            Ok(ArchivePart {
                node: format!("pi-{holder}"),
                content: content.to_owned(),
                size_bytes,
                bytes: Box::pin(cut.chain(stream::iter(is_cut.then(|| Err("cut".into()))))),
            })
        }
    }

    async fn run_copy(fakes: &FakeHolders) -> Result<(Vec<u8>, Copied), CopyError<String>> {
        let load = |archive: Bytestream| async {
            let chunks: Result<Vec<Bytes>, BoxError> = archive.try_collect().await;
            chunks
                .map(|chunks| chunks.concat())
                .map_err(|error| error.to_string())
        };
        copy(fakes, load, &ignore_progress).await
    }

    #[tokio::test(start_paused = true)]
    async fn archive_is_copied_completely() {
        let fakes = fakes(&[(1, &[Behaviour::Sends(ALL)])]);
        let (bytes, copied) = run_copy(&fakes).await.unwrap();
        assert_eq!(bytes, fakes.archive);
        assert_eq!(copied.content, "content");
    }

    #[tokio::test(start_paused = true)]
    async fn interrupted_transfer_resumes_from_another_node() {
        let cuts = [
            Behaviour::Sends(5000),
            Behaviour::Sends(777),
            Behaviour::Sends(ALL),
        ];
        let fakes = fakes(&[(1, &cuts), (2, &[Behaviour::Sends(10_000)])]);
        let (bytes, _) = run_copy(&fakes).await.unwrap();
        assert_eq!(bytes, fakes.archive);
        let requests = fakes.requests.lock().clone();
        assert_eq!(
            requests,
            [
                (node(1), 0),
                (node(2), 5000),
                (node(1), 15_000),
                (node(2), 15_777),
                (node(1), 25_777)
            ]
        );
    }

    #[tokio::test(start_paused = true)]
    async fn node_that_cannot_export_is_skipped() {
        let unable = [Behaviour::Refuses(Refused::CannotExport(
            "no layers".to_owned().into(),
        ))];
        let one_can = fakes(&[(1, &unable), (2, &[Behaviour::Sends(ALL)])]);
        assert_eq!(run_copy(&one_can).await.unwrap().0, one_can.archive);
        let none_can = fakes(&[(1, &unable), (2, &unable)]);
        assert_eq!(run_copy(&none_can).await.unwrap_err().to_string(), "no layers");
        assert_eq!(none_can.requests.lock().len(), 2);
    }

    #[tokio::test(start_paused = true)]
    async fn archives_with_different_bytes_are_never_mixed() {
        let other = vec![7; 30_000];
        let fakes = fakes(&[
            (1, &[Behaviour::Sends(5000), Behaviour::Sends(ALL)]),
            (2, &[Behaviour::SendsOtherBytes(other)]),
        ]);
        let (bytes, _) = run_copy(&fakes).await.unwrap();
        assert_eq!(
            bytes, fakes.archive,
            "the copy should restart without mixing archives"
        );
    }

    #[tokio::test(start_paused = true)]
    async fn node_with_a_different_image_is_skipped() {
        let fakes = fakes(&[
            (1, &[Behaviour::Sends(5000), Behaviour::Sends(ALL)]),
            (2, &[Behaviour::SendsOtherImage]),
        ]);
        assert_eq!(run_copy(&fakes).await.unwrap().0, fakes.archive);
    }

    #[tokio::test(start_paused = true)]
    async fn busy_responses_do_not_count_towards_the_failure_limit() {
        let mut script = vec![Behaviour::Refuses(Refused::Busy); 100];
        script.push(Behaviour::Sends(ALL));
        let fakes = fakes(&[(1, &script)]);
        assert_eq!(run_copy(&fakes).await.unwrap().0, fakes.archive);
    }

    #[tokio::test(start_paused = true)]
    async fn transfer_fails_with_a_reason_if_no_node_sends_the_image() {
        let gone = Behaviour::Refuses(Refused::Failed("pi-1 cannot be reached".into()));
        let refused = run_copy(&fakes(&[(1, &[gone])])).await.unwrap_err();
        assert_eq!(refused.to_string(), "pi-1 cannot be reached");
        let no_holders = run_copy(&fakes(&[])).await.unwrap_err();
        assert_eq!(no_holders.to_string(), "no running node has it");
    }

    #[tokio::test(start_paused = true)]
    async fn engine_error_aborts_the_transfer() {
        let fakes = fakes(&[(1, &[Behaviour::Sends(ALL)])]);
        let load = |mut archive: Bytestream| async move {
            archive.next().await;
            Err::<(), _>("the card is full".to_owned())
        };
        let error = copy(&fakes, load, &ignore_progress).await.unwrap_err();
        assert!(matches!(error, CopyError::Engine(reason) if reason == "the card is full"));
    }

    proptest::proptest! {
        #[test]
        fn engine_receives_each_byte_once_despite_interruptions(cuts in proptest::collection::vec(1..30_000_usize, 0..12)) {
            let runtime = tokio::runtime::Builder::new_current_thread()
                .enable_time()
                .start_paused(true)
                .build()
                .unwrap();
            let (odd, even): (Vec<_>, Vec<_>) = cuts.iter().enumerate().partition(|(n, _)| n % 2 == 1);
            let script = |cuts: Vec<(usize, &usize)>| {
                let cuts = cuts.into_iter().map(|(_, cut)| Behaviour::Sends(*cut));
                cuts.chain([Behaviour::Sends(ALL)]).collect::<Vec<_>>()
            };
            let (odd, even) = (script(odd), script(even));
            let fakes = fakes(&[(1, &odd), (2, &even)]);
            let (bytes, _) = runtime.block_on(run_copy(&fakes)).unwrap();
            assert!(bytes == fakes.archive);
        }
    }
}
