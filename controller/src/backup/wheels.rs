//! Writes wheels and data files to a backup and reads them back, in chunks that fit a small Pi's memory.

use std::{fs::File, sync::Arc};

use cluster::kv::Value;
use tokio::{io::AsyncReadExt as _, sync::mpsc, task::spawn_blocking};
use tracing::warn;

use super::{Backups, Record, file::PassphraseKey, restore::records};
use crate::{http::ApiError, packages::Packages};

const PIECE: u64 = 256 << 10;

/// Reads one file as a sequence of chunk records.
pub(super) struct Pieces(Option<tokio::fs::File>);

impl Pieces {
    /// Opens a file. A missing file yields no records, so that the rest of the backup still succeeds.
    pub(super) async fn of(packages: &Packages, sha256: &str) -> Self {
        let file = packages.open_file(sha256).await;
        if file.is_none() {
            warn!(sha256, "no controller has this file, so the backup lacks it");
        }
        Self(file)
    }

    /// Returns the next record. The last one is empty.
    pub(super) async fn next(&mut self) -> Option<Record> {
        let mut piece = Vec::new();
        let read = self.0.as_mut()?.take(PIECE).read_to_end(&mut piece).await;
        if !matches!(read, Ok(1..)) {
            piece.clear();
            self.0 = None;
        }
        Some(Record::WheelPiece(Value::from(&piece[..])))
    }
}

impl Backups {
    /// Stores the wheels and data files from `file`, which has already been validated. Each is named after its hash.
    pub(super) async fn store_wheels(&self, file: Arc<File>, key: PassphraseKey) -> Result<(), ApiError> {
        let (give, mut take) = mpsc::channel(2);
        spawn_blocking(move || {
            for (_, record) in records(&file, &key).into_iter().flatten().map_while(Result::ok) {
                if let Record::WheelPiece(piece) = record
                    && give.blocking_send(piece).is_err()
                {
                    return;
                }
            }
        });
        while let Some(mut piece) = take.recv().await {
            let mut incoming = self.packages.begin_file().await?;
            while !piece.bytes().is_empty() {
                incoming.add(piece.bytes()).await?;
                let Some(next) = take.recv().await else {
                    return Ok(());
                };
                piece = next;
            }
            self.packages.keep_file(incoming).await?;
        }
        Ok(())
    }
}
