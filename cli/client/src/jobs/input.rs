//! Streams a job's items from a file or standard input.

use std::{
    io,
    path::Path,
    sync::{Arc, OnceLock},
};

use api::jobs::MAX_ITEM_BYTES;
use bytes::Bytes;
use clap::ValueEnum;
use futures_util::{Stream, stream};
use tokio::io::{AsyncBufRead, AsyncBufReadExt, AsyncRead, AsyncReadExt, BufReader};

use super::progress::ItemCounter;
use crate::failure::Failure;

/// The format of the input.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(super) enum Format {
    /// A JSON array, or one JSON value per line
    Json,
    /// One JSON value per line, even if it is an array
    JsonLines,
    /// Plain text, with one item per line
    Text,
}

/// Holds the number of items once the input has ended, or the error that stopped the reading.
pub(super) type InputResult = Arc<OnceLock<io::Result<u64>>>;

/// The source of the items.
pub(super) type Input = BufReader<Box<dyn AsyncRead + Send + Unpin>>;

/// Opens `file`, or else standard input.
pub(super) async fn open(file: Option<&Path>) -> Result<Input, Failure> {
    const BYTE_ORDER_MARK: &[u8] = "\u{feff}".as_bytes();
    let buffered = |source: Box<dyn AsyncRead + Send + Unpin>| Input::with_capacity(64 << 10, source);
    let Some(file) = file else {
        return Ok(buffered(Box::new(tokio::io::stdin())));
    };
    let unreadable = |error| Failure::unreadable(file, &error);
    let mut input = buffered(Box::new(tokio::fs::File::open(file).await.map_err(unreadable)?));
    // Windows PowerShell starts every UTF-8 file with this mark.
    if input
        .fill_buf()
        .await
        .map_err(unreadable)?
        .starts_with(BYTE_ORDER_MARK)
    {
        input.consume(BYTE_ORDER_MARK.len());
    }
    Ok(input)
}

/// Streams `input` as the request body. A read error ends the stream cleanly, so that earlier items still get
/// their results.
pub(super) fn read(input: Input, format: Format, end: InputResult) -> impl Stream<Item = Bytes> {
    stream::unfold(
        (input, ItemCounter::default(), end),
        move |(mut input, mut counter, end)| async move {
            let chunk = match format {
                Format::Text => quoted_line(&mut input, counter.lines() + 1).await,
                Format::Json | Format::JsonLines => chunk(&mut input).await,
            };
            match chunk {
                Ok(chunk) if !chunk.is_empty() => {
                    counter.add(&chunk);
                    Some((chunk.into(), (input, counter, end)))
                }
                last => {
                    let array = counter.array_length().filter(|_| format == Format::Json);
                    _ = end.set(last.map(|_| array.unwrap_or(counter.lines())));
                    None
                }
            }
        },
    )
}

async fn chunk(input: &mut (impl AsyncBufRead + Unpin)) -> io::Result<Vec<u8>> {
    let chunk = input.fill_buf().await?.to_vec();
    input.consume(chunk.len());
    Ok(chunk)
}

/// Reads line `number` and converts it to a JSON line. Returns an empty buffer at the end of the input.
async fn quoted_line(input: &mut (impl AsyncBufRead + Unpin), number: u64) -> io::Result<Vec<u8>> {
    let mut line = Vec::new();
    input
        .take(MAX_ITEM_BYTES as u64 + 1)
        .read_until(b'\n', &mut line)
        .await?;
    if line.len() > MAX_ITEM_BYTES {
        return Err(io::Error::other(format!(
            "line {number} is longer than {} MiB; split it into smaller items",
            MAX_ITEM_BYTES >> 20
        )));
    }
    let text = str::from_utf8(&line).map_err(|_| {
        io::Error::other(format!(
            "line {number} is not valid UTF-8; save the input as UTF-8"
        ))
    })?;
    let Some(text) = text.trim_start_matches('\u{feff}').lines().next() else {
        return Ok(Vec::new());
    };
    let mut json = serde_json::to_vec(text)?;
    json.push(b'\n');
    Ok(json)
}
