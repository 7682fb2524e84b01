//! `functions serve NAME`: serves a function over HTTP, and logs one line per request in the watchdog's format.

use std::io::{self, Write};
use std::time::{Duration, Instant};

use http_body_util::{BodyExt, Full};
use hyper::body::{Body, Bytes, Incoming};
use hyper::header::{CONTENT_TYPE, HeaderValue};
use hyper::{Request, Response, StatusCode};
use jiff::Timestamp;
use tokio::time::timeout;

use super::call::{Call, CallError, CallResponse};
use super::{Builtin, Work, isolated, listen};
use crate::failure::Failure;

/// The time limit for receiving a request body.
const BODY_TIMEOUT: Duration = Duration::from_secs(60);

/// Serves requests until shutdown.
///
/// # Errors
/// If the port cannot be bound.
pub(super) fn serve(builtin: &'static Builtin) -> Result<u8, Failure> {
    listen::serve_until_shutdown(move |request| respond(builtin, request))
}

async fn respond(builtin: &'static Builtin, request: Request<Incoming>) -> Response<Full<Bytes>> {
    if listen::is_health_check(&request) {
        let mut response = Response::new(Full::new(Bytes::from_static(b"OK")));
        // A call ends with its connection, so the gateway never has an abandoned one to wait for.
        response
            .headers_mut()
            .insert("x-bramble-running", HeaderValue::from_static("0"));
        return response;
    }
    let started = Instant::now();
    let request_line = format!("{} {}", request.method(), request.uri().path());
    // Job items are not logged, to avoid a write to the card for each one.
    let is_job_item = request.headers().contains_key("x-bramble-job");
    let response = handle(builtin, request).await.unwrap_or_else(CallResponse::from);
    if !is_job_item {
        log(&request_line, &response, started.elapsed());
    }
    into_response(response)
}

async fn handle(builtin: &'static Builtin, request: Request<Incoming>) -> Result<CallResponse, CallError> {
    let (head, body) = request.into_parts();
    let body = collect(body, builtin.limit).await?;
    match &builtin.work {
        Work::Quick(function) => function(&Call::from_http(&head, body)),
        Work::Waiting(function) => function(Call::from_http(&head, body)).await,
        Work::Isolated { limits: bounds, .. } => isolated::handle(builtin, bounds, &head, &body).await,
    }
}

/// Reads the whole body before any work starts, so that a slow upload does not block other callers.
async fn collect(mut body: Incoming, limit: usize) -> Result<Vec<u8>, CallError> {
    let announced = body.size_hint().exact().unwrap_or(0);
    if announced > u64::try_from(limit).unwrap_or(u64::MAX) {
        discard(body);
        return Err(CallError::too_large(limit));
    }
    let mut collected = Vec::new();
    let arrival = async {
        while let Some(frame) = body.frame().await {
            let frame = frame.map_err(|_| CallError::new("The request body is incomplete.".to_owned()))?;
            let Ok(data) = frame.into_data() else { continue };
            if collected.len() + data.len() > limit {
                return Err(CallError::too_large(limit));
            }
            collected.extend_from_slice(&data);
        }
        Ok(())
    };
    let arrived = timeout(BODY_TIMEOUT, arrival).await;
    match arrived {
        Ok(Ok(())) => Ok(collected),
        Ok(Err(error)) => {
            discard(body);
            Err(error)
        }
        Err(_) => Err(CallError::with_status(
            408,
            "The body took longer than a minute to arrive.",
        )),
    }
}

/// Drains a rejected body. If the connection closed while the caller was still sending, the caller would never read the
/// response.
fn discard(mut body: Incoming) {
    tokio::spawn(timeout(BODY_TIMEOUT, async move {
        while let Some(Ok(_)) = body.frame().await {}
    }));
}

fn into_response(reply: CallResponse) -> Response<Full<Bytes>> {
    let value = |text: &str| HeaderValue::from_bytes(text.as_bytes()).unwrap_or(HeaderValue::from_static(""));
    let mut response = Response::new(Full::new(Bytes::from(reply.body)));
    *response.status_mut() = StatusCode::from_u16(reply.status).unwrap_or(StatusCode::BAD_GATEWAY);
    let headers = response.headers_mut();
    headers.insert(CONTENT_TYPE, value(&reply.content_type));
    for (name, text) in reply.headers {
        headers.insert(name, value(&text));
    }
    response
}

fn log(request_line: &str, response: &CallResponse, elapsed: Duration) {
    let status = StatusCode::from_u16(response.status).unwrap_or(StatusCode::BAD_GATEWAY);
    // Format first, so that each line is a single write. Ignore errors, because the function must keep working without
    // its log.
    let line = format!(
        "{} {request_line} - {status} - ContentLength: {}B ({:.4}s)\n",
        Timestamp::now().strftime("%Y/%m/%d %H:%M:%S"),
        response.body.len(),
        elapsed.as_secs_f64(),
    );
    _ = io::stderr().write_all(line.as_bytes());
}
