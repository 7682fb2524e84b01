//! Keeps this Pi's routes to its own apps on the home network (`engine::docker::apps::home_network`).

use std::{collections::BTreeSet, time::Duration};

use api::apps::sync::{Order, Task};
use tokio::time::timeout;

use super::Shared;

/// How often the routes are checked, because the kernel deletes them when a link goes down.
const CHECK_INTERVAL: Duration = Duration::from_secs(20);

fn address(order: &Order) -> Option<std::net::Ipv4Addr> {
    let model = order
        .model
        .as_ref()
        .filter(|_| matches!(order.task, Task::Run { .. }))?;
    model
        .services
        .values()
        .find_map(|service| order.grant_for(service)?.address)
}

pub(super) async fn run(shared: &Shared) {
    let Some(engine) = shared.engine.get() else { return };
    let (mut updates, mut last_problem) = (shared.orders.subscribe(), None);
    loop {
        let orders = updates.borrow_and_update().clone();
        let addresses = orders.map(|orders| BTreeSet::from_iter(orders.copies.values().filter_map(address)));
        if let Some(addresses) = &addresses {
            let problem = Box::pin(engine.route_to_services(addresses)).await.err();
            if let Some(problem) = problem.as_ref().filter(|_| problem != last_problem) {
                tracing::warn!(%problem, "this node cannot reach its own apps on the home network");
            }
            last_problem = problem;
        }
        let is_idle = last_problem.is_none() && addresses.is_none_or(|addresses| addresses.is_empty());
        _ = timeout(
            if is_idle { Duration::MAX } else { CHECK_INTERVAL },
            updates.changed(),
        )
        .await;
    }
}
