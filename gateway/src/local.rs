//! Manages the connections to one replica on this node.

use std::{io, net::SocketAddr, sync::Arc, time::Duration};

use http1::client::{Error, HeadLimit, Trust};
use tokio::{net::TcpStream, time::timeout};
use transport::BoxError;

use crate::{answers::Answer, pool::Pool, request::Outgoing};

/// Idle time after which a connection is closed: well below the 30 s after which watchdogs close it.
const IDLE_LIMIT: Duration = Duration::from_secs(10);

/// Idle time after which a connection is not used for a call that must not be repeated: some servers close after 2 s
/// (gunicorn) or 5 s (Node.js), and if one closes just then, it is unknown whether it accepted the call.
const TRUSTED: Duration = Duration::from_secs(1);

/// Time limit for connecting to a replica on this node.
const CONNECT_LIMIT: Duration = Duration::from_secs(2);

/// The most that a replica may send before a body.
pub(crate) const HEAD_LIMIT: HeadLimit = HeadLimit {
    bytes: 512 << 10,
    headers: 1024,
};

/// The reason why a replica did not respond.
#[derive(Debug, thiserror::Error)]
pub(crate) enum LocalError {
    /// It refused the connection: the call was not processed.
    #[error("the replica at {address} is not accepting connections")]
    Refused {
        /// Its address.
        address: SocketAddr,
        /// The cause.
        #[source]
        source: io::Error,
    },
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
}

impl Local {
    pub(crate) fn new(address: SocketAddr) -> Self {
        Self {
            address,
            host: address.to_string(),
            idle: Pool::new(IDLE_LIMIT, HEAD_LIMIT, Trust::default()),
        }
    }

    /// Sends a request for `path` to the replica; again if an idle connection turns out to be unusable, and that does no harm.
    pub(crate) async fn send(&self, outgoing: &Outgoing, path: &str) -> Result<Answer, LocalError> {
        let head = outgoing.head(path, self.host.as_bytes());
        let is_idempotent = head.method.is_idempotent();
        let mut idle = self.idle.take(if is_idempotent { IDLE_LIMIT } else { TRUSTED });
        loop {
            let is_reused = idle.is_some();
            let link = match idle.take() {
                Some(link) => link,
                None => self.idle.link(Box::new(Box::pin(connect(self.address)).await?)),
            };
            let body = outgoing.source.reader();
            let body = body.ok_or_else(|| LocalError::Broken("the body cannot be sent again".into()))?;
            match self.idle.exchange(link, &head, body).await {
                Ok(answer) => return Ok(answer),
                Err(Error::Untouched) if is_reused => {}
                Err(Error::Closed | Error::Unanswered | Error::Invalid(_)) if is_reused && is_idempotent => {}
                Err(Error::Encoded) => return Err(LocalError::Encoded),
                Err(error) => return Err(LocalError::Broken(error.into())),
            }
        }
    }
}

/// A TCP connection to a replica.
pub(crate) async fn connect(address: SocketAddr) -> Result<TcpStream, LocalError> {
    let refused = |source| LocalError::Refused { address, source };
    let stream = timeout(CONNECT_LIMIT, TcpStream::connect(address))
        .await
        .unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into()))
        .map_err(refused)?;
    stream.set_nodelay(true).map_err(refused)?;
    Ok(stream)
}
