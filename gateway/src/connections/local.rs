//! Manages the connections to one replica on this node.

use std::{
    io,
    net::SocketAddr,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    time::Duration,
};

use api::memory::tuning::PATIENCE;
use http::{Request, Uri};
use http1::{
    Headers, Name,
    client::{Error, HeadLimit, Trust},
};
use tokio::{net::TcpStream, sync::OnceCell, time::timeout};
use transport::{BoxError, read_body};

use crate::{
    body::{pool::Pool, request_body::Source},
    headers::number,
    request::Outgoing,
    responses::BoxedResponse,
};

/// Idle time after which a connection is closed. It is well below the watchdogs' 30 s timeout.
const IDLE_TIMEOUT: Duration = Duration::from_secs(10);

/// The maximum idle time of a connection that is reused for a non-idempotent call.
///
/// Some servers close connections after 2 s (gunicorn) or 5 s (Node.js). If that races with a request, the gateway
/// cannot know whether the request was processed.
const MAX_SAFE_IDLE: Duration = Duration::from_secs(1);

/// Time limit for connecting to a replica on this node.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);

/// The size limit for the head of a replica's response.
pub(crate) const HEAD_LIMIT: HeadLimit = HeadLimit {
    bytes: 512 << 10,
    headers: 1024,
};

/// The header with which a watchdog's health check reports the number of running handlers.
const RUNNING: Name = Name::new("x-bramble-running");

/// The header with which it reports how many of those are scheduled runs.
const SCHEDULED: Name = Name::new("x-bramble-scheduled");

/// The header with which it reports their time limit, in milliseconds.
const TIME_LIMIT: Name = Name::new("x-bramble-time-limit");

/// The reason why a replica did not respond.
#[derive(Debug, thiserror::Error)]
pub(crate) enum LocalError {
    /// The replica refused the connection, so the call was not processed.
    #[error("the replica at {address} is not accepting connections")]
    Refused {
        /// The replica's address.
        address: SocketAddr,
        /// The cause.
        #[source]
        source: io::Error,
    },
    /// The replica no longer has this address, so the request was not sent.
    #[error("the replica no longer has this address")]
    Retired,
    /// The response was invalid, incomplete or missing.
    #[error("the replica closed the connection")]
    Broken(#[source] BoxError),
    /// The response has a transfer coding that cannot be passed on.
    #[error("the replica used an unsupported transfer coding")]
    Encoded,
}

/// One replica on this node.
#[derive(Debug)]
pub(crate) struct Local {
    pub(crate) address: SocketAddr,
    /// The Host header for the replica.
    pub(crate) host: String,
    idle: Arc<Pool>,
    /// Whether the replica has turned out not to report its running handlers.
    is_silent: AtomicBool,
    time_limit: OnceCell<Option<Duration>>,
}

impl Local {
    pub(crate) fn new(address: SocketAddr) -> Self {
        Self {
            address,
            host: address.to_string(),
            idle: Pool::new(IDLE_TIMEOUT, HEAD_LIMIT, Trust::default()),
            is_silent: AtomicBool::new(false),
            time_limit: OnceCell::new(),
        }
    }

    /// Stops sending calls to this address, because the address may be reassigned to another function. Calls in flight
    /// continue.
    pub(crate) fn retire(&self) {
        self.idle.close();
    }

    pub(crate) fn is_retired(&self) -> bool {
        self.idle.is_closed()
    }

    /// Opens a connection to the replica. Fails if the replica loses this address before the connection is established.
    pub(crate) async fn connect(&self) -> Result<TcpStream, LocalError> {
        if self.is_retired() {
            return Err(LocalError::Retired);
        }
        let connected = connect(self.address).await;
        if self.is_retired() {
            return Err(LocalError::Retired);
        }
        connected
    }

    /// Asks the replica how many handlers are running. Returns `None` if it cannot tell.
    pub(crate) async fn running_handlers(&self) -> Result<Option<u32>, LocalError> {
        if self.is_silent.load(Relaxed) {
            return Ok(None);
        }
        let running = number(&self.health(CONNECT_TIMEOUT).await?, RUNNING);
        self.is_silent.store(running.is_none(), Relaxed);
        Ok(running)
    }

    /// Asks the replica how many scheduled runs it may have. Returns `None` if it cannot tell.
    pub(crate) async fn scheduled_handlers(&self) -> Result<Option<u32>, LocalError> {
        let headers = self.health(CONNECT_TIMEOUT).await?;
        // The previous release's watchdog does not tell them from other calls.
        Ok(number(&headers, SCHEDULED).or_else(|| number(&headers, RUNNING)))
    }

    /// Returns the time limit that the replica's image sets for a call, if the replica reports it.
    pub(crate) async fn time_limit(&self) -> Option<Duration> {
        let ask =
            || async { number(&self.health(PATIENCE).await.ok()?, TIME_LIMIT).map(Duration::from_millis) };
        *self.time_limit.get_or_init(ask).await
    }

    /// Returns the headers of a watchdog's health check. Other servers might take the check for a call, so they are
    /// spared it once they are known.
    async fn health(&self, limit: Duration) -> Result<Headers, LocalError> {
        if self.idle.is_foreign() {
            return Ok(Headers::default());
        }
        let (mut parts, ()) = Request::new(()).into_parts();
        parts.uri = Uri::from_static("/_/health");
        let request = Outgoing::new(&parts, Source::Empty);
        let exchange = async {
            let response = *self.send(&request, request.target.as_str()).await?;
            // Reading the body lets the connection be reused.
            _ = read_body(response.body, HEAD_LIMIT.bytes).await;
            Ok(response.headers)
        };
        timeout(limit, exchange)
            .await
            .unwrap_or_else(|elapsed| Err(LocalError::Broken(elapsed.into())))
    }

    /// Sends a request for `path` to the replica. If a pooled connection fails, retries on a new one when that is safe.
    pub(crate) async fn send(&self, outgoing: &Outgoing, path: &str) -> Result<BoxedResponse, LocalError> {
        let head = outgoing.head(path, self.host.as_bytes());
        let is_idempotent = head.method.is_idempotent();
        let mut idle = self.idle.take(if is_idempotent {
            IDLE_TIMEOUT
        } else {
            MAX_SAFE_IDLE
        });
        loop {
            let is_reused = idle.is_some();
            let link = match idle.take() {
                Some(link) => link,
                None => self.idle.link(Box::new(Box::pin(self.connect()).await?)),
            };
            let body = outgoing.source.reader();
            let body = body.ok_or_else(|| LocalError::Broken("the body cannot be sent again".into()))?;
            match self.idle.exchange(link, &head, body).await {
                Ok(response) => return Ok(response),
                Err(Error::NotSent) if is_reused => {}
                Err(Error::Closed | Error::NoResponse | Error::Invalid(_)) if is_reused && is_idempotent => {}
                Err(Error::UnsupportedEncoding) => return Err(LocalError::Encoded),
                Err(error) => return Err(LocalError::Broken(error.into())),
            }
        }
    }
}

async fn connect(address: SocketAddr) -> Result<TcpStream, LocalError> {
    let refused = |source| LocalError::Refused { address, source };
    let stream = timeout(CONNECT_TIMEOUT, TcpStream::connect(address))
        .await
        .unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into()))
        .map_err(refused)?;
    stream.set_nodelay(true).map_err(refused)?;
    Ok(stream)
}

#[cfg(test)]
mod tests {
    use std::{
        pin::pin,
        task::{Context, Waker},
    };

    use super::*;

    #[tokio::test]
    async fn connecting_fails_if_the_replica_loses_its_address_meanwhile() {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let local = Local::new(listener.local_addr().unwrap());
        let mut connecting = pin!(local.connect());
        assert!(
            connecting
                .as_mut()
                .poll(&mut Context::from_waker(Waker::noop()))
                .is_pending()
        );
        local.retire();
        assert!(matches!(connecting.await, Err(LocalError::Retired)));
    }
}
