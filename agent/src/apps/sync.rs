//! Exchanges reports and orders with the leader (`api::apps::sync`), and tracks the lease.

use std::{sync::Arc, time::Duration};

use api::{
    apps::sync::{Answer, LEASE, MAX_WAIT, Report, SYNC_PATH},
    versioned::{decode, encode},
};
use bytes::Bytes;
use http::Request;
use http_body_util::{BodyExt as _, Limited};
use tokio::time::{Instant, sleep, timeout};
use transport::Body;

use super::{RETRY, Shared, disks::Disks};
use crate::publish::publish;

/// The time limit for a response.
const ANSWER_LIMIT: Duration = MAX_WAIT.saturating_add(Duration::from_secs(5));

/// The shortest time between requests. It collects the changes that come in quick succession.
const PAUSE: Duration = Duration::from_millis(30);

/// The maximum size of a response.
const MAX_ANSWER_BYTES: usize = 64 << 20;

pub(super) async fn run(shared: &Shared) {
    let mut reports = shared.report.subscribe();
    let mut digest = String::new();
    let mut renewed: Option<Instant> = None;
    loop {
        publish(
            &shared.has_lease,
            renewed.is_some_and(|renewed| renewed.elapsed() < LEASE),
        );
        let disks = shared.disks.as_ref().map(Disks::list).unwrap_or_default();
        let mut report = Report {
            disks,
            ..reports.borrow_and_update().clone()
        };
        // The leader holds a request only if the digest is current. Constant changes would replace every held request, so
        // the lease is renewed by one that is neither held nor replaced.
        let must_renew = renewed.is_none_or(|renewed| renewed.elapsed() > LEASE / 4);
        if !must_renew {
            report.digest.clone_from(&digest);
        }
        let (began, leader) = (Instant::now(), shared.members.leader());
        let another_leads = async {
            while shared.members.leader() == leader {
                tick::next(RETRY).await;
            }
        };
        let answer = tokio::select! {
            answer = timeout(ANSWER_LIMIT, ask(shared, &report)) => answer.ok().flatten(),
            () = another_leads => continue,
            _ = async { tokio::join!(sleep(PAUSE), reports.changed()) }, if !must_renew => continue,
        };
        let Some(answer) = answer else {
            // Without apps, there are only disks to report, and the leader may be too old to know this path.
            let has_apps = shared.members.gateway().routes().apps;
            sleep(if has_apps { RETRY / 4 } else { MAX_WAIT }).await;
            continue;
        };
        renewed = Some(began);
        // The orders go first, so that a new lease cannot start an app under old ones.
        if let Some(orders) = answer.orders.filter(|_| answer.digest != digest) {
            shared.orders.send_replace(Some(Arc::new(orders)));
            digest = answer.digest;
        }
    }
}

async fn ask(shared: &Shared, report: &Report) -> Option<Answer> {
    let leader = shared.peer(shared.members.leader()?)?;
    let request = Request::post(SYNC_PATH).body(Body::from(Bytes::from(encode(report))));
    let response = shared.client.request(leader, request.ok()?).await.ok()?;
    let body = response
        .status()
        .is_success()
        .then(|| Limited::new(response.into_body(), MAX_ANSWER_BYTES))?;
    decode(&body.collect().await.ok()?.to_bytes()).ok()
}
