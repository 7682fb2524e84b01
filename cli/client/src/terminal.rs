//! Connects this program's standard streams and terminal to a [process on a node](api::streams).

use std::{future::pending, io};

use api::streams::{self, Kind, TerminalSize};
use futures_util::{StreamExt as _, TryStreamExt as _};
use http::{HeaderValue, Method, StatusCode, header};
use http_body_util::BodyExt as _;
use hyper_util::rt::TokioIo;
use serde::Serialize;
use terminal_size::{Height, Width, terminal_size_of};
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio_util::io::StreamReader;
use transport::frames;

use super::{
    connection::connect::Api,
    failure::{Exit, Failure},
    os::{self, RawMode, Resizes},
};
use crate::api_client::full_body;

/// Maximum number of bytes per read from standard input.
pub(super) const CHUNK_SIZE: usize = 60 << 10;

/// Selects which local streams are attached to the process. Output is always attached.
#[derive(Clone, Copy, Debug)]
pub(super) struct Attachment {
    pub(super) stdin: bool,
    pub(super) terminal: bool,
}

/// Returns the size of the user's terminal, or 80×24 if it is unknown.
pub(super) fn size() -> TerminalSize {
    let found = terminal_size_of(io::stdout()).or_else(|| terminal_size_of(io::stdin()));
    let (Width(columns), Height(rows)) = found.unwrap_or((Width(80), Height(24)));
    TerminalSize { rows, columns }
}

/// Posts `request` to a route that starts a process, stays connected until the process exits, and propagates its exit
/// code.
pub(super) async fn attach(
    api: &Api,
    path: &str,
    request: &impl Serialize,
    attachment: Attachment,
) -> Result<(), Failure> {
    let json = serde_json::to_vec(request).map_err(|error| Failure::failed(error.to_string()))?;
    let mut headers = frames::upgrade_headers();
    headers.insert(header::CONTENT_TYPE, HeaderValue::from_static("application/json"));
    let response = api.open(Method::POST, path, headers, full_body(json)).await?;
    let exit = match response.status() {
        StatusCode::SWITCHING_PROTOCOLS => {
            let connection = hyper::upgrade::on(response)
                .await
                .map_err(|_| connection_lost())?;
            let (reader, writer) = tokio::io::split(TokioIo::new(connection));
            let _raw = (attachment.terminal && attachment.stdin).then(RawMode::enter);
            tokio::select! {
                exit = receive(reader) => exit?,
                failure = send(writer, attachment) => return Err(failure),
                // Handle SIGTERM so that the terminal mode is restored on exit.
                () = os::terminated() => return Err(Failure::new(Exit::Process(143), "")),
            }
        }
        // A proxy has dropped the connection upgrade. A process without input does not need the upgrade, so read its
        // output from the response body.
        StatusCode::OK => {
            let body = response.into_body().into_data_stream();
            receive(StreamReader::new(body.map_err(io::Error::other))).await?
        }
        _ => return Err(api.refusal(response).await),
    };
    let message = exit.error.map(|error| error.text).unwrap_or_default();
    match u8::try_from(exit.code).unwrap_or(u8::MAX) {
        0 => Ok(()),
        code => Err(Failure::new(Exit::Process(code), message)),
    }
}

pub(super) fn connection_lost() -> Failure {
    Failure::new(
        Exit::Unreachable,
        "the connection was lost before the command had finished; check what it had done by then",
    )
}

/// Prints the process's output, and returns its exit status.
async fn receive(reader: impl AsyncRead + Unpin) -> Result<streams::Exit, Failure> {
    let mut frames = frames::read(reader);
    while let Some(Ok((kind, payload))) = frames.next().await {
        if kind == Kind::Exit {
            return serde_json::from_slice(&payload).map_err(|_| connection_lost());
        }
        print(kind, &payload).await?;
    }
    Err(connection_lost())
}

/// Prints a frame if it holds output.
pub(super) async fn print(kind: Kind, payload: &[u8]) -> io::Result<()> {
    let sink: &mut (dyn AsyncWrite + Unpin) = match kind {
        Kind::Output => &mut tokio::io::stdout(),
        Kind::Errors => &mut tokio::io::stderr(),
        _ => return Ok(()),
    };
    sink.write_all(payload).await?;
    sink.flush().await
}

/// Sends input and terminal resize events. Returns only if standard input cannot be read.
pub(super) async fn send(mut writer: impl AsyncWrite + Unpin, attachment: Attachment) -> Failure {
    let (mut stdin, mut is_open, mut buffer) = (tokio::io::stdin(), attachment.stdin, vec![0; CHUNK_SIZE]);
    let mut resizes = Resizes::watch().filter(|_| attachment.terminal);
    // The terminal may have been resized since the request, before the signal was being caught.
    let mut is_size_known = false;
    loop {
        let resized = async {
            match &mut resizes {
                Some(_) if !is_size_known => {}
                Some(resizes) => resizes.changed().await,
                None => pending().await,
            }
        };
        let sent = tokio::select! {
            read = stdin.read(&mut buffer), if is_open => match read {
                Ok(0) => {
                    is_open = false;
                    frames::write(&mut writer, Kind::InputEnd, &[]).await
                }
                Ok(count) => frames::write(&mut writer, Kind::Input, &buffer[..count]).await,
                Err(error) => return Failure::failed(format!("cannot read standard input: {error}")),
            },
            () = resized => {
                is_size_known = true;
                let json = serde_json::to_vec(&size()).expect("a size is two numbers");
                frames::write(&mut writer, Kind::Resize, &json).await
            }
        };
        if sent.is_err() {
            // Wait instead of failing, because the process's final output and exit status may still arrive.
            return pending().await;
        }
    }
}
