//! The HTTP server for functions that run without a watchdog.
//!
//! As docs/reference/openfaas.md requires, it listens on `$port` (default 8080), serves `/_/health` and finishes
//! in-flight requests on SIGTERM. Like the watchdog, it exits when standard input closes if
//! `bramble_exit_with_stdin=true`, and listens only on `bramble_listen_address` if that is set.

use std::convert::Infallible;
use std::env;
use std::error::Error;
use std::future::pending;
use std::io;
use std::net::IpAddr;
use std::pin::pin;
use std::time::Duration;

use http1::name::FRAMED;
use http1::server::Escaping;
use hyper::body::{Body, Bytes, Incoming};
use hyper::header::HeaderValue;
use hyper::service::service_fn;
use hyper::{Request, Response};
use hyper_util::rt::TokioIo;
use tokio::net::TcpStream;
use tokio::runtime::{Builder, LocalOptions};
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::{oneshot, watch};
use tokio::task::spawn_local;
use tokio::time::{sleep, timeout};

use crate::args;
use crate::failure::Failure;

/// The limits for request headers. They equal the watchdog's limits, plus room for the headers that the watchdog adds.
const MAX_HEADER_BYTES: usize = (1 << 20) + (16 << 10);
const MAX_HEADERS: usize = 1100;

/// How long shutdown waits for in-flight responses. Matches the watchdog's default.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(30);

/// The delay after a failed accept. Retrying at once does not help when file descriptors run out.
const ACCEPT_RETRY_DELAY: Duration = Duration::from_millis(50);

/// Serves requests until shutdown.
///
/// # Errors
/// If the port cannot be bound.
pub(crate) fn serve_until_shutdown<S, F, B>(service: S) -> Result<u8, Failure>
where
    S: Fn(Request<Incoming>) -> F + Copy + 'static,
    F: Future<Output = Response<B>> + 'static,
    B: Body<Data = Bytes> + 'static,
    B::Error: Into<Box<dyn Error + Send + Sync>>,
{
    let runtime = Builder::new_current_thread()
        .enable_all()
        .build_local(LocalOptions::default())?;
    runtime.block_on(serve(service))
}

/// Returns whether the request is a health check, which bypasses the function.
pub(crate) fn is_health_check<B>(request: &Request<B>) -> bool {
    matches!(request.uri().path(), "/_/health" | "/_/ready")
}

async fn serve<S, F, B>(service: S) -> Result<u8, Failure>
where
    S: Fn(Request<Incoming>) -> F + Copy + 'static,
    F: Future<Output = Response<B>> + 'static,
    B: Body<Data = Bytes> + 'static,
    B::Error: Into<Box<dyn Error + Send + Sync>>,
{
    let variable = |name| env::var(name).ok().filter(|value| !value.is_empty());
    let port = variable("port").map_or(Ok(8080), |text| args::parse(&text))?;
    let address = variable("bramble_listen_address")
        .map(|text| args::parse::<IpAddr>(&text))
        .transpose()?;
    let exit_with_stdin = matches!(variable("bramble_exit_with_stdin").as_deref(), Some("true" | "1"));

    let mut terminate = signal(SignalKind::terminate())?;
    let mut interrupt = signal(SignalKind::interrupt())?;
    let stdin_closed = stdin_closed(exit_with_stdin)?;
    let listener = dns::listen(address.map(|address| (address, port).into()), port)?;
    let closing = watch::Sender::new(false);
    let accept = async {
        loop {
            match listener.accept().await {
                Ok((stream, _)) => _ = spawn_local(connection(stream, service, closing.subscribe())),
                Err(_) => sleep(ACCEPT_RETRY_DELAY).await,
            }
        }
    };
    tokio::select! {
        never = accept => never,
        _ = terminate.recv() => {}
        _ = interrupt.recv() => return Ok(0),
        () = stdin_closed => return Ok(0),
    }
    drop(listener);
    closing.send_replace(true);
    // Connections still open after the timeout are dropped.
    _ = timeout(DRAIN_TIMEOUT, closing.closed()).await;
    Ok(0)
}

async fn connection<S, F, B>(stream: TcpStream, service: S, mut closing: watch::Receiver<bool>)
where
    S: Fn(Request<Incoming>) -> F + Copy + 'static,
    F: Future<Output = Response<B>> + 'static,
    B: Body<Data = Bytes> + 'static,
    B::Error: Into<Box<dyn Error + Send + Sync>>,
{
    _ = stream.set_nodelay(true);
    let service = service_fn(move |request| {
        let response = service(request);
        async move {
            let mut response = response.await;
            // This header tells the gateway that it can safely reuse the connection, because hyper never sends extra
            // bytes after a response.
            response
                .headers_mut()
                .insert(FRAMED.as_str(), HeaderValue::from_static("1"));
            Ok::<_, Infallible>(response)
        }
    });
    let serving = hyper::server::conn::http1::Builder::new()
        .max_headers(MAX_HEADERS)
        .max_buf_size(MAX_HEADER_BYTES)
        .serve_connection(TokioIo::new(Escaping::new(stream)), service);
    let mut serving = pin!(serving);
    let mut shutting_down = false;
    loop {
        tokio::select! {
            biased;
            // Ignore any error, because it only means that the client disconnected or sent invalid HTTP.
            _ = serving.as_mut() => return,
            _ = closing.wait_for(|closing| *closing), if !shutting_down => {
                shutting_down = true;
                serving.as_mut().graceful_shutdown();
            }
        }
    }
}

/// Resolves when standard input closes, or never if `enabled` is false. A separate thread does blocking reads, because
/// standard input may be any kind of file, and making it non-blocking would also affect the parent process.
fn stdin_closed(enabled: bool) -> io::Result<impl Future<Output = ()>> {
    let (sender, receiver) = oneshot::channel();
    if enabled {
        std::thread::Builder::new().stack_size(64 * 1024).spawn(move || {
            _ = io::copy(&mut io::stdin().lock(), &mut io::sink());
            _ = sender.send(());
        })?;
    }
    Ok(async move {
        if enabled {
            _ = receiver.await;
        } else {
            pending().await
        }
    })
}
