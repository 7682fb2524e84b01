//! Connections: accepts them, cuts late ones, and stops listening at the end.
//!
//! `http1` serves a connection for as long as its requests are ordinary; at the first other one it goes to hyper.

use std::cell::Cell;
use std::convert::Infallible;
use std::future::{Future, poll_fn};
use std::io;
use std::net::IpAddr;
use std::pin::{Pin, pin};
use std::rc::Rc;
use std::task::{Poll, ready};
use std::time::{Duration, Instant};

use http1::Response;
use http1::name::CONNECTION;
use http1::server::{Escaping, Rewound};
use hyper::StatusCode;
use hyper::server::conn::http1::Builder;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::task::spawn_local;
use tokio::time::{Sleep, sleep, timeout};

use crate::answer::Answer;
use crate::config::Config;
use crate::deadline::{Deadline, Reason};
use crate::log::log;
use crate::request::Request;
use crate::service::{ListenerKind, Service};

/// Pause after a failed accept: retrying at once does not help when file descriptors run out.
const ACCEPT_REST: Duration = Duration::from_millis(50);

/// Most headers of one message, and most bytes of them: 1 MB and a little, as upstream. It does not count headers; here
/// they are parsed into a list of this length, of 64 bytes each, which is there for a moment of every request that
/// hyper reads.
pub(crate) const MOST_HEADERS: usize = 1024;
pub(crate) const MOST_HEADER_BYTES: usize = (1 << 20) + 4096;

/// The delay between closing the listener and closing connections. Until then, each connection's next response announces
/// that it is the last, because closing a connection without notice could race with a request, which would not be
/// answered. Unused connections take this long to end.
const LAST_WORDS: Duration = Duration::from_millis(250);

/// A listener and its connections.
pub(crate) struct Server {
    listener: TcpListener,
    door: ListenerKind,
    /// Becomes true when connections are to end; every connection holds a receiver.
    closing: watch::Sender<bool>,
    /// Whether answers announce that they are their connection's last.
    leaving: Rc<Cell<bool>>,
    read_timeout: Option<Duration>,
    write_timeout: Duration,
}

impl Server {
    /// Listens on this port.
    ///
    /// # Errors
    /// When the address or port cannot be had.
    pub(crate) fn bind(config: &Config, door: ListenerKind, port: u16) -> io::Result<Self> {
        let address = config.listen_address.map(|address| (address, port).into());
        let listener = dns::listen(address, port)?;
        Ok(Self {
            listener,
            door,
            closing: watch::Sender::new(false),
            leaving: Rc::default(),
            read_timeout: config.read_timeout,
            write_timeout: config.write_timeout,
        })
    }

    pub(crate) fn port(&self) -> io::Result<u16> {
        Ok(self.listener.local_addr()?.port())
    }

    /// Serves for as long as it is polled. Connections outlive it.
    pub(crate) async fn serve(&self, service: &Rc<Service>) -> Infallible {
        loop {
            match self.listener.accept().await {
                Ok((stream, _)) => self.admit(stream, service),
                Err(error) => {
                    log!("Cannot accept a connection: {error}");
                    sleep(ACCEPT_REST).await;
                }
            }
        }
    }

    fn admit(&self, stream: TcpStream, service: &Rc<Service>) {
        let connection = Connection {
            service: service.clone(),
            peer: stream.peer_addr().ok().map(|peer| peer.ip()),
            door: self.door,
            closing: self.closing.subscribe(),
            leaving: self.leaving.clone(),
            deadline: Rc::default(),
            read_timeout: self.read_timeout,
            write_timeout: self.write_timeout,
        };
        spawn_local(connection.run(stream));
    }

    /// Stops listening and waits, at most `write_timeout`, until every request is answered.
    pub(crate) async fn drain(self, service: &Rc<Service>) {
        // Connections accepted by the system but not yet by us would be reset.
        tokio::task::yield_now().await;
        while let Ok(Ok((stream, _))) = timeout(Duration::ZERO, self.listener.accept()).await {
            self.admit(stream, service);
        }
        drop(self.listener);
        self.leaving.set(true);
        // Sooner where all connections have ended by then.
        _ = timeout(LAST_WORDS.min(self.write_timeout), self.closing.closed()).await;
        self.closing.send_replace(true);
        _ = timeout(self.write_timeout, self.closing.closed()).await;
    }
}

struct Connection {
    service: Rc<Service>,
    peer: Option<IpAddr>,
    door: ListenerKind,
    closing: watch::Receiver<bool>,
    leaving: Rc<Cell<bool>>,
    deadline: Rc<Deadline>,
    read_timeout: Option<Duration>,
    write_timeout: Duration,
}

impl Connection {
    async fn run(self, stream: TcpStream) {
        // Answers are small and written whole: waiting to fill a packet only delays them.
        _ = stream.set_nodelay(true);
        let served = pin!(async {
            if let Some(stream) =
                http1::server::serve(stream, &self, self.read_timeout, self.told_to_end()).await
            {
                Box::pin(self.serve_others(stream)).await;
            }
        });
        // One timer per connection, not per request. Returning drops the connection, and with it the call and its
        // processes.
        let check = pin!(sleep(self.write_timeout));
        tokio::select! {
            biased;
            () = served => {}
            why = too_late(&self.deadline, check, self.write_timeout) => log!("Connection closed: {why}"),
        }
    }

    /// Resolves when the connection is to end, with the time that its call has left: only the deadline limits that.
    async fn told_to_end(&self) -> Duration {
        // Fails only when the server is gone, and then the process is ending.
        _ = self.closing.clone().wait_for(|closing| *closing).await;
        Duration::MAX
    }

    /// Has hyper serve the rest of the connection.
    async fn serve_others(&self, stream: Rewound<TcpStream>) {
        let answering = service_fn(|request| async {
            let request = Request::other(request, self.read_timeout, self.peer);
            let mut answer = self.service.answer(request, self.door, &self.deadline).await;
            if self.leaving.get() && answer.status != StatusCode::SWITCHING_PROTOCOLS {
                answer.headers.insert(CONNECTION, "close");
            }
            Ok::<_, Infallible>(hyper::Response::from(answer))
        });
        let mut connection = pin!(
            Builder::new()
                .timer(TokioTimer::new())
                .header_read_timeout(self.read_timeout)
                .max_headers(MOST_HEADERS)
                .max_header_size(MOST_HEADER_BYTES)
                .max_buf_size(MOST_HEADER_BYTES)
                .serve_connection(TokioIo::new(Escaping::new(stream)), answering)
                .with_upgrades()
        );
        tokio::select! {
            biased;
            // Whatever the error, the client is gone or did not speak HTTP.
            _ = connection.as_mut() => return,
            _ = self.told_to_end() => connection.as_mut().graceful_shutdown(),
        }
        _ = connection.await;
    }
}

impl http1::server::Service for &Connection {
    type Body = Answer;

    fn takes(&self, _: &str) -> bool {
        true
    }

    fn answer(&self, request: http1::server::Request) -> impl Future<Output = Response<Answer>> {
        self.service
            .answer(Request::ordinary(request, self.peer), self.door, &self.deadline)
    }

    fn is_leaving(&self) -> bool {
        self.leaving.get()
    }
}

/// Resolves when the call under way has taken too long. `check` sleeps for `at_most`, however many calls are served
/// meanwhile, and then checks; for a call with a shorter limit it is woken sooner.
async fn too_late(deadline: &Deadline, mut check: Pin<&mut Sleep>, at_most: Duration) -> Reason {
    poll_fn(|context| {
        loop {
            // A call begins within this very task, so this is checked before it sleeps again.
            if let Some(next) = deadline.next().map(tokio::time::Instant::from_std)
                && next < check.deadline()
            {
                check.as_mut().reset(next);
            }
            ready!(check.as_mut().poll(context));
            if let Some(why) = deadline.cut(Instant::now()) {
                return Poll::Ready(why);
            }
            match deadline.next() {
                Some(later) => check.as_mut().reset(later.into()),
                None => check.set(sleep(at_most)),
            }
        }
    })
    .await
}
