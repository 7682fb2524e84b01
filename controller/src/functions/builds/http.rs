//! Implements the protocol of the OpenFaaS remote builder (docs/functions/building.md).
//!
//! A request comes from a signed-in user, or is signed with the payload secret that `faas-cli` and the bramble share.

use std::{collections::VecDeque, convert::Infallible};

use api::{Message, i18n, ids::DEFAULT_NAMESPACE, message, text::unhex};
use axum::{
    Extension, Json,
    body::Body,
    extract::State,
    response::{IntoResponse, Response},
};
use bytes::Bytes;
use cluster::{
    access::permissions::Permission::ChangeFunctions,
    functions::secrets::{PAYLOAD, SecretName},
};
use futures_util::{StreamExt, stream};
use hmac::{Hmac, KeyInit as _, Mac as _};
use http::{HeaderMap, StatusCode, header};
use serde::Serialize;
use sha2::Sha256;
use tokio::{
    sync::{mpsc, oneshot},
    task::spawn_blocking,
};
use transport::Client;
use zeroize::Zeroizing;

use super::{BuildLimits, build, secrets_unsupported};
use crate::{
    functions::{Functions, images::http::may_change_images},
    http::{Allow, ApiError, Route, SignedIn, Tag, get, post},
    leader::{Bramble, Vault},
};

/// The header that carries a request's HMAC signature. It is used if no user is signed in.
const SIGNATURE: &str = "x-build-signature";

/// The number of log lines buffered for the client.
const BUFFERED_LINES: usize = 64;

/// How much of the log is kept for a client that does not stream it. The end is kept, because it contains the reason
/// for a failure.
const MAX_LOG_BYTES: usize = 1 << 20;

/// A line of the response, in the format that the OpenFaaS SDKs read.
#[derive(Debug, Default, Serialize)]
struct BuildResult {
    #[serde(skip_serializing_if = "Vec::is_empty")]
    log: Vec<String>,
    #[serde(skip_serializing_if = "String::is_empty")]
    image: String,
    status: &'static str,
    #[serde(flatten, with = "i18n::error::or_empty")]
    error: Message,
}

pub(crate) fn routes() -> Vec<Route<Functions>> {
    vec![
        post("/build", Allow::OrSigned(ChangeFunctions, SIGNATURE), build_image)
            .doc(
                Tag::Images,
                "Build an image and stream the log, like the OpenFaaS remote builder",
            )
            .describe(|op| {
                op.file_body("application/octet-stream")
                    .returns_text("application/x-ndjson")
            }),
        get("/publickey", Allow::Public, public_key)
            .doc(Tag::Images, "Report that build secrets are not supported"),
    ]
}

impl From<Result<String, Message>> for BuildResult {
    fn from(built: Result<String, Message>) -> Self {
        match built {
            Ok(image) => Self {
                image,
                status: "success",
                ..Self::default()
            },
            Err(error) => Self {
                error,
                status: "failed",
                ..Self::default()
            },
        }
    }
}

/// Builds an image, and streams the log if the client supports that. Once the build has started, errors are reported as
/// a `BuildResult`, because clients display errors only in that format.
async fn build_image(
    State(bramble): State<Bramble>,
    State(vault): State<Vault>,
    State(bulk): State<Client>,
    State(limits): State<BuildLimits>,
    signed_in: Option<Extension<SignedIn>>,
    headers: HeaderMap,
    body: Body,
) -> Result<Response, ApiError> {
    // Check permissions before reading the body or starting any work on the nodes.
    let secret = match &signed_in {
        Some(Extension(signed_in)) => {
            may_change_images(&bramble, &signed_in.user)?;
            None
        }
        None => Some(payload_secret(&bramble, &vault)?),
    };
    // Requests authenticated by signature share one quota, under the empty name. No real user can have that name.
    let owner = signed_in
        .as_ref()
        .map_or("", |Extension(signed_in)| &signed_in.user);
    let archive = limits.budget.receive(owner, &headers, body).await?;
    if let Some(secret) = secret {
        let (headers, archive) = (headers.clone(), archive.clone());
        // Verify the signature on a blocking thread, because hashing tens of megabytes takes about a second on a Pi.
        let is_signed = spawn_blocking(move || is_signed(&headers, &secret, &archive)).await;
        if !is_signed.unwrap_or(false) {
            return Err(unauthorized(message!(
                "builds.signature-invalid",
                "invalid signature: the client uses a different payload secret"
            )));
        }
    }
    // Join the build queue only after the upload is verified, so that a slow or refused request does not delay other
    // builds.
    let turn = limits.turns.next(owner).await?;
    let user = signed_in.map(|Extension(signed_in)| signed_in.user);
    let (log, mut lines) = mpsc::channel(BUFFERED_LINES);
    let (result_sender, finished) = oneshot::channel();
    tokio::spawn(async move {
        let _turn = turn;
        tokio::select! {
            built = build(&bramble, &bulk, user.as_deref(), archive, &log) => {
                _ = result_sender.send(BuildResult::from(built));
            }
            // The client has disconnected. Returning stops the build on the nodes.
            () = log.closed() => {}
        }
    });
    let finished = async {
        finished.await.unwrap_or_else(|_| {
            BuildResult::from(Err(message!("builds.interrupted", "the build was interrupted")))
        })
    };
    let accepts = headers
        .get(header::ACCEPT)
        .and_then(|accept| accept.to_str().ok());
    if accepts.is_some_and(|accept| accept.contains("x-ndjson")) {
        let log = stream::unfold(lines, |mut lines| async {
            let log = vec![lines.recv().await?];
            let result = BuildResult {
                log,
                status: "in_progress",
                ..BuildResult::default()
            };
            Some((result, lines))
        });
        let results = log.chain(stream::once(finished));
        let text = results.map(|result| {
            let mut line = serde_json::to_vec(&result).expect("strings always serialise");
            line.push(b'\n');
            Ok::<_, Infallible>(Bytes::from(line))
        });
        let content_type = [(header::CONTENT_TYPE, "application/x-ndjson")];
        return Ok((content_type, Body::from_stream(text)).into_response());
    }
    let log = log_tail(&mut lines).await;
    let result = finished.await;
    // Report a failure in the HTTP status too, because clients that do not stream the log check it first.
    let status = if result.error.is_empty() {
        StatusCode::OK
    } else {
        StatusCode::UNPROCESSABLE_ENTITY
    };
    Ok((status, Json(BuildResult { log, ..result })).into_response())
}

/// Waits for the log to end, and returns its last lines.
async fn log_tail(lines: &mut mpsc::Receiver<String>) -> Vec<String> {
    let (mut log, mut bytes) = (VecDeque::new(), 0);
    while let Some(line) = lines.recv().await {
        bytes += line.len();
        log.push_back(line);
        while bytes > MAX_LOG_BYTES {
            bytes -= log.pop_front().map_or(bytes, |line: String| line.len());
        }
    }
    log.into()
}

/// Always fails, because build secrets are unsupported. `faas-cli` requests the public key if a function has build
/// secrets, and shows this error to the user.
async fn public_key() -> ApiError {
    ApiError::with_status(StatusCode::NOT_IMPLEMENTED, secrets_unsupported())
}

fn unauthorized(message: Message) -> ApiError {
    ApiError::with_status(StatusCode::UNAUTHORIZED, message)
}

fn payload_secret(bramble: &Bramble, vault: &Vault) -> Result<Zeroizing<Vec<u8>>, ApiError> {
    let name = SecretName::new(DEFAULT_NAMESPACE, PAYLOAD);
    let secret = vault.open(&bramble.state(), &name);
    secret
        ?
        .ok_or_else(|| {
            unauthorized(
                message!("builds.payload-secret-missing", "this bramble has no payload secret: create it with `bramble secret create payload-secret --from-file FILE`, and give the same file to the client"),
            )
        })
}

/// Returns whether `headers` contain a valid signature of `archive` for `secret`. A signature consists of `sha256=` and
/// the HMAC in hexadecimal.
fn is_signed(headers: &HeaderMap, secret: &[u8], archive: &[u8]) -> bool {
    let signature = headers
        .get(SIGNATURE)
        .and_then(|signature| signature.to_str().ok());
    let signature = signature.and_then(|signature| unhex(signature.strip_prefix("sha256=")?));
    // Trim whitespace from the secret, as clients do when they read it from a file.
    let secret = secret.trim_ascii();
    let mut mac = Hmac::<Sha256>::new_from_slice(secret).expect("HMAC takes keys of any length");
    mac.update(archive);
    !secret.is_empty() && signature.is_some_and(|signature| mac.verify_slice(&signature).is_ok())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn signature_is_rejected_if_the_body_or_secret_differs() {
        // Generated with `echo -n hello | openssl dgst -sha256 -hmac s3cret`.
        let signature = "sha256=e5a01537481fa0b2c697f787c7aff885412cf0760d08e08502259b39d2d6ae68";
        let headers = |signature: &str| {
            let mut headers = HeaderMap::new();
            headers.insert(SIGNATURE, signature.parse().unwrap());
            headers
        };
        let signed = headers(signature);
        assert!(is_signed(&signed, b"s3cret\n", b"hello"));
        assert!(!is_signed(&signed, b"s3cret", b"hello!"));
        assert!(!is_signed(&signed, b"other", b"hello"));
        for wrong in ["", "sha256=", "sha256=00", &signature[7..], &signature[..70]] {
            assert!(!is_signed(&headers(wrong), b"s3cret", b"hello"), "{wrong}");
        }
        assert!(!is_signed(&HeaderMap::new(), b"s3cret", b"hello"));
    }

    #[tokio::test]
    async fn only_the_last_lines_of_a_very_long_log_are_kept() {
        let (log, mut lines) = mpsc::channel(1);
        let writer = tokio::spawn(async move {
            for number in 0..300 {
                log.send(format!("{number:08192}")).await.unwrap();
            }
        });
        let tail = log_tail(&mut lines).await;
        writer.await.unwrap();
        assert_eq!(tail.len(), MAX_LOG_BYTES / 8192);
        assert!(tail.last().unwrap().ends_with("0299"));
    }

    #[test]
    fn build_result_is_serialised_in_the_openfaas_format() {
        let text = |result: BuildResult| serde_json::to_string(&result).unwrap();
        assert_eq!(
            text(BuildResult::from(Ok("hello:latest".to_owned()))),
            r#"{"image":"hello:latest","status":"success"}"#
        );
        assert_eq!(
            text(BuildResult::from(Err("no room".into()))),
            r#"{"status":"failed","error":"no room"}"#
        );
        assert_eq!(
            text(BuildResult::from(Err(message!("example.full", "no room")))),
            r#"{"status":"failed","error":"no room","error_i18n":{"id":"example.full"}}"#
        );
    }
}
