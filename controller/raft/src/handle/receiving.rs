//! Reassembles the leader's chunked transfers (`network::chunks`). Snapshots are assembled on disk, and append requests
//! in memory.

use std::sync::Arc;

use api::NodeId;
use bytes::Bytes;
use openraft::alias::{SnapshotOf, VoteOf};

use super::{
    CallError, RaftHandle,
    server::{read, stopped},
};
use crate::{
    log::StoreError,
    machine::{IncomingFile, SnapshotData, Source, Stored},
    network::{Content, MAX_CALL_BYTES, PieceAnswer, PieceHeader, call},
    types::{Machine, Types},
};

/// The transfer in progress. There is only one, because a leader sends one thing at a time.
pub(super) struct Incoming<M: Machine> {
    /// The expected header of the next chunk.
    expected: PieceHeader<M>,
    received: Received<M>,
}

enum Received<M: Machine> {
    Append(Vec<u8>),
    Snapshot(IncomingFile),
    /// The snapshot was installed with this vote. It is kept in case the leader missed the response.
    Installed(VoteOf<Types<M>>),
}

impl<M: Machine> RaftHandle<M> {
    /// Handles [`call::CHUNK`].
    pub(super) async fn receive(&self, from: NodeId, mut body: Bytes) -> Result<PieceAnswer<M>, CallError> {
        let line = body.iter().position(|byte| *byte == b'\n');
        let line = body.split_to(line.map_or(body.len(), |end| end + 1));
        let header: PieceHeader<M> = read(call::PIECE, &line)?;
        self.check_vote(from, call::PIECE, &header.vote)?;
        let limit = match header.content {
            Content::Append { .. } => MAX_CALL_BYTES as u64,
            Content::Snapshot { .. } => u32::MAX.into(),
        };
        if header.total > limit || header.offset.saturating_add(body.len() as u64) > header.total {
            return Err(CallError::BadPiece);
        }
        // A former leader must not interrupt its successor's transfer. It learns of the election through its heartbeats.
        if self.inner.log.memory().vote.is_some_and(|own| own > header.vote) {
            return Err(CallError::Deposed);
        }
        // Use a separate task, so that a slow card's work is not lost when the leader stops waiting.
        let handle = self.clone();
        let work = tokio::spawn(async move { handle.add_piece(from, header, body).await });
        work.await.map_err(stopped)?
    }

    async fn add_piece(
        &self,
        from: NodeId,
        header: PieceHeader<M>,
        piece: Bytes,
    ) -> Result<PieceAnswer<M>, CallError> {
        let mut slot = self.inner.incoming.lock().await;
        if let Some(reason) = self.inner.news.stopped.borrow().clone() {
            return Err(CallError::Fatal { reason });
        }
        let is_same = |it: &Incoming<M>| {
            let known = &it.expected;
            (known.vote, known.content, known.total) == (header.vote, header.content, header.total)
        };
        let offset = header.offset;
        let Incoming {
            mut expected,
            mut received,
        } = match slot.take().filter(is_same) {
            Some(incoming) => incoming,
            None => self.begin_transfer(header).await?,
        };
        if offset == expected.offset {
            expected.offset += piece.len() as u64;
            received = self.store_piece(received, offset, piece).await?;
        }
        let answer = match received {
            Received::Installed(vote) => PieceAnswer::Installed { vote },
            Received::Append(body) if expected.offset == expected.total => {
                drop(slot);
                return self.append(from, &body).await.map(PieceAnswer::Appended);
            }
            Received::Snapshot(file) if expected.offset == expected.total => {
                let Some(vote) = self.install(from, expected.vote, file).await? else {
                    return Ok(PieceAnswer::Damaged);
                };
                received = Received::Installed(vote);
                PieceAnswer::Installed { vote }
            }
            _ => PieceAnswer::Continue {
                offset: expected.offset,
            },
        };
        *slot = Some(Incoming { expected, received });
        Ok(answer)
    }

    async fn begin_transfer(&self, header: PieceHeader<M>) -> Result<Incoming<M>, CallError> {
        let (content, total) = (header.content, header.total);
        let received = self.inner.snapshots.on_disk(move |snapshots| match content {
            Content::Append { .. } => snapshots.remove_incoming().map(|()| Received::Append(Vec::new())),
            Content::Snapshot { .. } => snapshots.create_incoming(total).map(Received::Snapshot),
        });
        Ok(Incoming {
            expected: PieceHeader { offset: 0, ..header },
            received: received.await?,
        })
    }

    async fn store_piece(
        &self,
        mut received: Received<M>,
        offset: u64,
        piece: Bytes,
    ) -> Result<Received<M>, StoreError> {
        match received {
            Received::Append(ref mut body) => body.extend_from_slice(&piece),
            Received::Snapshot(mut file) => {
                let written = self.inner.snapshots.on_disk(move |snapshots| {
                    // The card may be full, and the log needs the space.
                    let written = file.write_at(offset, &piece);
                    written.inspect_err(|_| _ = snapshots.remove_incoming())?;
                    Ok(file)
                });
                received = Received::Snapshot(written.await?);
            }
            Received::Installed(_) => {}
        }
        Ok(received)
    }

    /// Hands the complete snapshot in `file` to Raft, and returns this member's vote; `None` if the file is damaged.
    async fn install(
        &self,
        from: NodeId,
        vote: VoteOf<Types<M>>,
        file: IncomingFile,
    ) -> Result<Option<VoteOf<Types<M>>>, CallError> {
        let snapshots = &self.inner.snapshots;
        let installed = match snapshots.on_disk(|snapshots| snapshots.load_incoming(file)).await {
            Ok(Stored { meta, state }) => {
                let snapshot = SnapshotData(Source::Incoming(Arc::new(state)));
                let snapshot = SnapshotOf::<Types<M>, _> { meta, snapshot };
                let answer = self.inner.raft.install_full_snapshot(vote, snapshot).await;
                Ok(Some(answer.map_err(stopped)?.vote))
            }
            Err(StoreError::Damaged { .. }) => Ok(None),
            Err(StoreError::Unreadable { source, .. }) => Err(self.not_understood(from, call::PIECE, source)),
            Err(error) => Err(error.into()),
        };
        // The file still exists unless Raft installed it.
        snapshots.on_disk(|snapshots| snapshots.remove_incoming()).await?;
        installed
    }
}
