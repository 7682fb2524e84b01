//! Framing of messages on a stream: the length in four bytes, big-endian, then the message.

use std::io;

use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};

/// The size limit for the first message, which is typically about 100 bytes.
pub(super) const MAX_HELLO_BYTES: usize = 1 << 10;

/// The size limit for later messages, which hold node facts, a certificate request or a few addresses.
pub(super) const MAX_MESSAGE_BYTES: usize = 16 << 10;

/// Reads one message of at most `max_bytes`. Memory is allocated only as data arrives.
pub(super) async fn read(stream: &mut (impl AsyncRead + Unpin), max_bytes: usize) -> io::Result<Vec<u8>> {
    let length = stream.read_u32().await?;
    let length = usize::try_from(length).unwrap_or(usize::MAX);
    if length > max_bytes {
        return Err(io::Error::new(
            io::ErrorKind::InvalidData,
            format!("a message of {length} bytes is longer than the limit of {max_bytes}"),
        ));
    }
    let mut message = Vec::new();
    stream.take(length as u64).read_to_end(&mut message).await?;
    if message.len() < length {
        return Err(io::ErrorKind::UnexpectedEof.into());
    }
    Ok(message)
}

/// Writes one message.
pub(super) async fn write(stream: &mut (impl AsyncWrite + Unpin), message: &[u8]) -> io::Result<()> {
    let length = u32::try_from(message.len()).map_err(io::Error::other)?;
    stream.write_u32(length).await?;
    stream.write_all(message).await?;
    stream.flush().await
}
