//! Connections to the forked server of http mode, kept for the next request.
//!
//! One server, one thread, HTTP/1.1: a list and no locks. A connection comes back when the answer it carried has
//! been read to its end; one whose answer was abandoned is closed.

use std::cell::{Cell, RefCell};
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::rc::Rc;
use std::sync::Arc;
use std::time::{Duration, Instant};

use dns::Names;
use http1::client::{Connection, HeadLimit, Trust};
use tokio::net::TcpStream;
use tokio::task::spawn_local;

use crate::server::{MOST_HEADER_BYTES, MOST_HEADERS};
use crate::upload::Upload;
use crate::upstream::Host;

const HEAD_LIMIT: HeadLimit = HeadLimit {
    bytes: MOST_HEADER_BYTES,
    headers: MOST_HEADERS,
};

/// A connection. Boxed wherever it is kept, because it moves often.
type Link = Connection<TcpStream, Upload>;

/// How long an idle connection is kept. Shorter than the keep-alive time of any server that we know (gunicorn: 2 s),
/// because a request sent into a connection that the server is just closing is lost.
const IDLE: Duration = Duration::from_secs(1);

/// Most idle connections kept. Many, because calls that begin together end together, and each wave of them would open
/// the connections again. They are kept for only a second.
const MOST_IDLE: usize = 512;

/// How long a name's addresses are cached: a starting server is probed every few milliseconds, and a burst opens many
/// connections at once.
const NAME_LIFE: Duration = Duration::from_secs(2);

/// Longest wait for a name server; `resolv.conf` may set less.
const PATIENCE: Duration = Duration::from_secs(30);

pub(super) struct Pool {
    host: Host,
    port: u16,
    names: Names,
    trust: Arc<Trust>,
    looked_up: RefCell<Option<(Instant, Vec<IpAddr>)>>,
    idle: RefCell<Vec<Idle>>,
    /// Whether a sweeper is running. One is enough, however often the pool runs empty meanwhile.
    swept: Cell<bool>,
}

struct Idle {
    link: Box<Link>,
    since: Instant,
}

/// A connection in use.
pub(crate) struct Lease {
    pool: Rc<Pool>,
    /// `None` only while it is dropped.
    link: Option<Box<Link>>,
}

impl Lease {
    pub(super) fn connection(&mut self) -> &mut Link {
        self.link.as_mut().expect("it is there until it is dropped")
    }

    /// The number of bytes left in the response body, if known.
    pub(super) fn remaining(&self) -> Option<u64> {
        self.link.as_ref()?.remaining()
    }
}

impl Drop for Lease {
    fn drop(&mut self) {
        if let Some(mut link) = self.link.take()
            && link.finish()
        {
            self.pool.put(link);
        }
    }
}

impl Pool {
    pub(super) fn new(host: Host, port: u16) -> Self {
        Self {
            host,
            port,
            names: Names::of_system(PATIENCE),
            trust: Arc::default(),
            looked_up: RefCell::default(),
            idle: RefCell::default(),
            swept: Cell::default(),
        }
    }

    fn lease(self: &Rc<Self>, link: Box<Link>) -> Lease {
        Lease {
            pool: self.clone(),
            link: Some(link),
        }
    }

    /// The idle connection used last, of those that the server has not closed.
    pub(super) fn take(self: &Rc<Self>) -> Option<Lease> {
        let mut idle = self.idle.borrow_mut();
        // All connections behind one that is too old are too old as well.
        while let Some(mut last) = idle.pop_if(|last| last.since.elapsed() < IDLE) {
            if last.link.is_reusable(|stream| stream) {
                return Some(self.lease(last.link));
            }
        }
        None
    }

    /// Keeps a connection for the next request.
    fn put(self: &Rc<Self>, link: Box<Link>) {
        let mut idle = self.idle.borrow_mut();
        if idle.len() >= MOST_IDLE {
            // The oldest is closed: rejecting this one would keep those that are too old to be used.
            idle.remove(0);
        }
        if !self.swept.replace(true) {
            spawn_local(sweep(self.clone()));
        }
        idle.push(Idle {
            link,
            since: Instant::now(),
        });
    }

    /// A new connection.
    ///
    /// # Errors
    /// When the server does not listen, or its name is not known.
    pub(super) async fn connect(self: &Rc<Self>) -> io::Result<Lease> {
        let link = Connection::with_trust(self.reach().await?, HEAD_LIMIT, self.trust.clone());
        Ok(self.lease(Box::new(link)))
    }

    /// A new connection that is not kept.
    ///
    /// # Errors
    /// As [`Self::connect`].
    pub(super) async fn reach(&self) -> io::Result<TcpStream> {
        let stream = match &self.host {
            Host::Addresses(hosts) => TcpStream::connect(self.at(hosts).as_slice()).await,
            Host::Name(name) => {
                let hosts = self.look_up(name).await?;
                TcpStream::connect(self.at(&hosts).as_slice()).await
            }
        }?;
        stream.set_nodelay(true)?;
        Ok(stream)
    }

    fn at(&self, hosts: &[IpAddr]) -> Vec<SocketAddr> {
        hosts
            .iter()
            .map(|host| SocketAddr::new(*host, self.port))
            .collect()
    }

    async fn look_up(&self, name: &str) -> io::Result<Vec<IpAddr>> {
        if let Some((when, hosts)) = &*self.looked_up.borrow()
            && when.elapsed() < NAME_LIFE
        {
            return Ok(hosts.clone());
        }
        let hosts = self.names.addresses(name).await?;
        *self.looked_up.borrow_mut() = Some((Instant::now(), hosts.clone()));
        Ok(hosts)
    }
}

/// Closes connections that were idle too long, until none is left: at rest the pool costs nothing.
async fn sweep(pool: Rc<Pool>) {
    loop {
        tokio::time::sleep(IDLE).await;
        let mut idle = pool.idle.borrow_mut();
        idle.retain_mut(|one| one.link.is_quiet() && one.since.elapsed() < IDLE);
        if idle.is_empty() {
            // The memory of the last burst is freed as well.
            *idle = Vec::new();
            pool.swept.set(false);
            return;
        }
    }
}
