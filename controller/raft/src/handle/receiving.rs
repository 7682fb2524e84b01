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
    machine::{IncomingFile, SnapshotData, Source, StoredSnapshot},
    network::{ChunkHeader, ChunkResponse, Content, MAX_CALL_BYTES, call},
    types::{Machine, Types},
};

/// The chunked transfer that is being received. There is at most one, because the leader sends only one snapshot or
/// append request at a time.
pub(super) struct Incoming<M: Machine> {
    /// The expected header of the next chunk.
    expected: ChunkHeader<M>,
    received: Received<M>,
}

enum Received<M: Machine> {
    Append(Vec<u8>),
    Snapshot(IncomingFile),
    /// The snapshot has been installed. The vote from the response is kept, so that it can be sent again if the leader
    /// missed it.
    Installed(VoteOf<Types<M>>),
}

impl<M: Machine> RaftHandle<M> {
    /// Handles [`call::CHUNK`].
    pub(super) async fn receive(&self, from: NodeId, mut body: Bytes) -> Result<ChunkResponse<M>, CallError> {
        let line = body.iter().position(|byte| *byte == b'\n');
        let line = body.split_to(line.map_or(body.len(), |end| end + 1));
        let header: ChunkHeader<M> = read(call::CHUNK, &line)?;
        self.check_vote(from, call::CHUNK, &header.vote)?;
        let limit = match header.content {
            Content::Append { .. } => MAX_CALL_BYTES as u64,
            Content::Snapshot { .. } => u32::MAX.into(),
        };
        if header.total > limit || header.offset.saturating_add(body.len() as u64) > header.total {
            return Err(CallError::BadChunk);
        }
        // Reject chunks from a former leader, so that they do not interrupt the new leader's transfer. The former
        // leader learns of the election from the responses to its heartbeats.
        if self
            .inner
            .log
            .metadata()
            .vote
            .is_some_and(|own| own > header.vote)
        {
            return Err(CallError::Deposed);
        }
        // Store the chunk in a separate task, so that a slow write still completes if the leader's request times out.
        let handle = self.clone();
        let work = tokio::spawn(async move { handle.add_chunk(from, header, body).await });
        work.await.map_err(stopped)?
    }

    async fn add_chunk(
        &self,
        from: NodeId,
        header: ChunkHeader<M>,
        chunk: Bytes,
    ) -> Result<ChunkResponse<M>, CallError> {
        let mut slot = self.inner.incoming.lock().await;
        if let Some(reason) = self.inner.status.stopped.borrow().clone() {
            return Err(CallError::Fatal { reason });
        }
        let is_same = |transfer: &Incoming<M>| {
            let known = &transfer.expected;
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
            expected.offset += chunk.len() as u64;
            received = self.store_chunk(received, offset, chunk).await?;
        }
        let response = match received {
            Received::Installed(vote) => ChunkResponse::Installed { vote },
            Received::Append(body) if expected.offset == expected.total => {
                drop(slot);
                return self.append(from, &body).await.map(ChunkResponse::Appended);
            }
            Received::Snapshot(file) if expected.offset == expected.total => {
                let Some(vote) = self.install(from, expected.vote, file).await? else {
                    return Ok(ChunkResponse::Damaged);
                };
                received = Received::Installed(vote);
                ChunkResponse::Installed { vote }
            }
            _ => ChunkResponse::Continue {
                offset: expected.offset,
            },
        };
        *slot = Some(Incoming { expected, received });
        Ok(response)
    }

    async fn begin_transfer(&self, header: ChunkHeader<M>) -> Result<Incoming<M>, CallError> {
        let (content, total) = (header.content, header.total);
        let received = self.inner.snapshots.on_disk(move |snapshots| match content {
            Content::Append { .. } => snapshots.remove_incoming().map(|()| Received::Append(Vec::new())),
            Content::Snapshot { .. } => snapshots.create_incoming(total).map(Received::Snapshot),
        });
        Ok(Incoming {
            expected: ChunkHeader { offset: 0, ..header },
            received: received.await?,
        })
    }

    async fn store_chunk(
        &self,
        mut received: Received<M>,
        offset: u64,
        chunk: Bytes,
    ) -> Result<Received<M>, StoreError> {
        match received {
            Received::Append(ref mut body) => body.extend_from_slice(&chunk),
            Received::Snapshot(mut file) => {
                let written = self.inner.snapshots.on_disk(move |snapshots| {
                    // If the write fails, delete the partial snapshot, because the SD card may be full and the log
                    // needs the space.
                    let written = file.write_at(offset, &chunk);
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
            Ok(StoredSnapshot { meta, state }) => {
                let snapshot = SnapshotData(Source::Incoming(Arc::new(state)));
                let snapshot = SnapshotOf::<Types<M>, _> { meta, snapshot };
                let response = self.inner.raft.install_full_snapshot(vote, snapshot).await;
                Ok(Some(response.map_err(stopped)?.vote))
            }
            Err(StoreError::Damaged { .. }) => Ok(None),
            Err(StoreError::Unreadable { source, .. }) => Err(self.decode_error(from, call::CHUNK, source)),
            Err(error) => Err(error.into()),
        };
        // Remove the received file, which is left over if Raft did not install it.
        snapshots.on_disk(|snapshots| snapshots.remove_incoming()).await?;
        installed
    }
}
