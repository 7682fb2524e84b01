//! The fast path, which serves small, simple (ordinary) calls with `http1::server` instead of hyper. It handles client
//! connections and serial connections from other nodes, until any other kind of request arrives.

use std::{future::ready, sync::Arc, time::Duration};

use api::FunctionName;
use futures_util::{FutureExt as _, future::BoxFuture};
use http::Version;
use http1::{
    Headers, Response,
    name::HOST,
    server::{self, Escaping, Request, Service},
};
use tokio::{io::AsyncWriteExt as _, time::timeout};
use tokio_util::task::AbortOnDropHandle;
use transport::{SerialHost, SerialPeer, Stream};

use crate::{
    accept::{hop::Hops, invoke::Entrance, protection::Recognise, threads::Threads},
    body::Body,
    caller::Caller,
    path::{HOP_PREFIX, PUBLIC_PREFIX},
    request::Outgoing,
    responses,
};

/// The timeout for a client's handshake and for the head of each request.
pub const IDLE_TIMEOUT: Duration = Duration::from_secs(30);

/// A client connection, rewound to the start of a request that hyper must serve.
pub(crate) type Unserved = Escaping<Box<dyn Stream>>;

/// A listener's policy for one client connection.
pub trait Admission: Sync {
    /// Returns whether a request for `path`, which starts with `/function/`, goes directly to the function.
    fn accepts(&self, path: &str) -> bool;

    /// Returns whether functions are served under this value of the `Host` header.
    fn accepts_host(&self, _host: &[u8]) -> bool {
        true
    }

    /// Returns the local function that has opened the connection, if any.
    fn function(&self) -> Option<FunctionName> {
        None
    }

    /// Returns whether the connection should close after the next response.
    fn is_closing(&self) -> bool;

    /// Waits until the connection must close, and returns the time left for an invocation in flight.
    fn wait_for_shutdown(&self) -> BoxFuture<'_, Duration>;
}

/// Serves `caller`'s calls, until a request arrives that the fast path cannot handle.
pub(crate) async fn serve_client(
    entrance: &Entrance,
    stream: Box<dyn Stream>,
    caller: &Caller,
    admission: &dyn Admission,
) -> Option<Unserved> {
    let recognise = || admission.function();
    let service = ClientService {
        entrance,
        caller,
        admission,
        recognise: &recognise,
    };
    server::serve(stream, service, Some(IDLE_TIMEOUT), admission.wait_for_shutdown()).await
}

/// Returns the handler for serial connections from other nodes, which serves them on `threads`.
pub(crate) fn serial_host(hops: Arc<Hops>, threads: Threads) -> SerialHost {
    Arc::new(move |stream, peer| {
        let task = AbortOnDropHandle::new(threads.spawn(serve_hops(hops.clone(), stream, peer)));
        Box::pin(async { _ = task.await })
    })
}

async fn serve_hops(hops: Arc<Hops>, mut stream: Box<dyn Stream>, peer: SerialPeer) {
    stream.move_to_current_runtime();
    let service = NodeService {
        hops: &hops,
        peer: &peer,
    };
    if let Some(mut unserved) = server::serve(stream, service, Some(IDLE_TIMEOUT), peer.shutdown()).await {
        // The peer resends this request over HTTP/2.
        _ = timeout(IDLE_TIMEOUT, unserved.shutdown()).await;
    }
}

struct ClientService<'a> {
    entrance: &'a Entrance,
    caller: &'a Caller,
    admission: &'a dyn Admission,
    recognise: Recognise<'a>,
}

impl Service for ClientService<'_> {
    type Body = Body;

    fn accepts_path(&self, path: &str) -> bool {
        path.starts_with(PUBLIC_PREFIX) && self.admission.accepts(path)
    }

    fn accepts_headers(&self, headers: &Headers) -> bool {
        headers
            .get(HOST)
            .is_none_or(|host| self.admission.accepts_host(host))
    }

    fn respond(&self, request: Request) -> impl Future<Output = Response<Body>> {
        if let Err(problem) = server::check_host(Version::HTTP_11, request.headers.get_all(HOST)) {
            return ready(*responses::bad_host(problem)).left_future();
        }
        let response = self
            .entrance
            .invoke(Outgoing::from(request), self.caller, self.recognise);
        response.map(|response| *response).right_future()
    }

    fn should_close(&self) -> bool {
        self.admission.is_closing()
    }
}

struct NodeService<'a> {
    hops: &'a Hops,
    peer: &'a SerialPeer,
}

impl Service for NodeService<'_> {
    type Body = Body;

    fn accepts_path(&self, path: &str) -> bool {
        // Check the routes rather than the controller's state, which Raft sometimes locks. Peers that are missing from
        // the routes fall back to HTTP/2 and are checked there.
        self.hops.is_member(self.peer.id) && path.starts_with(HOP_PREFIX)
    }

    fn respond(&self, request: Request) -> impl Future<Output = Response<Body>> {
        self.hops
            .invoke(self.peer.id, Outgoing::from(request))
            .map(|response| *response)
    }

    fn should_close(&self) -> bool {
        false
    }
}
