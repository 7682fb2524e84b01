//! Resumes an interrupted image transfer, by exporting the image again and verifying the part that was already sent.

use api::text::hex;
use bytes::{Buf, Bytes};
use futures_util::StreamExt;
use sha2::{Digest, Sha256};
use transport::BoxError;

use super::Bytestream;

/// Why an archive transfer cannot be resumed.
#[derive(Debug, thiserror::Error)]
pub enum ResumeError {
    /// The archive differs from the bytes already received, so the transfer must restart.
    #[error("the start of the archive has changed")]
    PrefixMismatch,
    /// The engine failed.
    #[error("the engine cannot export the image")]
    Engine(#[source] BoxError),
}

/// Skips the first `offset` bytes of `archive`, after verifying that `prefix` is their SHA-256 in hexadecimal. A given
/// engine always exports the same bytes for an image, but different engines may export different bytes.
///
/// # Errors
/// Fails if the bytes differ or the engine fails.
pub async fn resume(mut archive: Bytestream, offset: u64, prefix: &str) -> Result<Bytestream, ResumeError> {
    let mut hash = Sha256::new();
    let mut left = offset;
    let mut rest = Bytes::new();
    while left > 0 {
        let Some(chunk) = archive.next().await else {
            return Err(ResumeError::PrefixMismatch);
        };
        let mut chunk = chunk.map_err(ResumeError::Engine)?;
        let skipped = usize::try_from(left).unwrap_or(usize::MAX).min(chunk.len());
        hash.update(&chunk[..skipped]);
        chunk.advance(skipped);
        left -= u64::try_from(skipped).unwrap_or(left);
        rest = chunk;
    }
    if offset > 0 && hex(&hash.finalize()) != prefix {
        return Err(ResumeError::PrefixMismatch);
    }
    let first = (!rest.is_empty()).then_some(Ok(rest));
    Ok(Box::pin(futures_util::stream::iter(first).chain(archive)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures_util::{TryStreamExt, stream};

    fn archive(chunks: &[&'static str]) -> Bytestream {
        let chunks: Vec<_> = chunks
            .iter()
            .map(|chunk| Ok(Bytes::from_static(chunk.as_bytes())))
            .collect();
        Box::pin(stream::iter(chunks))
    }

    fn sha256(text: &str) -> String {
        hex(&Sha256::digest(text))
    }

    async fn read_to_string(archive: Bytestream) -> String {
        let chunks: Vec<Bytes> = archive.try_collect().await.unwrap();
        chunks
            .iter()
            .map(|chunk| std::str::from_utf8(chunk).unwrap())
            .collect()
    }

    #[tokio::test]
    async fn export_resumes_at_any_offset() {
        let text = "hello, bramble";
        for cut in 0..=text.len() {
            let rest = resume(
                archive(&["hel", "lo, b", "ramble"]),
                cut as u64,
                &sha256(&text[..cut]),
            )
            .await
            .unwrap();
            assert_eq!(read_to_string(rest).await, text[cut..]);
        }
    }

    #[tokio::test]
    async fn resuming_fails_if_the_bytes_already_sent_differ() {
        let other = resume(archive(&["hello"]), 3, &sha256("hal")).await;
        assert!(matches!(other, Err(ResumeError::PrefixMismatch)));
        let shorter = resume(archive(&["he"]), 3, &sha256("hel")).await;
        assert!(matches!(shorter, Err(ResumeError::PrefixMismatch)));
    }
}
