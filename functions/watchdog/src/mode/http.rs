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

use super::pool::Pool;
use super::upstream_body::Reply;
use super::{INTERNAL, failure, set_duration, tunnel};
use crate::children::{Children, Ended, Group};
use crate::config::{Config, EXIT_WITH_STDIN, Fprocess, LogFormat, METRICS_PORT, PRIVATE_TMP};
use crate::deadline::{Limit, Reason};
use crate::duration::GoDuration;
use crate::limit::Permit;
use crate::log::{log, relay};
use crate::log_sink::Stream;
use crate::request::{Head, Request};
use crate::response::Content;
use crate::upload::{Upload, UploadError};
use crate::upstream::Upstream;

const ACCEPT: Name = Name::new("accept");
const PROXY_AUTHORIZATION: Name = Name::new("proxy-authorization");

/// The header that lets a caller set a timeout shorter than `exec_timeout`.
const X_TIMEOUT: Name = Name::new("x-timeout");

/// How often and for how long a starting server is probed. After the timeout the function is marked as ready anyway
/// (of-watchdog does so immediately), because it may not listen until it is called.
const START_POLL: Duration = Duration::from_millis(10);
pub(super) const START_PATIENCE: Duration = Duration::from_secs(5);

/// The running server process.
pub(crate) struct Forked {
    pub(crate) group: Group,
    pub(crate) when_ended: oneshot::Receiver<Ended>,
}

impl Forked {
    /// Starts the server, appending `extra_argument` if it is given.
    ///
    /// # Errors
    /// If the program cannot be started.
    pub(crate) fn start(
        fprocess: &Fprocess,
        last: Option<&str>,
        stdin: Stdio,
        relaying: LogFormat,
        children: &Rc<Children>,
    ) -> io::Result<Self> {
        let output = || {
            if relaying.is_relayed() {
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
        let (mut child, group, when_ended) = children.spawn(
            Command::new(&fprocess.program)
                .args(&fprocess.arguments)
                .args(last)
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
                relaying,
            ));
        }
        if let Some(stderr) = child.stderr.take() {
            spawn_local(relay(
                pipe::Receiver::from_owned_fd(OwnedFd::from(stderr))?,
                Stream::Stderr,
                relaying,
            ));
        }
        Ok(Self { group, when_ended })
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
    NoAnswer(String),
    #[error("{}", Error::Encoded)]
    Encoded,
    #[error("the request body is incomplete: {0}")]
    NoBody(String),
    #[error("the request cannot be forwarded: {0}")]
    Unsendable(hyper::http::Error),
    #[error("the function took longer than {0}")]
    TooLong(GoDuration),
}

impl Failure {
    /// Converts the error of a request that `http1` sent, at least in part.
    fn of_exchange(error: Error) -> Self {
        // Use the same messages as for a request that hyper sends.
        Self::NoAnswer(match error {
            Error::Body(cause) => return Self::NoBody(cause.to_string()),
            Error::Encoded => return Self::Encoded,
            Error::Closed | Error::Incomplete => "connection closed before message completed".to_owned(),
            Error::Untouched | Error::Unanswered => "connection error".to_owned(),
            Error::Invalid(_) => error.to_string(),
        })
    }

    /// Converts the error of a request that hyper sent.
    fn of_hyper(error: &hyper::Error) -> Self {
        let cause = error.source().and_then(|cause| cause.downcast_ref());
        match cause {
            Some(broken) => Self::of_body(broken),
            None => Self::NoAnswer(error.to_string()),
        }
    }

    fn of_body(error: &UploadError) -> Self {
        Self::NoBody(error.to_string())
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
        let patience = Instant::now() + START_PATIENCE;
        loop {
            let left = patience.saturating_duration_since(Instant::now());
            let why = match timeout(left, self.pool.reach()).await {
                Ok(Ok(_)) => return,
                Ok(Err(why)) => why,
                Err(_) => io::ErrorKind::TimedOut.into(),
            };
            if Instant::now() >= patience {
                log!("The function is not listening on {} yet: {why}", self.authority());
                return;
            }
            sleep(START_POLL).await;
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
        // For an event stream, the limit only applies to the headers. The body may last as long as the connection.
        let body_limit = limit.filter(|_| !wants_stream(&request.head));
        let answered = match limit {
            Some(limit) => timeout(limit, self.send(&mut request, permit))
                .await
                .unwrap_or(Err(Failure::TooLong(GoDuration(limit)))),
            None => self.send(&mut request, permit).await,
        };
        match answered {
            Ok(mut response) => {
                let is_switch = response.status == StatusCode::SWITCHING_PROTOCOLS;
                keep_end_to_end(&mut response.headers, is_switch);
                set_duration(&mut response.headers, started);
                let limit =
                    body_limit.and_then(|most| Limit::new(started, most, Reason::Server(GoDuration(most))));
                response.map(|body| Content::Streamed { body, limit })
            }
            Err(why) => {
                log!("Upstream HTTP request error: {why}");
                let status = match why {
                    Failure::TooLong(_) => StatusCode::GATEWAY_TIMEOUT,
                    Failure::Encoded => StatusCode::BAD_GATEWAY,
                    _ => StatusCode::INTERNAL_SERVER_ERROR,
                };
                let mut response = failure(status, why, started);
                response.headers.append(INTERNAL, "of-watchdog");
                response
            }
        }
    }

    /// Sends the request over an idle or new connection, and waits for the response headers.
    ///
    /// A server may close an idle connection just as it is reused, and there is no way to know whether it processed the
    /// request. Only requests with a safe method and no body are therefore retried, and only once.
    async fn send(&self, request: &mut Request, permit: &Permit) -> Result<Response<Reply>, Failure> {
        let is_upgrade = asks_for_upgrade(&request.head.headers);
        keep_end_to_end(&mut request.head.headers, is_upgrade);
        if self.buffer_requests && !request.body.is_end_stream() {
            let whole = Box::pin((&mut request.body).collect()).await;
            request.body = Upload::whole(whole.map_err(|error| Failure::of_body(&error))?.to_bytes());
        }
        // `http1` sends only paths, and `OPTIONS *` has none.
        if is_upgrade || request.head.path() == "*" {
            return Box::pin(self.send_apart(request, permit)).await;
        }
        let Request { head, body, .. } = request;
        let is_harmless = matches!(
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
            let may_repeat = is_harmless && idle.is_some();
            let mut lease = match idle.take() {
                Some(lease) => lease,
                None => self.reached(Box::pin(self.pool.connect()).await)?,
            };
            match lease.connection().exchange(&head, body.take()).await {
                Ok(response) => {
                    let body = Reply::new(lease, self.write_timeout).map_err(Failure::of_exchange)?;
                    return Ok(response.map(|()| body));
                }
                Err(Error::Untouched | Error::Closed | Error::Unanswered | Error::Invalid(_))
                    if may_repeat => {}
                Err(error) => return Err(Failure::of_exchange(error)),
            }
        }
    }

    /// Sends the request with hyper, over a dedicated connection.
    async fn send_apart(&self, request: &mut Request, permit: &Permit) -> Result<Response<Reply>, Failure> {
        let head = &request.head;
        let mut headers = head.headers.clone();
        headers.insert(HOST, self.host(head));
        let outgoing = hyper::Request::builder()
            .method(&head.method)
            .uri(&*self.path(head.escaped_target()));
        let mut outgoing = outgoing.body(request.body.take()).map_err(Failure::Unsendable)?;
        *outgoing.headers_mut() = headers.into();
        let stream = self.reached(self.pool.reach().await)?;
        let answered = tunnel::send(stream, outgoing, request.upgrade.take(), permit).await;
        let mut response = answered.map_err(|error| Failure::of_hyper(&error))?;
        take_transfer_encoding(&mut response.headers, &request.head.method, response.status)
            .map_err(Failure::of_exchange)?;
        Ok(response)
    }

    fn reached<T>(&self, connected: io::Result<T>) -> Result<T, Failure> {
        connected.map_err(|error| Failure::Unreachable(self.authority(), error))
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
    let asked = head.text(X_TIMEOUT).and_then(text::duration::parse);
    let asked = asked.filter(|limit| !limit.is_zero());
    match (asked, exec_timeout) {
        (Some(asked), Some(most)) => Some(asked.min(most)),
        (asked, most) => asked.or(most),
    }
}

fn wants_stream(head: &Head) -> bool {
    head.text(ACCEPT).is_some_and(|accepted| {
        accepted.contains("text/event-stream") || accepted.contains("application/x-ndjson")
    })
}

/// Whether the request has both `Connection: Upgrade` and an `Upgrade` header.
fn asks_for_upgrade(headers: &Headers) -> bool {
    headers.contains(UPGRADE) && headers.has_word(CONNECTION, "upgrade")
}

/// Removes hop-by-hop headers and `Expect`, which the watchdog handles itself. Keeps `Proxy-Authorization`, because it
/// is not meant for the watchdog, and keeps the upgrade headers if `keep_upgrade` is set.
pub(super) fn keep_end_to_end(headers: &mut Headers, keep_upgrade: bool) {
    let before = (keep_upgrade || headers.contains(PROXY_AUTHORIZATION)).then(|| headers.clone());
    headers.remove_hop_by_hop();
    headers.remove(&[EXPECT]);
    let Some(before) = before else { return };
    for value in before.all(PROXY_AUTHORIZATION) {
        headers.append(PROXY_AUTHORIZATION, value);
    }
    if keep_upgrade {
        before
            .all(UPGRADE)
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
    fn the_headers_of_an_upgrade_request_can_be_kept() {
        let mut headers = headers(&[("connection", "keep-alive, Upgrade"), ("upgrade", "websocket")]);
        assert!(asks_for_upgrade(&headers));

        keep_end_to_end(&mut headers, true);

        assert_eq!(headers.get(UPGRADE).unwrap(), b"websocket");
        assert_eq!(headers.get(CONNECTION).unwrap(), b"upgrade");
    }

    #[test]
    fn an_upgrade_header_alone_is_not_an_upgrade_request() {
        assert!(!asks_for_upgrade(&headers(&[("upgrade", "h2c")])));
    }

    #[test]
    fn x_timeout_can_shorten_but_not_extend_the_limit() {
        let seconds = |seconds| Some(Duration::from_secs(seconds));

        let asked = |text| head(&[("x-timeout", text)]);
        assert_eq!(time_limit(&asked("2s"), seconds(10)), seconds(2));
        assert_eq!(time_limit(&asked("20s"), seconds(10)), seconds(10));
        for unusable in ["soon", "0", "0s", "-1s", ""] {
            assert_eq!(
                time_limit(&asked(unusable), seconds(10)),
                seconds(10),
                "{unusable}"
            );
        }
        assert_eq!(time_limit(&asked("2s"), None), seconds(2));
        assert_eq!(time_limit(&head(&[]), None), None);
    }
}
