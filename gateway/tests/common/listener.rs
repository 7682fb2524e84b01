//! A client listener that works like a node's, but without its limits. The benchmark uses it too.

use std::{convert::Infallible, future::pending, net::SocketAddr, time::Duration};

use futures_util::future::BoxFuture;
use gateway::{Admission, Caller, Gateway, Threads};
use hyper::{server::conn::http1, service::service_fn};
use hyper_util::rt::TokioIo;
use tokio::{
    net::{TcpListener, TcpStream},
    runtime::Handle,
};
use transport::Stream as _;

/// Accepts every invocation, and never closes a connection.
struct Open;

impl Admission for Open {
    fn takes(&self, _: &str) -> bool {
        true
    }

    fn is_leaving(&self) -> bool {
        false
    }

    fn ends(&self) -> BoxFuture<'_, Duration> {
        Box::pin(pending())
    }
}

/// Serves ordinary invocations on `threads`, and all other requests with hyper on `hyper_runtime`.
pub(crate) async fn serve(listener: TcpListener, gateway: Gateway, threads: Threads, others: Handle) {
    while let Ok((socket, client)) = listener.accept().await {
        _ = socket.set_nodelay(true);
        threads.spawn(serve_one(socket, client, gateway.clone(), others.clone()));
    }
}

async fn serve_one(mut socket: TcpStream, client: SocketAddr, gateway: Gateway, others: Handle) {
    socket.move_here();
    let caller = Caller::new(client, false);
    let Some(mut rest) = gateway.serve(Box::new(socket), &caller, &Open).await else {
        return;
    };
    others.spawn(async move {
        rest.get_mut().move_here();
        let invoke = service_fn(move |request| {
            let gateway = gateway.clone();
            async move { Ok::<_, Infallible>(gateway.invoke(request, client).await) }
        });
        let connection = http1::Builder::new().serve_connection(TokioIo::new(rest), invoke);
        _ = connection.with_upgrades().await;
    });
}
