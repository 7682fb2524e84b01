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
struct AcceptAll;

impl Admission for AcceptAll {
    fn accepts(&self, _: &str) -> bool {
        true
    }

    fn is_closing(&self) -> bool {
        false
    }

    fn wait_for_shutdown(&self) -> BoxFuture<'_, Duration> {
        Box::pin(pending())
    }
}

/// Serves fast-path calls on `threads`, and all other requests with hyper on `hyper_runtime`.
pub(crate) async fn serve(listener: TcpListener, gateway: Gateway, threads: Threads, hyper_runtime: Handle) {
    while let Ok((socket, client)) = listener.accept().await {
        _ = socket.set_nodelay(true);
        threads.spawn(serve_connection(
            socket,
            client,
            gateway.clone(),
            hyper_runtime.clone(),
        ));
    }
}

async fn serve_connection(
    mut socket: TcpStream,
    client: SocketAddr,
    gateway: Gateway,
    hyper_runtime: Handle,
) {
    socket.move_to_current_runtime();
    let caller = Caller::new(client, false);
    let Some(mut unserved) = gateway.serve(Box::new(socket), &caller, &AcceptAll).await else {
        return;
    };
    hyper_runtime.spawn(async move {
        unserved.get_mut().move_to_current_runtime();
        let invoke = service_fn(move |request| {
            let gateway = gateway.clone();
            async move { Ok::<_, Infallible>(gateway.invoke(request, client).await) }
        });
        let connection = http1::Builder::new().serve_connection(TokioIo::new(unserved), invoke);
        _ = connection.with_upgrades().await;
    });
}
