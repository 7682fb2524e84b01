//! Writes Python wheels and data files to a backup and reads them back, in chunks that fit a small Pi's memory.

use std::{fs::File, sync::Arc};

use cluster::kv::Value;
use tokio::{io::AsyncReadExt as _, sync::mpsc, task::spawn_blocking};
use tracing::warn;

use super::{Backups, Record, file::PassphraseKey, restore::records};
use crate::{http::ApiError, storage::Storage};

const CHUNK_BYTES: u64 = 256 << 10;

/// Reads one file as a sequence of chunk records.
pub(super) struct FileChunks(Option<tokio::fs::File>);

impl FileChunks {
    /// Opens a file. A missing file yields no records, so that the rest of the backup still succeeds.
    pub(super) async fn open(storage: &Storage, sha256: &str) -> Self {
        let file = storage.open_file(sha256).await;
        if file.is_none() {
            warn!(sha256, "no controller has this file, so the backup lacks it");
        }
        Self(file)
    }

    /// Returns the file's next chunk as a record. An empty chunk marks the end of the file.
    pub(super) async fn next(&mut self) -> Option<Record> {
        let mut chunk = Vec::new();
        let read = self.0.as_mut()?.take(CHUNK_BYTES).read_to_end(&mut chunk).await;
        if !matches!(read, Ok(1..)) {
            chunk.clear();
            self.0 = None;
        }
        Some(Record::WheelPiece(Value::from(&chunk[..])))
    }
}

impl Backups {
    /// Extracts the Python wheels and data files from the validated backup `file`, and stores each under its hash.
    pub(super) async fn store_wheels(&self, file: Arc<File>, key: PassphraseKey) -> Result<(), ApiError> {
        let (sender, mut receiver) = mpsc::channel(2);
        spawn_blocking(move || {
            for (_, record) in records(&file, &key).into_iter().flatten().map_while(Result::ok) {
                if let Record::WheelPiece(chunk) = record
                    && sender.blocking_send(chunk).is_err()
                {
                    return;
                }
            }
        });
        while let Some(mut chunk) = receiver.recv().await {
            let mut incoming = self.storage.begin_file().await?;
            while !chunk.bytes().is_empty() {
                incoming.add(chunk.bytes()).await?;
                let Some(next) = receiver.recv().await else {
                    return Ok(());
                };
                chunk = next;
            }
            self.storage.store_file(incoming).await?;
        }
        Ok(())
    }
}
