//! Listens on the published ports of all apps.

use std::{
    collections::{BTreeMap, BTreeSet, HashMap},
    io,
    net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr},
    sync::Arc,
    time::Duration,
};

use api::apps::{Port, Protocol};
use bytes::Bytes;
use futures_util::{SinkExt as _, StreamExt as _};
use tokio::{
    net::{TcpListener, UdpSocket},
    sync::mpsc,
    task::JoinSet,
    time::{sleep, timeout},
};
use tokio_util::task::AbortOnDropHandle;

use super::{
    RETRY, Shared,
    relay::{MAX_DATAGRAM, Party, Target, datagrams},
};

/// A UDP client is forgotten after this time without traffic.
const UDP_IDLE: Duration = Duration::from_secs(120);

/// The number of a UDP client's datagrams that can wait. Further ones are dropped.
const UDP_QUEUE: usize = 32;

/// Keeps a listener on each of the `addresses` for every published port.
pub(super) async fn run(shared: &Arc<Shared>, addresses: &[Option<IpAddr>]) {
    let mut updates = shared.orders.subscribe();
    let mut listeners: BTreeMap<(Port, Option<IpAddr>), (Target, AbortOnDropHandle<()>)> = BTreeMap::new();
    loop {
        let orders = updates.borrow_and_update().clone().unwrap_or_default();
        let mut wanted = BTreeMap::new();
        for (app, route) in &orders.routes {
            for (service, port) in route
                .services
                .iter()
                .flat_map(|(name, service)| service.ports.iter().map(move |port| (name, port)))
            {
                let target = Target {
                    app: app.clone(),
                    service: service.clone(),
                    protocol: port.protocol,
                    port: port.target,
                };
                wanted.insert(*port, target);
            }
        }
        let outdated: Vec<_> = listeners
            .extract_if(.., |(port, _), (target, _)| wanted.get(port) != Some(target))
            .collect();
        for (_, (_, task)) in outdated {
            // Another service may be about to take the port.
            task.abort();
            _ = task.await;
        }
        let mut blocked = BTreeSet::new();
        for (port, target) in wanted {
            for address in addresses {
                if listeners.contains_key(&(port, *address)) {
                    continue;
                }
                match listen(shared, *address, port.published, &target).await {
                    Ok(task) => _ = listeners.insert((port, *address), (target.clone(), task)),
                    Err(_) => _ = blocked.insert(port),
                }
            }
        }
        let pause = if blocked.is_empty() { Duration::MAX } else { RETRY };
        // The virtual Pis of a demo share their ports, so only one of them can listen.
        if shared.config.is_its_own_machine() {
            shared.report.send_if_modified(|report| {
                std::mem::replace(&mut report.blocked_ports, blocked.clone()) != blocked
            });
        }
        _ = timeout(pause, updates.changed()).await;
    }
}

async fn listen(
    shared: &Arc<Shared>,
    address: Option<IpAddr>,
    port: u16,
    target: &Target,
) -> io::Result<AbortOnDropHandle<()>> {
    // An IPv6 socket takes IPv4 too. The second address is for systems without IPv6.
    let all = [IpAddr::from(Ipv6Addr::UNSPECIFIED), Ipv4Addr::UNSPECIFIED.into()];
    let addresses = address
        .map_or(all, |address| [address; 2])
        .map(|address| SocketAddr::new(address, port));
    let (shared, target) = (shared.clone(), target.clone());
    Ok(AbortOnDropHandle::new(match target.protocol {
        Protocol::Tcp => tokio::spawn(serve_tcp(
            shared,
            TcpListener::bind(&addresses[..]).await?,
            target,
        )),
        Protocol::Udp => tokio::spawn(serve_udp(shared, UdpSocket::bind(&addresses[..]).await?, target)),
    }))
}

async fn serve_tcp(shared: Arc<Shared>, listener: TcpListener, target: Target) {
    loop {
        match listener.accept().await {
            Ok((client, _)) => shared.forward(client, target.clone(), Party::Clients(target.app.clone())),
            Err(_) => sleep(RETRY / 10).await,
        }
    }
}

async fn serve_udp(shared: Arc<Shared>, socket: UdpSocket, target: Target) {
    let socket = Arc::new(socket);
    let mut clients: HashMap<SocketAddr, mpsc::Sender<Bytes>> = HashMap::new();
    let (mut sessions, mut buffer) = (JoinSet::new(), vec![0; MAX_DATAGRAM]);
    loop {
        let Ok((length, client)) = socket.recv_from(&mut buffer).await else {
            sleep(RETRY / 10).await;
            continue;
        };
        if clients.get(&client).is_none_or(mpsc::Sender::is_closed) {
            clients.retain(|_, queue| !queue.is_closed());
            while sessions.try_join_next().is_some() {}
            let Some(permits) = shared.limits.admit(Party::Clients(target.app.clone())) else {
                continue;
            };
            let (queue, requests) = mpsc::channel(UDP_QUEUE);
            let session = udp_session(shared.clone(), socket.clone(), client, target.clone(), requests);
            sessions.spawn(async move { (Box::pin(session).await, drop(permits)) });
            clients.insert(client, queue);
        }
        _ = clients[&client].try_send(Bytes::copy_from_slice(&buffer[..length]));
    }
}

/// Forwards one client's datagrams, until it is idle or the app moves.
async fn udp_session(
    shared: Arc<Shared>,
    socket: Arc<UdpSocket>,
    client: SocketAddr,
    target: Target,
    mut requests: mpsc::Receiver<Bytes>,
) -> Option<()> {
    let mut orders = shared.orders.subscribe();
    let mut service = datagrams(shared.connect(&target).await?);
    loop {
        let exchange = async {
            tokio::select! {
                request = requests.recv() => service.send(request?).await.ok(),
                reply = service.next() => socket.send_to(&reply?.ok()?, client).await.ok().map(drop),
                _ = orders.changed() => None,
            }
        };
        timeout(UDP_IDLE, exchange).await.ok()??;
    }
}
