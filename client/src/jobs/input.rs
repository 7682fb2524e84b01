//! Streams a job's items from standard input.

use std::{
    io,
    sync::{Arc, OnceLock},
};

use api::jobs::MAX_ITEM_BYTES;
use bytes::Bytes;
use clap::ValueEnum;
use futures_util::{Stream, stream};
use tokio::io::{AsyncBufRead, AsyncBufReadExt, AsyncReadExt, BufReader};

use super::progress::ItemCounter;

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

/// Streams standard input as the request body. A read error ends the stream cleanly, so that earlier items still get
/// their results.
pub(super) fn read(format: Format, end: InputResult) -> impl Stream<Item = Bytes> {
    let input = BufReader::with_capacity(64 << 10, tokio::io::stdin());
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
