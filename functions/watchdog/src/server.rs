//! Accepts connections, closes those that time out, and drains the rest at shutdown.
//!
//! The `http1` server handles each connection until an unsupported request arrives, and then hands the connection over
//! to hyper.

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
use http1::server::Escaping;
use hyper::StatusCode;
use hyper::server::conn::http1::Builder;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::task::spawn_local;
use tokio::time::{Sleep, sleep, timeout};

use crate::config::Config;
use crate::deadline::{Deadline, Reason};
use crate::log::log;
use crate::request::{MAX_HEADER_BYTES, MAX_HEADERS, Request};
use crate::response::ResponseBody;
use crate::service::{ListenerKind, Service};

/// The delay after a failed accept. Retrying immediately does not help when file descriptors run out.
const ACCEPT_RETRY_DELAY: Duration = Duration::from_millis(50);

/// The delay between closing the listener and closing idle connections. Meanwhile, responses carry `Connection: close`,
/// because closing without notice could race with a new request and lose it.
const CLOSE_DELAY: Duration = Duration::from_millis(250);

/// A listener and its connections.
pub(crate) struct Server {
    listener: TcpListener,
    listener_kind: ListenerKind,
    /// Set to true when connections must close. Every connection holds a receiver.
    closing: watch::Sender<bool>,
    /// Whether responses carry `Connection: close`.
    draining: Rc<Cell<bool>>,
    read_timeout: Option<Duration>,
    write_timeout: Duration,
}

impl Server {
    /// Listens on `port`.
    ///
    /// # Errors
    /// If the address or port cannot be bound.
    pub(crate) fn bind(config: &Config, listener_kind: ListenerKind, port: u16) -> io::Result<Self> {
        let address = config.listen_address.map(|address| (address, port).into());
        let listener = dns::listen(address, port)?;
        Ok(Self {
            listener,
            listener_kind,
            closing: watch::Sender::new(false),
            draining: Rc::default(),
            read_timeout: config.read_timeout,
            write_timeout: config.write_timeout,
        })
    }

    pub(crate) fn port(&self) -> io::Result<u16> {
        Ok(self.listener.local_addr()?.port())
    }

    /// Accepts connections for as long as the returned future is polled. Accepted connections stay open after the
    /// future is dropped.
    pub(crate) async fn serve(&self, service: &Rc<Service>) -> Infallible {
        loop {
            match self.listener.accept().await {
                Ok((stream, _)) => self.spawn_connection(stream, service),
                Err(error) => {
                    log!("Cannot accept a connection: {error}");
                    sleep(ACCEPT_RETRY_DELAY).await;
                }
            }
        }
    }

    fn spawn_connection(&self, stream: TcpStream, service: &Rc<Service>) {
        let connection = Connection {
            service: service.clone(),
            peer: stream.peer_addr().ok().map(|peer| peer.ip()),
            listener_kind: self.listener_kind,
            closing: self.closing.subscribe(),
            draining: self.draining.clone(),
            deadline: Rc::default(),
            read_timeout: self.read_timeout,
            write_timeout: self.write_timeout,
        };
        spawn_local(connection.run(stream));
    }

    /// Stops listening, and waits up to `write_timeout` for in-flight requests to finish.
    pub(crate) async fn drain(self, service: &Rc<Service>) {
        // Accept the connections in the backlog first, because closing the listener would reset them.
        tokio::task::yield_now().await;
        while let Ok(Ok((stream, _))) = timeout(Duration::ZERO, self.listener.accept()).await {
            self.spawn_connection(stream, service);
        }
        drop(self.listener);
        self.draining.set(true);
        // This returns early once all connections have closed.
        _ = timeout(CLOSE_DELAY.min(self.write_timeout), self.closing.closed()).await;
        self.closing.send_replace(true);
        _ = timeout(self.write_timeout, self.closing.closed()).await;
    }
}

struct Connection {
    service: Rc<Service>,
    peer: Option<IpAddr>,
    listener_kind: ListenerKind,
    closing: watch::Receiver<bool>,
    draining: Rc<Cell<bool>>,
    deadline: Rc<Deadline>,
    read_timeout: Option<Duration>,
    write_timeout: Duration,
}

impl Connection {
    async fn run(self, stream: TcpStream) {
        // Responses are small and written in one go, so Nagle's algorithm would only delay them.
        _ = stream.set_nodelay(true);
        let served = pin!(async {
            if let Some(stream) =
                http1::server::serve(stream, &self, self.read_timeout, self.shutdown_requested()).await
            {
                Box::pin(self.serve_with_hyper(stream)).await;
            }
        });
        // Use one timer per connection rather than per request. Returning from here drops the connection, which cancels
        // the call and kills its processes.
        let timer = pin!(sleep(self.write_timeout));
        tokio::select! {
            biased;
            () = served => {}
            reason = wait_for_deadline(&self.deadline, timer, self.write_timeout) => log!("Connection closed: {reason}"),
        }
    }

    /// Resolves when the connection must close. The returned grace period is unlimited, because the call's deadline
    /// already applies.
    async fn shutdown_requested(&self) -> Duration {
        // This only fails if the server has been dropped, in which case the process is exiting.
        _ = self.closing.clone().wait_for(|closing| *closing).await;
        Duration::MAX
    }

    /// Serves the connection's remaining requests with hyper.
    async fn serve_with_hyper(&self, stream: Escaping<TcpStream>) {
        let service = service_fn(|request| async {
            let request = Request::from_hyper(request, self.read_timeout, self.peer);
            let mut response = self
                .service
                .handle(request, self.listener_kind, &self.deadline)
                .await;
            if self.draining.get() && response.status != StatusCode::SWITCHING_PROTOCOLS {
                response.headers.insert(CONNECTION, "close");
            }
            Ok::<_, Infallible>(hyper::Response::from(response))
        });
        let mut connection = pin!(
            Builder::new()
                .timer(TokioTimer::new())
                .header_read_timeout(self.read_timeout)
                .max_headers(MAX_HEADERS)
                .max_header_size(MAX_HEADER_BYTES)
                .max_buf_size(MAX_HEADER_BYTES)
                .serve_connection(TokioIo::new(stream), service)
                .with_upgrades()
        );
        tokio::select! {
            biased;
            // Errors are ignored, because they mean that the client disconnected or sent invalid HTTP.
            _ = connection.as_mut() => return,
            _ = self.shutdown_requested() => connection.as_mut().graceful_shutdown(),
        }
        _ = connection.await;
    }
}

impl http1::server::Service for &Connection {
    type Body = ResponseBody;

    fn accepts_path(&self, _: &str) -> bool {
        true
    }

    fn respond(&self, request: http1::server::Request) -> impl Future<Output = Response<ResponseBody>> {
        self.service.handle(
            Request::from_http1(request, self.peer),
            self.listener_kind,
            &self.deadline,
        )
    }

    fn should_close(&self) -> bool {
        self.draining.get()
    }
}

/// Resolves when the current call exceeds its deadline. `timer` fires every `interval` instead of being reset for each
/// call, and is only brought forward for a call with an earlier deadline.
async fn wait_for_deadline(deadline: &Deadline, mut timer: Pin<&mut Sleep>, interval: Duration) -> Reason {
    poll_fn(|context| {
        loop {
            // Calls start in this same task, so a new deadline is always seen before the task sleeps again.
            if let Some(next) = deadline.next().map(tokio::time::Instant::from_std)
                && next < timer.deadline()
            {
                timer.as_mut().reset(next);
            }
            ready!(timer.as_mut().poll(context));
            if let Some(reason) = deadline.check_expiry(Instant::now()) {
                return Poll::Ready(reason);
            }
            match deadline.next() {
                Some(later) => timer.as_mut().reset(later.into()),
                None => timer.set(sleep(interval)),
            }
        }
    })
    .await
}
