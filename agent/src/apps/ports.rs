//! Listens on the published ports of all apps.

use std::{
    collections::{BTreeMap, BTreeSet},
    io,
    net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr},
    sync::Arc,
    time::Duration,
};

use api::apps::{Port, Protocol};
use tokio::{
    net::TcpListener,
    time::{sleep, timeout},
};
use tokio_util::task::AbortOnDropHandle;

use super::{
    RETRY_DELAY, Shared,
    relay::{Party, Target},
    udp,
};
use crate::discovery::interfaces::addresses_of;

/// How often to check for new IP addresses, when a port is bound to single addresses.
const ADDRESS_CHECK_INTERVAL: Duration = Duration::from_secs(5);

/// Returns the addresses at which other computers reach this node.
fn own_addresses() -> Vec<Option<IpAddr>> {
    let interfaces = if_addrs::get_if_addrs().unwrap_or_default();
    addresses_of(&interfaces).map(Some).collect()
}

/// Keeps a listener on each of the `addresses` for every published port, or on the port's own address while this node has it.
pub(super) async fn run(shared: &Arc<Shared>, addresses: &[Option<IpAddr>]) {
    let mut updates = shared.orders.subscribe();
    let mut listeners: BTreeMap<(Port, Option<IpAddr>), (Target, AbortOnDropHandle<()>)> = BTreeMap::new();
    loop {
        let orders = updates.borrow_and_update().clone().unwrap_or_default();
        let mut wanted = BTreeMap::new();
        for (app, route) in &orders.routes {
            for (service, port) in route.services.iter().flat_map(|(name, service)| {
                service
                    .ports
                    .iter()
                    .chain(&service.bound_ports)
                    .map(move |port| (name, port))
            }) {
                let target = Target {
                    app: app.clone(),
                    service: service.clone(),
                    protocol: port.protocol,
                    port: port.target,
                };
                wanted.insert(*port, target);
            }
        }
        let own = own_addresses();
        let outdated: Vec<_> = listeners
            .extract_if(.., |(port, address), (target, _)| {
                wanted.get(port) != Some(target) || !(addresses.contains(address) || own.contains(address))
            })
            .collect();
        for (_, (_, task)) in outdated {
            // Wait for the listener to close, because another service may be about to take the port.
            task.abort();
            _ = task.await;
        }
        let is_ipv4 = |address: &Option<IpAddr>| matches!(address, Some(IpAddr::V4(_)));
        let (mut blocked, mut pause) = (BTreeSet::new(), Duration::MAX);
        for (port, target) in wanted {
            let mut pending = addresses.to_vec();
            if port.address.is_some() {
                pending = Vec::from_iter(own.contains(&port.address).then_some(port.address));
                pause = pause.min(ADDRESS_CHECK_INTERVAL);
            }
            while let Some(address) = pending.pop() {
                if listeners.contains_key(&(port, address)) {
                    continue;
                }
                match listen(shared, address, port.published, &target).await {
                    Ok(task) => _ = listeners.insert((port, address), (target.clone(), task)),
                    // Try each of the node's addresses instead, because the port may be in use only on loopback. For
                    // example, systemd-resolved uses port 53 there.
                    Err(_)
                        if own.iter().any(is_ipv4)
                            && address.is_none_or(|address| address.is_unspecified()) =>
                    {
                        pending.extend(own.iter().filter(|own| is_ipv4(own) || !is_ipv4(&address)));
                        pause = pause.min(ADDRESS_CHECK_INTERVAL);
                    }
                    Err(_) => {
                        blocked.insert(port);
                        pause = RETRY_DELAY;
                    }
                }
            }
        }
        // Report blocked ports only on real hardware. A demo's virtual Pis share one machine, so only one of them can
        // listen on each port.
        if shared.config.has_own_hardware() {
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
    // An IPv6 socket also accepts IPv4. The second address is a fallback for systems without IPv6.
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
        Protocol::Udp => tokio::spawn(udp::serve(shared, udp::Socket::bind(&addresses).await?, target)),
    }))
}

async fn serve_tcp(shared: Arc<Shared>, listener: TcpListener, target: Target) {
    loop {
        match listener.accept().await {
            Ok((client, _)) => shared.forward(client, target.clone(), Party::Clients(target.app.clone())),
            Err(_) => sleep(RETRY_DELAY / 10).await,
        }
    }
}
