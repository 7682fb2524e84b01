//! The roles that this program plays in the benchmark's child processes: a function or a gateway.

use std::{
    collections::BTreeMap, convert::Infallible, io::Write as _, net::SocketAddr, path::Path, sync::Arc,
};

use anyhow::{Context as _, Result};
use api::{
    Generation, NodeId, ReplicaId, SessionId, Timestamp,
    leader::sync::{FunctionRoute, Routes},
    protection::{self, KnownToken, Policy},
};
use bytes::Bytes;
use gateway::{Gateway, GatewayConfig, Threads};
use http::{Request, Response};
use http_body_util::{BodyExt as _, Full};
use hyper::{body::Incoming, server::conn::http1, service::service_fn};
use hyper_util::rt::TokioIo;
use tokio::{
    net::{TcpListener, TcpSocket},
    runtime::Handle,
};
use tokio_util::sync::CancellationToken;
use transport::{Client, Hosts, Identity, PeerId};

use crate::{bodies::LARGE_BODY_BYTES, setups::TOKEN};

#[path = "../../tests/common/listener.rs"]
mod listener;

/// The number of nodes in the large configuration.
const NODES: u32 = 96;

/// Runs a role on as many threads as a node has.
pub(crate) fn run(role: impl Future<Output = Result<()>> + Send + 'static) -> Result<()> {
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .worker_threads(2)
        .enable_all()
        .build()?;
    runtime.block_on(runtime.spawn(role))?
}

/// Creates a listener with the same backlog as nodes and watchdogs use.
fn listen() -> Result<TcpListener> {
    let socket = TcpSocket::new_v4()?;
    socket.bind("127.0.0.1:0".parse()?)?;
    Ok(socket.listen(1024)?)
}

/// Runs the function, which reads the request and responds with a greeting, or with a large body at `/big`.
pub(crate) async fn upstream() -> Result<()> {
    let listener = listen()?;
    announce(&[listener.local_addr()?])?;
    let big = Bytes::from(vec![0; LARGE_BODY_BYTES]);
    loop {
        let (socket, _) = listener.accept().await?;
        socket.set_nodelay(true)?;
        let big = big.clone();
        let service = service_fn(move |mut request: Request<Incoming>| {
            let body = match request.uri().path() {
                "/big" => big.clone(),
                _ => Bytes::from_static(b"hello\n"),
            };
            async move {
                while let Some(Ok(_)) = request.body_mut().frame().await {}
                let response = Response::builder().header("content-type", "text/plain");
                response.body(Full::new(body))
            }
        });
        tokio::spawn(http1::Builder::new().serve_connection(TokioIo::new(socket), service));
    }
}

/// Returns routes to one replica of `hello` on the node `at`, plus `others` functions with three replicas each on other
/// nodes.
fn routes(at: NodeId, others: u32) -> Result<Routes> {
    let mut routes = Routes {
        revision: Generation { epoch: 1, number: 1 },
        ..Routes::default()
    };
    let route = |ready| FunctionRoute {
        ready,
        ..FunctionRoute::default()
    };
    for number in 0..others {
        let node = |replica: u32| NodeId::from_number((replica % NODES).into());
        let replicas = 3 * number + 2..3 * number + 5;
        let ready = replicas.map(|replica| (ReplicaId(replica.into()), node(replica)));
        let name = format!("other-{number}").parse()?;
        routes.functions.insert(name, route(ready.collect()));
        routes.nodes.insert(node(number), "127.0.0.1:1".parse()?);
    }
    let ready = BTreeMap::from([(ReplicaId(1), at)]);
    let identity = protection::Identity::user("anna").with_token("doorbell", ["guard".parse()?].into());
    let policy = Policy {
        allows_anonymous: false,
        grants: [identity.name.clone()].into(),
        networks: None,
    };
    let validity = Some((Timestamp::default(), Timestamp::from_millis(u64::MAX)));
    routes
        .tokens
        .insert(SessionId::from_token(TOKEN), KnownToken { identity, validity });
    routes.functions.insert(
        "guard".parse()?,
        FunctionRoute {
            policy: Some(Arc::new(policy)),
            ..route(ready.clone())
        },
    );
    routes.functions.insert("hello".parse()?, route(ready));
    Ok(routes)
}

/// Runs a gateway. `replica` is either `id@address` for a replica on another node, or `address,id` for a local replica
/// that node `id` may also call.
pub(crate) async fn gateway(identity: String, replica: String, others: u32) -> Result<()> {
    let identity = Arc::new(Identity::load(Path::new(&identity))?);
    let config = GatewayConfig {
        node: identity.id(),
        name: "pi".to_owned(),
        version: "bench".to_owned(),
        ..GatewayConfig::default()
    };
    let gateway = Gateway::new(
        config,
        Client::new(identity.clone()).with_runtime(Handle::current()),
    );
    let invocations = Threads::start()?;
    if let Some((node, address)) = replica.split_once('@') {
        let mut routes = routes(node.parse()?, others)?;
        routes.nodes.insert(node.parse()?, address.parse()?);
        gateway.set_routes(routes);
    } else {
        let (address, caller) = replica.split_once(',').context("no caller")?;
        gateway.set_local(&BTreeMap::from([(ReplicaId(1), Some(address.parse()?))]));
        let mut routes = routes(identity.id(), others)?;
        routes.nodes.insert(caller.parse()?, "127.0.0.1:1".parse()?);
        gateway.set_routes(routes);
    }

    let public = listen()?;
    let nodes = listen()?;
    announce(&[public.local_addr()?, nodes.local_addr()?])?;
    let hops = service_fn({
        let gateway = gateway.clone();
        move |request: Request<Incoming>| {
            let gateway = gateway.clone();
            async move {
                let peer = request
                    .extensions()
                    .get::<PeerId>()
                    .map_or_else(NodeId::default, |peer| peer.0);
                Ok::<_, Infallible>(gateway.invoke_hop(peer, request).await)
            }
        }
    });
    let hosts = Hosts {
        join: None,
        serial: Some(gateway.serial_host(invocations.clone())),
    };
    let never = CancellationToken::new();
    tokio::spawn(transport::serve_with(
        nodes,
        identity,
        |_| true,
        hops,
        hosts,
        never,
    ));
    let (public, others) = (public.into_std()?, Handle::current());
    let first = invocations.first().clone();
    let serve = async move {
        listener::serve(TcpListener::from_std(public)?, gateway, invocations, others).await;
        Ok(())
    };
    first.spawn(serve).await?
}

/// Reports the listening addresses to the parent process.
fn announce(addresses: &[SocketAddr]) -> Result<()> {
    let line: Vec<String> = addresses.iter().map(ToString::to_string).collect();
    println!("{}", line.join(" "));
    Ok(std::io::stdout().flush()?)
}
