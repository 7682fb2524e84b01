//! Asks watchdogs whether their source code loads. The requests bypass the gateway, so they do not count as calls.

use std::{collections::BTreeMap, net::SocketAddr, sync::Arc, time::Duration};

use api::{Message, ReplicaId, backoff::Backoff, message};
use gateway::{Mask, Masks, describe_failure};
use http::{HeaderValue, StatusCode};
use tokio::{
    task::AbortHandle,
    time::{sleep, timeout},
};

use super::{
    Replicas,
    handles::SharedReplicas,
    probe::{HealthResponse, request_health},
    renewal,
    trial::{Outcome, Question},
};
use crate::engine::Engine;

/// The response header with the version of the code that was tried.
const VERSION: &str = "x-function-version";

/// The response header with the id and the arguments of an error.
const TRANSLATION: &str = "x-function-error-i18n";

/// The time limit for one request. A watchdog that needs longer responds with 503 before that.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

/// The time limit for all requests together. A watchdog normally enforces the function's own limit long before.
const TRIAL_TIMEOUT: Duration = Duration::from_mins(10);

const RETRY: Backoff = Backoff::new(Duration::from_millis(5), Duration::from_secs(1));

/// The tasks that are asking watchdogs. Dropping this stops them.
pub(super) struct TrialRequests<E> {
    engine: Arc<E>,
    shared: SharedReplicas,
    masks: Masks,
    tasks: BTreeMap<ReplicaId, (Question, AbortHandle)>,
}

impl<E: Engine> TrialRequests<E> {
    pub(super) fn new(engine: Arc<E>, shared: SharedReplicas, masks: Masks) -> Self {
        Self {
            engine,
            shared,
            masks,
            tasks: BTreeMap::new(),
        }
    }

    /// Asks the questions that are new, and gives up those that are obsolete.
    pub(super) fn update(&mut self, replicas: &Replicas) {
        let questions = replicas.questions();
        self.tasks.retain(|replica, (question, task)| {
            let is_open = questions.get(replica) == Some(&*question) && !task.is_finished();
            if !is_open {
                task.abort();
            }
            is_open
        });
        for (replica, question) in questions {
            self.tasks.entry(replica).or_insert_with(|| {
                let (engine, shared, masks) = (self.engine.clone(), self.shared.clone(), self.masks.clone());
                let task = tokio::spawn(ask(engine, shared, masks, replica, question.clone()));
                (question, task.abort_handle())
            });
        }
    }
}

impl<E> Drop for TrialRequests<E> {
    fn drop(&mut self) {
        self.tasks.values().for_each(|(_, task)| task.abort());
    }
}

async fn ask(
    engine: Arc<impl Engine>,
    shared: SharedReplicas,
    masks: Masks,
    replica: ReplicaId,
    question: Question,
) {
    let response = timeout(TRIAL_TIMEOUT, final_response(question.address, question.version)).await;
    let (function, has_fallback) = {
        let replicas = shared.lock();
        let owner = replicas.tracked.get(&replica).and_then(|tracked| tracked.owner());
        let fallback = replicas.desired(replica).and_then(|desired| desired.fallback);
        (owner.map(|owner| owner.function), fallback.is_some())
    };
    let outcome = match response {
        Ok(response) if response.status == StatusCode::OK => {
            // A watchdog of the previous release says 200 without trying anything, which would cost the fallback.
            let is_blind = has_fallback && !response.headers.contains_key(VERSION);
            if is_blind && renewal::renew(&*engine, &shared, replica).await {
                Outcome::Outdated
            } else {
                Outcome::Loaded
            }
        }
        Ok(response) => {
            let mask = function.and_then(|function| masks.get(&function));
            Outcome::Failed(explanation(response, mask.as_deref()))
        }
        Err(_) => Outcome::TimedOut(message!(
            "replicas.trial-timed-out",
            "its code did not load within {minutes} minutes; move slow work into the handler",
            minutes = TRIAL_TIMEOUT.as_secs() / 60
        )),
    };
    shared
        .lock()
        .record_trial(replica, &question, outcome, shared.now());
    shared.wake_reconciler();
}

/// Repeats the request until the watchdog has a result for the code `version`.
async fn final_response(address: SocketAddr, version: u64) -> HealthResponse {
    let (header, mut pause) = (format!("X-Bramble-Task: {version}\r\n"), Duration::ZERO);
    let version = HeaderValue::from(version);
    loop {
        if let Ok(Some(response)) = timeout(REQUEST_TIMEOUT, request_health(address, &header)).await
            && [StatusCode::OK, StatusCode::UNPROCESSABLE_ENTITY].contains(&response.status)
            && response
                .headers
                .get(VERSION)
                .is_none_or(|tried| *tried == version)
        {
            return response;
        }
        pause = RETRY.after(pause);
        sleep(pause).await;
    }
}

/// Returns the file, line and cause in one short line. Secrets are masked first, because a part of one is not recognised.
fn explanation(response: HealthResponse, mask: Option<&Mask>) -> Message {
    let (mut headers, mut body) = (response.headers, response.body);
    if let Some(mask) = mask {
        let id = String::from_utf8_lossy(
            headers
                .get(TRANSLATION)
                .map(HeaderValue::as_bytes)
                .unwrap_or_default(),
        );
        let masked = mask.apply(&body).into_owned();
        if masked != body || mask.apply(&id) != id {
            headers.remove(TRANSLATION);
        }
        body = masked;
    }
    let error = describe_failure(response.status, &headers, body.as_bytes());
    error.response.map_or(error.text, Message::from)
}

#[cfg(test)]
mod tests {
    use tokio::{
        io::{AsyncReadExt, AsyncWriteExt},
        net::TcpListener,
    };

    use super::*;

    /// Returns the final response of a watchdog that gives these `responses` in turn.
    async fn ask_watchdog(responses: &[&str]) -> HealthResponse {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let watchdog = async {
            for response in responses {
                let (mut stream, _) = listener.accept().await.unwrap();
                let mut request = Vec::new();
                while !request.ends_with(b"\r\n\r\n") {
                    request.push(stream.read_u8().await.unwrap());
                }
                assert!(
                    String::from_utf8(request)
                        .unwrap()
                        .contains("\r\nX-Bramble-Task: 7\r\n")
                );
                stream.write_all(response.as_bytes()).await.unwrap();
            }
        };
        tokio::join!(final_response(listener.local_addr().unwrap(), 7), watchdog).0
    }

    fn refusal(cause: &str) -> String {
        let id = format!(r#"{{"id":"python.unknown-name","args":{{"name":"{cause}"}}}}"#);
        format!(
            "HTTP/1.1 422 Unprocessable Entity\r\nX-Function-Version: 7\r\nX-Function-Error: handler.py:3\r\n\
             X-Function-Error-I18n: {id}\r\n\r\nhandler.py, line 3: {cause}\nmore"
        )
    }

    #[tokio::test]
    async fn watchdog_is_asked_until_it_has_tried_the_right_code() {
        let busy = "HTTP/1.1 503 Service Unavailable\r\n\r\n";
        let other = "HTTP/1.1 200 OK\r\nX-Function-Version: 8\r\n\r\n";
        let error = explanation(ask_watchdog(&["", busy, other, &refusal("prnt")]).await, None);
        assert_eq!(error, "handler.py, line 3: prnt");
        assert!(error.includes("python.unknown-name"));
    }

    #[tokio::test]
    async fn secret_is_masked_even_where_the_error_is_cut() {
        let mask = Mask::new(["s3cret-value"]);
        for padding in [0, 275] {
            let cause = format!("{}s3cret-value", "x".repeat(padding));
            let error = explanation(ask_watchdog(&[&refusal(&cause)]).await, Some(&mask));
            assert!(
                error.ends_with("***") && !error.includes("python.unknown-name"),
                "{error}"
            );
        }
    }
}
