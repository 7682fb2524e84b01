//! Exchanges reports and orders with the leader (`api::apps::sync`), and tracks the lease.

use std::{sync::Arc, time::Duration};

use api::apps::sync::{LEASE, MAX_WAIT};
use tokio::time::{Instant, sleep, timeout};

use super::{RETRY, Shared, host::Host};
use crate::publish::publish;

const ANSWER_LIMIT: Duration = MAX_WAIT.saturating_add(Duration::from_secs(5));

/// The minimum time between requests, which batches changes that come in quick succession.
const PAUSE: Duration = Duration::from_millis(30);

pub(super) async fn run<H: Host>(shared: &Shared<H>) {
    let mut reports = shared.report.subscribe();
    let mut digest = String::new();
    let mut renewed: Option<Instant> = None;
    loop {
        publish(
            &shared.has_lease,
            renewed.is_some_and(|renewed| renewed.elapsed() < LEASE),
        );
        let mut report = reports.borrow_and_update().clone();
        // The leader holds a request open only if its digest is current. Constant changes could cancel every such
        // request, so a lease renewal omits the digest and is not cancelled by changes.
        let must_renew = renewed.is_none_or(|renewed| renewed.elapsed() > LEASE / 4);
        if !must_renew {
            report.digest.clone_from(&digest);
        }
        let (began, leader) = (Instant::now(), shared.host.leader());
        let another_leads = async {
            while shared.host.leader() == leader {
                tick::next(RETRY).await;
            }
        };
        let answer = tokio::select! {
            answer = timeout(ANSWER_LIMIT, shared.host.ask(report)) => answer.ok().flatten(),
            () = another_leads => continue,
            _ = async { tokio::join!(sleep(PAUSE), reports.changed()) }, if !must_renew => continue,
        };
        let Some(answer) = answer else {
            // Retry slowly if there are no apps, because only disks need reporting and an older leader may not have
            // this route.
            let has_apps = shared.host.has_apps();
            sleep(if has_apps { RETRY / 4 } else { MAX_WAIT }).await;
            continue;
        };
        renewed = Some(began);
        // Publish the orders before the lease, so that a new lease cannot start an app under stale orders.
        if let Some(orders) = answer.orders.filter(|_| answer.digest != digest) {
            shared.orders.send_replace(Some(Arc::new(orders)));
            digest = answer.digest;
        }
    }
}
