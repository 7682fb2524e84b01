//! Sends queued notifications and heartbeats while this controller is the leader. Retries and heartbeats write nothing
//! to the cards.

use std::time::Duration;

use api::Message;
use cluster::{
    Moment, ProblemAction,
    problems::{Pacing, Receiver},
    sealed::Sealed,
};
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;
use tracing::warn;

use super::{Problems, payload::Notification, send::SendError};
use crate::leader::{LeaderTask, run_while_leading};

/// Just under a minute, because Uptime Kuma expects a heartbeat every minute by default.
const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(50);

/// How long a stopping controller waits for a message in flight, which the next leader would otherwise repeat.
const STOP_GRACE: Duration = Duration::from_secs(2);

pub(super) async fn run(problems: &Problems, stop: &CancellationToken) {
    let outbox = Outbox {
        problems,
        receiver: None,
        pacing: Pacing::default(),
        sent: Vec::new(),
    };
    let heartbeat = Heartbeat {
        problems,
        url: None,
        due: Moment::default(),
    };
    let bramble = &problems.bramble;
    let loops = async {
        tokio::join!(
            run_while_leading(bramble, stop, outbox),
            run_while_leading(bramble, stop, heartbeat)
        );
    };
    let overdue = async {
        stop.cancelled().await;
        sleep(STOP_GRACE).await;
    };
    tokio::select! {
        () = loops => {}
        () = overdue => {}
    }
}

/// Stores the result of a delivery attempt. Of several consecutive failures, only the first is logged.
fn record_result(last_error: &mut Option<Message>, result: Result<(), SendError>, what: &str) {
    if let (None, Err(error)) = (&last_error, &result) {
        warn!(reason = %error.reason, "failed to send {what}; retrying");
    }
    *last_error = result.err().map(|error| error.reason);
}

struct Outbox<'a> {
    problems: &'a Problems,
    /// The receiver that `pacing` applies to.
    receiver: Option<Receiver>,
    pacing: Pacing,
    /// The notices in the last delivered message. They are remembered so that they are not sent again if recording the
    /// delivery fails.
    sent: Vec<u64>,
}

impl LeaderTask for Outbox<'_> {
    const INTERVAL: Duration = Duration::from_secs(1);

    async fn pass(&mut self) -> Option<Duration> {
        let (problems, bramble) = (self.problems, &self.problems.bramble);
        let notices = {
            let state = bramble.state();
            let recorded = state.problems();
            if self.receiver != recorded.receiver {
                self.reset();
                self.receiver.clone_from(&recorded.receiver);
                // Waiting for the next pass lets a new leader apply the rest of the log.
                return None;
            }
            if state.leader() != Some(bramble.id)
                || !self.pacing.allows(&recorded.outbox, bramble.clock.now())
            {
                return None;
            }
            recorded.next_message()
        };
        if !self.sent.contains(&notices.first()?.number) {
            let result = problems.notify(&Notification::new(&notices)).await;
            if let Err(error) = &result {
                self.pacing.failed(error.retry_after, bramble.clock.now());
            }
            let has_failed = result.is_err();
            record_result(&mut problems.local().receiver_error, result, "a notification");
            if has_failed {
                return None;
            }
            self.pacing.succeeded(bramble.clock.now());
            self.sent = notices.iter().map(|notice| notice.number).collect();
        }
        let numbers = self.sent.clone();
        bramble
            .propose_and_log(ProblemAction::ConfirmNotices { numbers }.into())
            .await;
        None
    }

    fn reset(&mut self) {
        (self.receiver, self.pacing) = (None, Pacing::default());
        self.problems.local().receiver_error = None;
    }
}

struct Heartbeat<'a> {
    problems: &'a Problems,
    /// The address that `due` applies to.
    url: Option<Sealed>,
    due: Moment,
}

impl LeaderTask for Heartbeat<'_> {
    const INTERVAL: Duration = Duration::from_secs(2);

    async fn pass(&mut self) -> Option<Duration> {
        let problems = self.problems;
        let url = problems.bramble.state().problems().heartbeat.clone();
        if self.url != url {
            self.reset();
            self.url = url;
        }
        let now = problems.bramble.clock.now();
        if self.url.is_some() && now >= self.due {
            self.due = now.after(HEARTBEAT_INTERVAL);
            let result = problems.send_heartbeat().await;
            record_result(&mut problems.local().heartbeat_error, result, "the heartbeat");
        }
        None
    }

    fn reset(&mut self) {
        self.due = Moment::default();
        self.problems.local().heartbeat_error = None;
    }
}
