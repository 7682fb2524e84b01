//! A pool of connections to the function's server in http mode.
//!
//! There is only one server and one thread, so the pool is a list without locks. A connection returns to the pool once
//! its response has been fully read, and is closed if the response is abandoned.

use std::cell::{Cell, RefCell};
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::rc::Rc;
use std::sync::Arc;
use std::time::{Duration, Instant};

use dns::Resolver;
use http1::client::{Connection, HeadLimit, Trust};
use tokio::net::TcpStream;
use tokio::task::spawn_local;

use crate::request::{MAX_HEADER_BYTES, MAX_HEADERS};
use crate::upload::Upload;
use crate::upstream::Host;

const HEAD_LIMIT: HeadLimit = HeadLimit {
    bytes: MAX_HEADER_BYTES,
    headers: MAX_HEADERS,
};

/// A connection to the server. It is always boxed, because it is moved often.
type Link = Connection<TcpStream, Upload>;

/// How long an idle connection is kept. This is shorter than any known server's keep-alive time (2 s for gunicorn),
/// because a request is lost if the server closes the connection while the request is being sent.
const IDLE_TIMEOUT: Duration = Duration::from_secs(1);

/// The maximum number of idle connections. The limit is high, so that successive bursts of calls do not have to
/// reconnect. Keeping this many costs little, because idle connections expire after a second.
const MAX_IDLE: usize = 512;

/// How long resolved addresses are cached. Caching is needed because a server is probed every few milliseconds at
/// startup, and a burst of calls opens many connections at once.
const DNS_CACHE_TTL: Duration = Duration::from_secs(2);

/// The maximum wait for a DNS server. `resolv.conf` may set a shorter one.
const DNS_TIMEOUT: Duration = Duration::from_secs(30);

pub(super) struct Pool {
    host: Host,
    port: u16,
    resolver: Resolver,
    trust: Arc<Trust>,
    dns_cache: RefCell<Option<(Instant, Vec<IpAddr>)>>,
    idle: RefCell<Vec<Idle>>,
    /// Whether the [`sweep`] task is running, so that only one is started.
    is_sweeping: Cell<bool>,
}

struct Idle {
    link: Box<Link>,
    since: Instant,
}

/// A connection in use.
pub(crate) struct Lease {
    pool: Rc<Pool>,
    /// `None` only while the lease is being dropped.
    link: Option<Box<Link>>,
}

impl Lease {
    pub(super) fn connection(&mut self) -> &mut Link {
        self.link.as_mut().expect("it is there until it is dropped")
    }

    /// Returns the number of bytes left in the response body, if known.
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
            resolver: Resolver::system(DNS_TIMEOUT),
            trust: Arc::default(),
            dns_cache: RefCell::default(),
            idle: RefCell::default(),
            is_sweeping: Cell::default(),
        }
    }

    fn lease(self: &Rc<Self>, link: Box<Link>) -> Lease {
        Lease {
            pool: self.clone(),
            link: Some(link),
        }
    }

    /// Takes the most recently used idle connection that is still open.
    pub(super) fn take(self: &Rc<Self>) -> Option<Lease> {
        let mut idle = self.idle.borrow_mut();
        // The list is sorted by age, so stop at the first expired connection.
        while let Some(mut last) = idle.pop_if(|last| last.since.elapsed() < IDLE_TIMEOUT) {
            if last.link.is_reusable(|stream| stream) {
                return Some(self.lease(last.link));
            }
        }
        None
    }

    /// Returns a connection to the pool.
    fn put(self: &Rc<Self>, link: Box<Link>) {
        let mut idle = self.idle.borrow_mut();
        if idle.len() >= MAX_IDLE {
            // Evict the oldest connection rather than the new one, because the oldest may already have expired.
            idle.remove(0);
        }
        if !self.is_sweeping.replace(true) {
            spawn_local(sweep(self.clone()));
        }
        idle.push(Idle {
            link,
            since: Instant::now(),
        });
    }

    /// Opens a new pooled connection.
    ///
    /// # Errors
    /// If the server is not listening, or its name cannot be resolved.
    pub(super) async fn connect(self: &Rc<Self>) -> io::Result<Lease> {
        let link = Connection::with_trust(self.open_stream().await?, HEAD_LIMIT, self.trust.clone());
        Ok(self.lease(Box::new(link)))
    }

    /// Opens a TCP connection outside the pool.
    ///
    /// # Errors
    /// See [`Self::connect`].
    pub(super) async fn open_stream(&self) -> io::Result<TcpStream> {
        let stream = match &self.host {
            Host::Addresses(hosts) => TcpStream::connect(self.socket_addresses(hosts).as_slice()).await,
            Host::Name(name) => {
                let hosts = self.look_up(name).await?;
                TcpStream::connect(self.socket_addresses(&hosts).as_slice()).await
            }
        }?;
        stream.set_nodelay(true)?;
        Ok(stream)
    }

    fn socket_addresses(&self, hosts: &[IpAddr]) -> Vec<SocketAddr> {
        hosts
            .iter()
            .map(|host| SocketAddr::new(*host, self.port))
            .collect()
    }

    async fn look_up(&self, name: &str) -> io::Result<Vec<IpAddr>> {
        if let Some((resolved_at, hosts)) = &*self.dns_cache.borrow()
            && resolved_at.elapsed() < DNS_CACHE_TTL
        {
            return Ok(hosts.clone());
        }
        let hosts = self.resolver.addresses(name).await?;
        *self.dns_cache.borrow_mut() = Some((Instant::now(), hosts.clone()));
        Ok(hosts)
    }
}

/// Closes expired connections. Exits once the pool is empty, so that an idle watchdog uses no CPU.
async fn sweep(pool: Rc<Pool>) {
    loop {
        tokio::time::sleep(IDLE_TIMEOUT).await;
        let mut idle = pool.idle.borrow_mut();
        idle.retain_mut(|entry| entry.link.is_healthy() && entry.since.elapsed() < IDLE_TIMEOUT);
        if idle.is_empty() {
            // Also release the list's capacity.
            *idle = Vec::new();
            pool.is_sweeping.set(false);
            return;
        }
    }
}
