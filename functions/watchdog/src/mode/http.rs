//! `mode=http` starts the function's own HTTP server once and proxies requests to it.
//!
//! Bodies are streamed in both directions. [`super::pool`] provides the connections, and [`super::tunnel`] handles
//! protocol upgrades.

use std::borrow::Cow;
use std::error::Error as _;
use std::io;
use std::os::fd::OwnedFd;
use std::process::{Command, Stdio};
use std::rc::Rc;
use std::time::{Duration, Instant};

use http_body::Body;
use http_body_util::BodyExt;
use http1::client::{Error, RequestHead, take_transfer_encoding};
use http1::name::{CONNECTION, EXPECT, HOST, UPGRADE};
use http1::{Headers, Name, Response};
use hyper::{Method, StatusCode};
use tokio::net::unix::pipe;
use tokio::sync::oneshot;
use tokio::task::spawn_local;
use tokio::time::{sleep, timeout};

use super::content::Content;
use super::pool::Pool;
use super::upstream_body::UpstreamBody;
use super::{INTERNAL, set_duration, timed_error_response, tunnel};
use crate::children::{Children, ExitStatus, Group};
use crate::config::{Config, EXIT_WITH_STDIN, Fprocess, LogFormat, METRICS_PORT, PRIVATE_TMP};
use crate::deadline::{Limit, Reason};
use crate::duration::GoDuration;
use crate::limit::Permit;
use crate::log::{log, relay};
use crate::log_sink::Stream;
use crate::request::{Head, Request};
use crate::upload::{Upload, UploadError};
use crate::upstream::Upstream;

const ACCEPT: Name = Name::new("accept");
const PROXY_AUTHORIZATION: Name = Name::new("proxy-authorization");

/// The header that lets a caller set a timeout shorter than `exec_timeout`.
const X_TIMEOUT: Name = Name::new("x-timeout");

/// How often and for how long the function's server is probed at startup. After the timeout, the function is marked as
/// ready anyway, because the server might not listen until it is called. (`of-watchdog` marks the function as ready
/// immediately.)
const START_POLL_INTERVAL: Duration = Duration::from_millis(10);
pub(super) const START_TIMEOUT: Duration = Duration::from_secs(5);

/// The running server process.
pub(crate) struct Forked {
    pub(crate) group: Group,
    pub(crate) exit_receiver: oneshot::Receiver<ExitStatus>,
}

impl Forked {
    /// Starts the server, appending `extra_argument` if it is given.
    ///
    /// # Errors
    /// If the program cannot be started.
    pub(crate) fn start(
        fprocess: &Fprocess,
        extra_argument: Option<&str>,
        stdin: Stdio,
        log_format: LogFormat,
        children: &Rc<Children>,
    ) -> io::Result<Self> {
        let output = || {
            if log_format.is_relayed() {
                Stdio::piped()
            } else {
                Stdio::inherit()
            }
        };
        log!(
            "Forking: {}, arguments: {:?}",
            fprocess.program,
            fprocess.arguments
        );
        let (mut child, group, exit_receiver) = children.spawn(
            Command::new(&fprocess.program)
                .args(&fprocess.arguments)
                .args(extra_argument)
                .env_remove(EXIT_WITH_STDIN)
                .env_remove(PRIVATE_TMP)
                .env_remove(METRICS_PORT)
                .stdin(stdin)
                .stdout(output())
                .stderr(output()),
        )?;
        if let Some(stdout) = child.stdout.take() {
            spawn_local(relay(
                pipe::Receiver::from_owned_fd(OwnedFd::from(stdout))?,
                Stream::Stdout,
                log_format,
            ));
        }
        if let Some(stderr) = child.stderr.take() {
            spawn_local(relay(
                pipe::Receiver::from_owned_fd(OwnedFd::from(stderr))?,
                Stream::Stderr,
                log_format,
            ));
        }
        Ok(Self { group, exit_receiver })
    }
}

pub(crate) struct Http {
    upstream: Upstream,
    pool: Rc<Pool>,
    exec_timeout: Option<Duration>,
    write_timeout: Duration,
    buffer_requests: bool,
}

/// An error while proxying a request.
#[derive(Debug, thiserror::Error)]
enum Failure {
    #[error("the function is not listening on {0}: {1}")]
    Unreachable(String, io::Error),
    #[error("the function did not respond: {0}")]
    NoResponse(String),
    #[error("{}", Error::UnsupportedEncoding)]
    Encoded,
    #[error("the request body is incomplete: {0}")]
    IncompleteBody(String),
    #[error("the request cannot be forwarded: {0}")]
    Unsendable(hyper::http::Error),
    #[error("the function took longer than {0}")]
    TimedOut(GoDuration),
}

impl Failure {
    /// Converts an error that occurred after the `http1` client had sent some or all of a request.
    fn from_exchange(error: Error) -> Self {
        // Use the same messages as for a request that hyper sends.
        Self::NoResponse(match error {
            Error::Body(cause) => return Self::IncompleteBody(cause.to_string()),
            Error::UnsupportedEncoding => return Self::Encoded,
            Error::Closed | Error::Incomplete => "connection closed before message completed".to_owned(),
            Error::NotSent | Error::NoResponse => "connection error".to_owned(),
            Error::Invalid(_) => error.to_string(),
        })
    }

    /// Converts an error from a request sent with hyper.
    fn from_hyper(error: &hyper::Error) -> Self {
        let cause = error.source().and_then(|cause| cause.downcast_ref());
        match cause {
            Some(upload_error) => Self::from_upload(upload_error),
            None => Self::NoResponse(error.to_string()),
        }
    }

    fn from_upload(error: &UploadError) -> Self {
        Self::IncompleteBody(error.to_string())
    }
}

impl Http {
    pub(crate) fn new(config: &Config, upstream: Upstream, buffer_requests: bool) -> Self {
        let pool = Rc::new(Pool::new(upstream.host.clone(), upstream.port));
        Self {
            upstream,
            pool,
            exec_timeout: config.exec_timeout,
            write_timeout: config.write_timeout,
            buffer_requests,
        }
    }

    /// Waits until the server accepts connections, for at most [`START_TIMEOUT`].
    pub(crate) async fn started(&self) {
        let deadline = Instant::now() + START_TIMEOUT;
        loop {
            let remaining = deadline.saturating_duration_since(Instant::now());
            let error = match timeout(remaining, self.pool.open_stream()).await {
                Ok(Ok(_)) => return,
                Ok(Err(error)) => error,
                Err(_) => io::ErrorKind::TimedOut.into(),
            };
            if Instant::now() >= deadline {
                log!(
                    "The function is not listening on {} yet: {error}",
                    self.authority()
                );
                return;
            }
            sleep(START_POLL_INTERVAL).await;
        }
    }

    fn authority(&self) -> String {
        String::from_utf8_lossy(self.upstream.authority.as_bytes()).into_owned()
    }

    pub(crate) async fn call(
        &self,
        mut request: Request,
        started: Instant,
        permit: &Permit,
    ) -> Response<Content> {
        let limit = time_limit(&request.head, self.exec_timeout);
        // For an event stream, this limit only applies to the response headers. The body is limited by `write_timeout`
        // alone.
        let body_limit = limit.filter(|_| !wants_stream(&request.head));
        let result = match limit {
            Some(limit) => timeout(limit, self.send(&mut request, permit))
                .await
                .unwrap_or(Err(Failure::TimedOut(GoDuration(limit)))),
            None => self.send(&mut request, permit).await,
        };
        match result {
            Ok(mut response) => {
                let is_upgrade = response.status == StatusCode::SWITCHING_PROTOCOLS;
                keep_end_to_end(&mut response.headers, is_upgrade);
                set_duration(&mut response.headers, started);
                let limit = body_limit
                    .and_then(|duration| Limit::new(started, duration, Reason::Server(GoDuration(duration))));
                response.map(|body| Content::Streamed { body, limit })
            }
            Err(error) => {
                log!("Upstream HTTP request error: {error}");
                let status = match error {
                    Failure::TimedOut(_) => StatusCode::GATEWAY_TIMEOUT,
                    Failure::Encoded => StatusCode::BAD_GATEWAY,
                    _ => StatusCode::INTERNAL_SERVER_ERROR,
                };
                let mut response = timed_error_response(status, error, started);
                response.headers.append(INTERNAL, "of-watchdog");
                response
            }
        }
    }

    /// Sends the request over an idle or new connection, and waits for the response headers.
    ///
    /// The server may close an idle connection just as the watchdog reuses it, and there is no way to know whether the
    /// server processed the request. A request is therefore retried only if it has a safe method and no body, and at
    /// most once.
    async fn send(&self, request: &mut Request, permit: &Permit) -> Result<Response<UpstreamBody>, Failure> {
        let is_upgrade = is_upgrade_request(&request.head.headers);
        keep_end_to_end(&mut request.head.headers, is_upgrade);
        if self.buffer_requests && !request.body.is_end_stream() {
            let collected = Box::pin((&mut request.body).collect()).await;
            request.body = Upload::buffered(
                collected
                    .map_err(|error| Failure::from_upload(&error))?
                    .to_bytes(),
            );
        }
        // Use hyper for upgrades and for `OPTIONS *`, because the `http1` client can only send requests that have a
        // path.
        if is_upgrade || request.head.path() == "*" {
            return Box::pin(self.send_with_hyper(request, permit)).await;
        }
        let Request { head, body, .. } = request;
        let is_safe = matches!(
            head.method,
            Method::GET | Method::HEAD | Method::OPTIONS | Method::TRACE
        ) && body.is_end_stream();
        let path = self.path(head.path_and_query());
        let head = RequestHead {
            method: &head.method,
            path: &path,
            host: self.host(head),
            headers: &head.headers,
        };
        let mut idle = self.pool.take();
        loop {
            let may_retry = is_safe && idle.is_some();
            let mut lease = match idle.take() {
                Some(lease) => lease,
                None => self.map_connect_error(Box::pin(self.pool.connect()).await)?,
            };
            match lease.connection().exchange(&head, body.take()).await {
                Ok(response) => {
                    let body =
                        UpstreamBody::new(lease, self.write_timeout).map_err(Failure::from_exchange)?;
                    return Ok(response.map(|()| body));
                }
                Err(Error::NotSent | Error::Closed | Error::NoResponse | Error::Invalid(_)) if may_retry => {}
                Err(error) => return Err(Failure::from_exchange(error)),
            }
        }
    }

    /// Sends the request with hyper, over a dedicated connection.
    async fn send_with_hyper(
        &self,
        request: &mut Request,
        permit: &Permit,
    ) -> Result<Response<UpstreamBody>, Failure> {
        let head = &request.head;
        let mut headers = head.headers.clone();
        headers.insert(HOST, self.host(head));
        let outgoing = hyper::Request::builder()
            .method(&head.method)
            .uri(&*self.path(head.escaped_target()));
        let mut outgoing = outgoing.body(request.body.take()).map_err(Failure::Unsendable)?;
        *outgoing.headers_mut() = headers.into();
        let stream = self.map_connect_error(self.pool.open_stream().await)?;
        let result = tunnel::send(stream, outgoing, request.upgrade.take(), permit).await;
        let mut response = result.map_err(|error| Failure::from_hyper(&error))?;
        take_transfer_encoding(&mut response.headers, &request.head.method, response.status)
            .map_err(Failure::from_exchange)?;
        Ok(response)
    }

    fn map_connect_error<T>(&self, result: io::Result<T>) -> Result<T, Failure> {
        result.map_err(|error| Failure::Unreachable(self.authority(), error))
    }

    /// Prefixes a request's path and query with the server's base path.
    fn path<'a>(&self, target: &'a str) -> Cow<'a, str> {
        match self.upstream.base_path.as_str() {
            "" => target.into(),
            base => [base, target].concat().into(),
        }
    }

    /// Returns the request's `Host` header, or the server's address if there is none.
    fn host<'a>(&'a self, head: &'a Head) -> &'a [u8] {
        head.headers
            .get(HOST)
            .unwrap_or(self.upstream.authority.as_bytes())
    }
}

/// Returns the shorter of `exec_timeout` and the caller's `X-Timeout`, ignoring a zero or invalid header.
pub(super) fn time_limit(head: &Head, exec_timeout: Option<Duration>) -> Option<Duration> {
    let requested = head.text(X_TIMEOUT).and_then(text::duration::parse);
    let requested = requested.filter(|limit| !limit.is_zero());
    match (requested, head.exec_timeout(exec_timeout)) {
        (Some(requested), Some(max)) => Some(requested.min(max)),
        (requested, max) => requested.or(max),
    }
}

fn wants_stream(head: &Head) -> bool {
    head.text(ACCEPT).is_some_and(|accepted| {
        accepted.contains("text/event-stream") || accepted.contains("application/x-ndjson")
    })
}

/// Whether the request has both `Connection: Upgrade` and an `Upgrade` header.
fn is_upgrade_request(headers: &Headers) -> bool {
    headers.contains(UPGRADE) && headers.has_token(CONNECTION, "upgrade")
}

/// Removes hop-by-hop headers and `Expect`, which the watchdog handles itself. Keeps `Proxy-Authorization`, because it
/// is not meant for the watchdog, and keeps the upgrade headers if `keep_upgrade` is set.
pub(super) fn keep_end_to_end(headers: &mut Headers, keep_upgrade: bool) {
    let before = (keep_upgrade || headers.contains(PROXY_AUTHORIZATION)).then(|| headers.clone());
    headers.remove_hop_by_hop();
    headers.remove(&[EXPECT]);
    let Some(before) = before else { return };
    for value in before.get_all(PROXY_AUTHORIZATION) {
        headers.append(PROXY_AUTHORIZATION, value);
    }
    if keep_upgrade {
        before
            .get_all(UPGRADE)
            .for_each(|value| headers.append(UPGRADE, value));
        headers.append(CONNECTION, "upgrade");
    }
}

#[cfg(test)]
mod tests {
    use hyper::header::{HeaderMap, HeaderName};

    use super::*;

    fn head(pairs: &[(&str, &str)]) -> Head {
        let mut request = hyper::Request::builder();
        for (name, value) in pairs {
            request = request.header(*name, *value);
        }
        request.body(()).unwrap().into_parts().0.into()
    }

    fn headers(pairs: &[(&str, &str)]) -> Headers {
        head(pairs).headers
    }

    #[test]
    fn hop_by_hop_headers_are_not_forwarded() {
        let mut headers = headers(&[
            ("connection", "close, X-Secret"),
            ("x-secret", "1"),
            ("transfer-encoding", "chunked"),
            ("upgrade", "h2c"),
            ("expect", "100-continue"),
            ("authorization", "Bearer x"),
            ("proxy-authorization", "Basic x"),
            ("host", "pi"),
        ]);

        keep_end_to_end(&mut headers, false);

        let headers = HeaderMap::from(headers);
        let mut names: Vec<_> = headers.keys().map(HeaderName::as_str).collect();
        names.sort_unstable();
        assert_eq!(names, ["authorization", "host", "proxy-authorization"]);
    }

    #[test]
    fn upgrade_request_keeps_its_upgrade_headers() {
        let mut headers = headers(&[("connection", "keep-alive, Upgrade"), ("upgrade", "websocket")]);
        assert!(is_upgrade_request(&headers));

        keep_end_to_end(&mut headers, true);

        assert_eq!(headers.get(UPGRADE).unwrap(), b"websocket");
        assert_eq!(headers.get(CONNECTION).unwrap(), b"upgrade");
    }

    #[test]
    fn upgrade_header_without_connection_header_is_ignored() {
        assert!(!is_upgrade_request(&headers(&[("upgrade", "h2c")])));
    }

    #[test]
    fn x_timeout_header_can_shorten_but_not_extend_the_time_limit() {
        let seconds = |seconds| Some(Duration::from_secs(seconds));

        let with_timeout = |text| head(&[("x-timeout", text)]);
        assert_eq!(time_limit(&with_timeout("2s"), seconds(10)), seconds(2));
        assert_eq!(time_limit(&with_timeout("20s"), seconds(10)), seconds(10));
        for unusable in ["soon", "0", "0s", "-1s", ""] {
            assert_eq!(
                time_limit(&with_timeout(unusable), seconds(10)),
                seconds(10),
                "{unusable}"
            );
        }
        assert_eq!(time_limit(&with_timeout("2s"), None), seconds(2));
        assert_eq!(time_limit(&head(&[]), None), None);
    }
}
