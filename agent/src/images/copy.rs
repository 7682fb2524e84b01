//! Copies an image from the nodes that have it.
//!
//! The engine loads the archive as it arrives. If the connection breaks, the engine waits while the rest is requested
//! from any holder, which first verifies that its archive starts with the same bytes.

use std::time::{Duration, Instant};

use api::{Message, NodeId, message, text::hex};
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
const PIECES: usize = 16;

/// The time after which a stalled transfer fails.
const STALL: Duration = Duration::from_secs(60);

/// The number of consecutive failures after which the copy is abandoned. The replica's start is retried later.
const MAX_FAILURES: u32 = 8;

/// The initial and maximum delay after a failure. The delay doubles each time.
const PAUSE: (Duration, Duration) = (Duration::from_millis(200), Duration::from_secs(5));

/// The delay before retrying a node that is busy sending the image to others.
const BUSY_PAUSE: Duration = Duration::from_secs(1);

/// The maximum number of attempts from the first byte. A copy restarts when no node can resume it.
const MAX_BEGINNINGS: u32 = 3;

/// The minimum interval between progress reports, and their minimum step in percent.
const TELL: (Duration, u64) = (Duration::from_secs(1), 5);

/// The part of an archive that starts at a given offset.
pub struct ArchivePart {
    /// Name of the node that sends it.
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
        f.debug_struct("Part")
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
    /// The node's archive starts with different bytes.
    Differs,
    /// The node is unreachable, or its engine failed.
    Failed(Message),
}

/// The nodes that hold one image.
pub trait Holders: Send + Sync {
    /// Returns the current holders, in the order in which to try them.
    fn now(&self) -> Vec<NodeId>;

    /// Requests the archive from `holder`, starting at `offset`. The preceding bytes must have the given SHA-256.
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
enum Ended {
    /// The archive has to be restarted.
    Differs,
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
    for _ in 0..MAX_BEGINNINGS {
        let (give, take) = mpsc::channel(PIECES);
        let taken = stream::unfold(take, |mut take| async move {
            let piece: Result<Bytes, BoxError> = take.recv().await?;
            Some((piece, take))
        });
        let mut copied = Copied::default();
        let (fed, loaded) = tokio::join!(feed(holders, give, &mut copied, progress), load(Box::pin(taken)));
        match (fed, loaded) {
            (Ok(()), Ok(loaded)) => return Ok((loaded, copied)),
            (Err(Ended::Differs), _) => info!("no node can resume the transfer; starting again"),
            (Err(Ended::GaveUp(reason)), _) => return Err(CopyError::GaveUp(reason)),
            (Ok(()) | Err(Ended::Closed), Err(error)) => return Err(CopyError::Engine(error)),
            (Err(Ended::Closed), Ok(_)) => {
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
    give: mpsc::Sender<Result<Bytes, BoxError>>,
    copied: &mut Copied,
    progress: &(dyn Fn(&str, u64) + Send + Sync),
) -> Result<(), Ended> {
    let ended = feed_all(holders, &give, copied, progress).await;
    if ended.is_err() {
        // The receiver is gone if the engine finished first.
        _ = give.send(Err("the archive is incomplete".into())).await;
    }
    ended
}

async fn feed_all(
    holders: &impl Holders,
    give: &mpsc::Sender<Result<Bytes, BoxError>>,
    copied: &mut Copied,
    progress: &(dyn Fn(&str, u64) + Send + Sync),
) -> Result<(), Ended> {
    let mut hash = Sha256::new();
    let mut sent = 0_u64;
    let mut failures = 0;
    let mut turn = 0;
    let mut teller = ProgressReporter::new(progress);
    loop {
        let all = holders.now();
        let why = match all.get(turn % all.len().max(1)) {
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
                            match timeout(STALL, part.bytes.next()).await {
                                Ok(None) => return Ok(()),
                                Ok(Some(Ok(piece))) => {
                                    hash.update(&piece);
                                    sent += u64::try_from(piece.len()).unwrap_or(0);
                                    failures = 0;
                                    give.send(Ok(piece)).await.map_err(|_| Ended::Closed)?;
                                    teller.tell(&part.node, sent, part.size_bytes);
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
                        turn += 1;
                        sleep(BUSY_PAUSE).await;
                        continue;
                    }
                    Err(Refused::Differs) => return Err(Ended::Differs),
                    Err(Refused::NotHeld) => message!("images.copy-gone", "the node no longer has it"),
                    Err(Refused::Failed(why)) => why,
                }
            }
        };
        if give.is_closed() {
            return Err(Ended::Closed);
        }
        turn += 1;
        failures += 1;
        if failures >= MAX_FAILURES {
            return Err(Ended::GaveUp(why));
        }
        info!(%why, at = sent, "copying an image was interrupted");
        sleep(PAUSE.0.saturating_mul(1 << failures.min(16)).min(PAUSE.1)).await;
    }
}

/// Reports progress, at a limited rate.
struct ProgressReporter<'a> {
    progress: &'a (dyn Fn(&str, u64) + Send + Sync),
    told: Option<(u64, Instant)>,
}

impl<'a> ProgressReporter<'a> {
    fn new(progress: &'a (dyn Fn(&str, u64) + Send + Sync)) -> Self {
        Self { progress, told: None }
    }

    fn tell(&mut self, node: &str, sent: u64, of: u64) {
        let percent = (sent.saturating_mul(100) / of.max(1)).min(99);
        let worth_it = self
            .told
            .is_none_or(|(told, when)| percent >= told + TELL.1 && when.elapsed() >= TELL.0);
        if worth_it {
            self.told = Some((percent, Instant::now()));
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

    /// Holders of one archive, each with its own faults.
    struct Fakes {
        archive: Vec<u8>,
        /// The holders' behaviour at each request; the last one is repeated.
        scripts: Mutex<Vec<(NodeId, Vec<Does>)>>,
        asked: Mutex<Vec<(NodeId, u64)>>,
    }

    #[derive(Clone)]
    enum Does {
        /// Sends this many bytes, then disconnects unless the archive is complete.
        Gives(usize),
        Refuses(Refused),
        /// Sends entirely different bytes.
        GivesOther(Vec<u8>),
        /// Sends an image with other content.
        IsOther,
    }

    const ALL: usize = usize::MAX;

    fn quietly(_: &str, _: u64) {}

    fn node(number: u128) -> NodeId {
        NodeId::from_number(number)
    }

    fn fakes(scripts: &[(u128, &[Does])]) -> Fakes {
        let scripts = scripts
            .iter()
            .map(|(number, does)| (node(*number), does.to_vec()));
        Fakes {
            archive: (0..10_000_u32).flat_map(u32::to_le_bytes).collect(),
            scripts: Mutex::new(scripts.collect()),
            asked: Mutex::default(),
        }
    }

    impl Holders for Fakes {
        fn now(&self) -> Vec<NodeId> {
            self.scripts.lock().iter().map(|(node, _)| *node).collect()
        }

        async fn open(&self, holder: NodeId, offset: u64, prefix: &str) -> Result<ArchivePart, Refused> {
            self.asked.lock().push((holder, offset));
            let does = {
                let mut scripts = self.scripts.lock();
                let (_, script) = scripts.iter_mut().find(|(node, _)| *node == holder).unwrap();
                if script.len() > 1 {
                    script.remove(0)
                } else {
                    script[0].clone()
                }
            };
            let (archive, limit, content) = match does {
                Does::Gives(limit) => (self.archive.clone(), limit, "content"),
                Does::GivesOther(other) => (other, ALL, "content"),
                Does::IsOther => (self.archive.clone(), ALL, "other"),
                Does::Refuses(refused) => return Err(refused),
            };
            let pieces: Vec<Result<Bytes, BoxError>> = archive
                .chunks(777)
                .map(|piece| Ok(Bytes::copy_from_slice(piece)))
                .collect();
            let size_bytes = archive.len() as u64;
            let bytes = resume(Box::pin(stream::iter(pieces)), offset, prefix).await;
            let bytes = bytes.map_err(|error| match error {
                ResumeError::Differs => Refused::Differs,
                ResumeError::Engine(_) => Refused::NotHeld,
            })?;
            let is_cut = limit < usize::try_from(size_bytes - offset).unwrap();
            let mut left = limit;
            let cut = bytes.map(move |piece| {
                let piece = piece?;
                if left == 0 {
                    return Err("cut".into());
                }
                let given = left.min(piece.len());
                left -= given;
                Ok(piece.slice(..given))
            });
            Ok(ArchivePart {
                node: format!("pi-{holder}"),
                content: content.to_owned(),
                size_bytes,
                bytes: Box::pin(cut.chain(stream::iter(is_cut.then(|| Err("cut".into()))))),
            })
        }
    }

    async fn copied(fakes: &Fakes) -> Result<(Vec<u8>, Copied), CopyError<String>> {
        let load = |archive: Bytestream| async {
            let pieces: Result<Vec<Bytes>, BoxError> = archive.try_collect().await;
            pieces
                .map(|pieces| pieces.concat())
                .map_err(|error| error.to_string())
        };
        copy(fakes, load, &quietly).await
    }

    #[tokio::test(start_paused = true)]
    async fn an_archive_is_copied_completely() {
        let fakes = fakes(&[(1, &[Does::Gives(ALL)])]);
        let (bytes, copied) = copied(&fakes).await.unwrap();
        assert_eq!(bytes, fakes.archive);
        assert_eq!(copied.content, "content");
    }

    #[tokio::test(start_paused = true)]
    async fn an_interrupted_copy_resumes_from_any_holder() {
        let cuts = [Does::Gives(5000), Does::Gives(777), Does::Gives(ALL)];
        let fakes = fakes(&[(1, &cuts), (2, &[Does::Gives(10_000)])]);
        let (bytes, _) = copied(&fakes).await.unwrap();
        assert_eq!(bytes, fakes.archive);
        let asked = fakes.asked.lock().clone();
        assert_eq!(
            asked,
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
    async fn a_holder_with_different_bytes_does_not_resume_the_copy() {
        let other = vec![7; 30_000];
        let fakes = fakes(&[
            (1, &[Does::Gives(5000), Does::Gives(ALL)]),
            (2, &[Does::GivesOther(other)]),
        ]);
        let (bytes, _) = copied(&fakes).await.unwrap();
        assert_eq!(
            bytes, fakes.archive,
            "the copy should restart without mixing archives"
        );
    }

    #[tokio::test(start_paused = true)]
    async fn a_holder_with_a_different_image_is_skipped() {
        let fakes = fakes(&[(1, &[Does::Gives(5000), Does::Gives(ALL)]), (2, &[Does::IsOther])]);
        assert_eq!(copied(&fakes).await.unwrap().0, fakes.archive);
    }

    #[tokio::test(start_paused = true)]
    async fn a_busy_holder_is_retried_without_counting_a_failure() {
        let mut script = vec![Does::Refuses(Refused::Busy); 100];
        script.push(Does::Gives(ALL));
        let fakes = fakes(&[(1, &script)]);
        assert_eq!(copied(&fakes).await.unwrap().0, fakes.archive);
    }

    #[tokio::test(start_paused = true)]
    async fn the_copy_fails_with_a_reason_if_no_holder_sends_the_image() {
        let gone = Does::Refuses(Refused::Failed("pi-1 cannot be reached".into()));
        let refused = copied(&fakes(&[(1, &[gone])])).await.unwrap_err();
        assert_eq!(refused.to_string(), "pi-1 cannot be reached");
        let nobody = copied(&fakes(&[])).await.unwrap_err();
        assert_eq!(nobody.to_string(), "no running node has it");
    }

    #[tokio::test(start_paused = true)]
    async fn an_engine_error_ends_the_copy() {
        let fakes = fakes(&[(1, &[Does::Gives(ALL)])]);
        let load = |mut archive: Bytestream| async move {
            archive.next().await;
            Err::<(), _>("the card is full".to_owned())
        };
        let error = copy(&fakes, load, &quietly).await.unwrap_err();
        assert!(matches!(error, CopyError::Engine(reason) if reason == "the card is full"));
    }

    proptest::proptest! {
        #[test]
        fn the_engine_receives_each_byte_once_despite_any_interruptions(cuts in proptest::collection::vec(1..30_000_usize, 0..12)) {
            let runtime = tokio::runtime::Builder::new_current_thread()
                .enable_time()
                .start_paused(true)
                .build()
                .unwrap();
            let (odd, even): (Vec<_>, Vec<_>) = cuts.iter().enumerate().partition(|(n, _)| n % 2 == 1);
            let script = |cuts: Vec<(usize, &usize)>| {
                let cuts = cuts.into_iter().map(|(_, cut)| Does::Gives(*cut));
                cuts.chain([Does::Gives(ALL)]).collect::<Vec<_>>()
            };
            let (odd, even) = (script(odd), script(even));
            let fakes = fakes(&[(1, &odd), (2, &even)]);
            let (bytes, _) = runtime.block_on(copied(&fakes)).unwrap();
            assert!(bytes == fakes.archive);
        }
    }
}
