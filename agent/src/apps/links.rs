//! Connects this node's functions to the apps that their namespaces may use.
//!
//! A function resolves an app's name to a virtual address. The firewall redirects connections for virtual addresses to
//! this node, which identifies the function by the connection's source address.

use std::{net::IpAddr, sync::Arc, time::Duration};

use api::apps::{LINK_PORT, Protocol};
use tokio::{
    net::{TcpListener, TcpStream},
    sync::watch,
    time::sleep,
};
use tracing::warn;

use super::{
    RETRY_DELAY, Shared,
    relay::{Party, Target},
};
use crate::{engine::CallerIdentity, replicas::callers::Callers};

/// How often to check the firewall rules, in case another program has reloaded the firewall.
const FIREWALL_CHECK_INTERVAL: Duration = Duration::from_secs(60);

pub(super) async fn run(shared: &Arc<Shared>, mut bridge: watch::Receiver<Option<IpAddr>>, callers: Callers) {
    let Some(engine) = shared.engine.get() else { return };
    let mut has_warned = false;
    loop {
        let address = *bridge.borrow_and_update();
        let listen = async {
            let listener = TcpListener::bind((address?, LINK_PORT)).await.ok()?;
            loop {
                let (client, peer) = listener.accept().await.ok()?;
                if let Some((target, party)) = destination(shared, &callers, &client, peer.ip()) {
                    shared.forward(client, target, party);
                }
            }
        };
        let redirect = async {
            loop {
                let linked = engine.link_apps().await;
                if let Err(problem) = &linked
                    && !std::mem::replace(&mut has_warned, true)
                {
                    warn!(%problem, "functions on this node cannot reach apps");
                }
                sleep(if linked.is_ok() {
                    FIREWALL_CHECK_INTERVAL
                } else {
                    5 * RETRY_DELAY
                })
                .await;
            }
        };
        tokio::select! {
            None::<()> = listen => sleep(RETRY_DELAY).await,
            () = redirect, if address.is_some() => {}
            Ok(()) = bridge.changed() => {}
        }
    }
}

/// Returns the app service that a function is connecting to, if the function's namespace may use that service.
fn destination(
    shared: &Shared,
    callers: &Callers,
    client: &TcpStream,
    from: IpAddr,
) -> Option<(Target, Party)> {
    let original_destination = rustix::net::sockopt::ip_original_dst(client).ok()?;
    let namespace = callers
        .function(CallerIdentity::Address(from))?
        .namespace()
        .to_owned();
    let orders = shared.orders();
    let mut allowed = orders
        .routes
        .iter()
        .filter(|(_, route)| route.namespaces.contains(&namespace));
    let target = allowed.find_map(|(app, route)| {
        let (service, _) = route
            .services
            .iter()
            .find(|(_, service)| service.address == *original_destination.ip())?;
        Some(Target {
            app: app.clone(),
            service: service.clone(),
            protocol: Protocol::Tcp,
            port: original_destination.port(),
        })
    })?;
    Some((target, Party::Functions(namespace)))
}
