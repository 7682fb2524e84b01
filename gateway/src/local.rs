//! One replica on this node, and a small pool of connections to it.

use std::{
    collections::VecDeque,
    io,
    net::SocketAddr,
    pin::Pin,
    sync::{
        Arc, Mutex, Weak,
        atomic::{AtomicBool, Ordering},
    },
    task::{Context, Poll, ready},
    time::Duration,
};

use bytes::Bytes;
use http::{HeaderValue, Response};
use http_body::{Body, Frame, SizeHint};
use tokio::{
    net::TcpStream,
    time::{Instant, sleep, timeout},
};
use transport::BoxError;

use crate::{
    headers,
    http1::{self, Connection},
    request::Outgoing,
    request_body::RequestBody,
};

/// Idle time after which a connection is closed: well below the 30 s after which watchdogs close it.
const IDLE_LIMIT: Duration = Duration::from_secs(10);

/// Idle time after which a connection is not used for a call that must not be repeated: some servers close after 2 s
/// (gunicorn) or 5 s (Node.js), and if one closes just then, it is unknown whether it accepted the call.
const TRUSTED: Duration = Duration::from_secs(1);

/// Idle connections that are always kept per replica; each costs this node some 5 kB, and its replica 12.
const IDLE_FEW: usize = 64;

/// Idle time for which more are kept. Calls that begin together tend to end together: if surplus connections were
/// closed at once, each wave of calls would have to open them anew.
const IDLE_MANY: Duration = Duration::from_secs(2);

/// Maximum number of idle connections.
const IDLE_MOST: usize = 1024;

/// Time limit for connecting to a replica on this node.
const CONNECT_LIMIT: Duration = Duration::from_secs(2);

/// Why a replica did not answer.
#[derive(Debug, thiserror::Error)]
pub(crate) enum LocalError {
    /// It refused the connection: the call was not processed.
    #[error("the replica at {address} takes no connection")]
    Refused {
        /// Its address.
        address: SocketAddr,
        /// The cause.
        #[source]
        source: io::Error,
    },
    /// The response was invalid, incomplete or missing.
    #[error("the replica broke off")]
    Broken(#[source] BoxError),
}

/// One replica on this node, and the idle connections to it.
#[derive(Debug)]
pub(crate) struct Local {
    pub(crate) address: SocketAddr,
    /// The Host header for the replica.
    pub(crate) host: HeaderValue,
    /// Idle connections; the last one was used last.
    idle: Mutex<VecDeque<Idle>>,
    sweeping: AtomicBool,
}

/// One connection; boxed, because it moves often.
type Link = Box<Connection<TcpStream, RequestBody>>;

#[derive(Debug)]
struct Idle {
    link: Link,
    since: Instant,
}

impl Local {
    pub(crate) fn new(address: SocketAddr) -> Self {
        Self {
            address,
            host: headers::text(address),
            idle: Mutex::default(),
            sweeping: AtomicBool::new(false),
        }
    }

    /// Sends a request for `path` to the replica; once more if it has closed an idle connection just then, and that does no harm.
    pub(crate) async fn send(
        self: &Arc<Self>,
        outgoing: &Outgoing,
        path: &str,
    ) -> Result<Response<LocalBody>, LocalError> {
        let head = outgoing.head(path, &self.host);
        let is_idempotent = head.method.is_idempotent();
        let mut idle = self.take_idle(is_idempotent);
        loop {
            let is_reused = idle.is_some();
            let mut link = match idle.take() {
                Some(link) => link,
                None => Box::pin(self.connect()).await?,
            };
            let body = outgoing.source.reader();
            let body = body.ok_or_else(|| LocalError::Broken("the body cannot be sent again".into()))?;
            match link.exchange(&head, body).await {
                Ok(answer) => {
                    return Ok(answer.map(|()| LocalBody {
                        link: Some(link),
                        home: self.clone(),
                    }));
                }
                Err(http1::Error::Untouched) if is_reused => {}
                Err(http1::Error::Unanswered) if is_reused && is_idempotent => {}
                Err(error) => return Err(LocalError::Broken(error.into())),
            }
        }
    }

    /// Takes the idle connection that was used last, so that the others expire.
    fn take_idle(&self, is_idempotent: bool) -> Option<Link> {
        let limit = if is_idempotent { IDLE_LIMIT } else { TRUSTED };
        let now = Instant::now();
        loop {
            let mut idle = self.idle.lock().expect("no panic while held");
            // Those before it have been idle even longer, but may do for another call.
            let Idle { mut link, .. } = idle.pop_back_if(|last| now - last.since <= limit)?;
            drop(idle);
            if link.is_quiet() {
                return Some(link);
            }
        }
    }

    async fn connect(&self) -> Result<Link, LocalError> {
        Ok(Box::new(Connection::new(connect(self.address).await?)))
    }

    /// Keeps a connection for the next call.
    fn put_idle(self: &Arc<Self>, link: Link) {
        let since = Instant::now();
        {
            let mut idle = self.idle.lock().expect("no panic while held");
            if idle.len() >= IDLE_MOST {
                // Drops the oldest. Rejecting this one would keep those that are too old to be trusted, and make each
                // call open a connection of its own.
                idle.pop_front();
            }
            idle.push_back(Idle { link, since });
        }
        if !self.sweeping.swap(true, Ordering::AcqRel) {
            tokio::spawn(sweep(Arc::downgrade(self)));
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

/// Closes expired connections, until there are none left.
async fn sweep(local: Weak<Local>) {
    loop {
        sleep(IDLE_MANY).await;
        let Some(local) = local.upgrade() else { return };
        let mut idle = local.idle.lock().expect("no panic while held");
        let many = idle.len().saturating_sub(IDLE_FEW);
        let mut number = 0;
        idle.retain_mut(|Idle { link, since }| {
            number += 1;
            let limit = if number <= many { IDLE_MANY } else { IDLE_LIMIT };
            since.elapsed() < limit && link.is_quiet()
        });
        if idle.is_empty() {
            // Frees the memory of the last peak as well.
            *idle = VecDeque::new();
            local.sweeping.store(false, Ordering::Release);
            return;
        }
    }
}

/// The body of a replica's response; drives its connection.
#[derive(Debug)]
pub(crate) struct LocalBody {
    /// `None` only while it is dropped.
    link: Option<Link>,
    home: Arc<Local>,
}

impl LocalBody {
    fn remaining(&self) -> Option<u64> {
        self.link.as_ref()?.remaining()
    }
}

impl Body for LocalBody {
    type Data = Bytes;
    type Error = BoxError;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, BoxError>>> {
        let Some(link) = &mut self.link else {
            return Poll::Ready(None);
        };
        let piece = ready!(link.poll_data(context))?;
        Poll::Ready(piece.map(Frame::data).map(Ok))
    }

    fn is_end_stream(&self) -> bool {
        self.remaining() == Some(0)
    }

    fn size_hint(&self) -> SizeHint {
        self.remaining().map(SizeHint::with_exact).unwrap_or_default()
    }
}

impl Drop for LocalBody {
    /// Keeps a connection whose response was read to its end, and cuts any other.
    fn drop(&mut self) {
        if let Some(mut link) = self.link.take()
            && link.finish()
        {
            self.home.put_idle(link);
        }
    }
}
