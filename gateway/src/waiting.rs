//! Calls that wait for other routes: to a replica that becomes ready, or to a function that was just deployed. The leader
//! is asked whether there is anything to wait for.

use std::{pin::pin, sync::Arc, time::Duration};

use api::{
    Generation,
    sync::{LatestRoutes, PROBLEM_PREFIX, ROUTES_PATH},
    versioned::decode,
};
use bytes::Bytes;
use http::{Request, StatusCode};
use http_body_util::{BodyExt, Limited};
use tokio::{
    sync::{Mutex, watch},
    time::{Instant, sleep_until, timeout, timeout_at},
};
use transport::Peer;

use crate::{answers, gateway::Inner, table::Entry};

/// Pause until the leader is asked again whether a function can run; it doubles each time, up to the second one. The first
/// answer may come before the leader has tried to place a replica.
const ASK_AGAIN: (Duration, Duration) = (Duration::from_millis(500), Duration::from_secs(5));

/// How long the leader may take to answer.
const ANSWER_LIMIT: Duration = Duration::from_secs(2);

/// Longest text that says why a function cannot run.
const MAX_PROBLEM_BYTES: usize = 64 << 10;

/// How long the route of a new function may take to reach every node: each has an open sync request, so it takes the
/// time of a response, and some more for a busy Pi.
const ROUTES_TRAVEL: Duration = Duration::from_millis(400);

/// How long an invocation waits for the first routes of a node that has just started.
const FIRST_ROUTES: Duration = Duration::from_secs(3);

/// Longest answer of a leader that is asked for the version of the latest routes.
const MAX_LATEST_BYTES: usize = 1024;

/// Why a function cannot run, if so, and when the leader was asked. Only one of the calls that wait asks at a time.
#[derive(Debug, Default)]
pub(crate) struct Problem(Mutex<Option<(Instant, Option<Bytes>)>>);

/// Notifies a waiting call when the routes change.
pub(crate) struct RouteChanges {
    changes: watch::Receiver<()>,
    until: Instant,
    question: Question,
}

/// When a call wants to know next whether its function can run at all.
#[derive(Clone, Copy)]
struct Question {
    at: Instant,
    pause: Duration,
}

impl RouteChanges {
    pub(crate) fn listen(changes: &watch::Sender<()>, limit: Duration) -> Self {
        let now = Instant::now();
        Self {
            changes: changes.subscribe(),
            until: now + limit,
            question: Question {
                at: now,
                pause: ASK_AGAIN.0,
            },
        }
    }

    /// Waits for the next change; returns `false` once the time is up.
    async fn came(&mut self) -> bool {
        matches!(timeout_at(self.until, self.changes.changed()).await, Ok(Ok(())))
    }

    /// Waits for the next change, or for `pause`; returns `false` once the time is up.
    pub(crate) async fn came_or_passes(&mut self, pause: Duration) -> bool {
        let first = self.until.min(Instant::now() + pause);
        match timeout_at(first, self.changes.changed()).await {
            Ok(change) => change.is_ok(),
            Err(_) => Instant::now() < self.until,
        }
    }
}

impl Inner {
    /// Waits a moment for an unknown function: another node may just have reported its deployment to a client, and
    /// the route is on its way. The leader tells whether there are newer routes.
    pub(crate) async fn arrives(&self, name: &str) -> Option<Arc<Entry>> {
        let limit = match self.table.load().routes.nodes.is_empty() {
            true => FIRST_ROUTES,
            false => ROUTES_TRAVEL,
        };
        let mut news = RouteChanges::listen(&self.changed, limit);
        let (mut latest, mut asked) = (None, false);
        let mut asking = pin!(self.latest_routes());
        loop {
            let table = self.table.load_full();
            let found = table.find(name).cloned();
            if found.is_some() || latest.is_some_and(|latest| latest <= table.routes.revision) {
                return found;
            }
            tokio::select! {
                told = &mut asking, if !asked => (latest, asked) = (told, true),
                came = news.came() => if !came { return None },
            }
        }
    }

    /// Waits for other routes; returns the response once there is nothing to wait for.
    pub(crate) async fn wait(&self, news: &mut RouteChanges, entry: &Entry) -> Option<answers::Answer> {
        let mut question = news.question;
        let answer = tokio::select! {
            came = news.came() => {
                let name = entry.function.to_string();
                (!came).then(|| answers::no_replica(&name, entry.wait_limit(self.config.wait_limit)))
            }
            problem = self.problem(entry, &mut question) => {
                let words = String::from_utf8_lossy(&problem);
                Some(answers::cannot_run(entry.function.name(), &words))
            }
        };
        news.question = question;
        answer
    }

    /// Returns why the function cannot run, once the leader says so.
    async fn problem(&self, entry: &Entry, question: &mut Question) -> Bytes {
        loop {
            sleep_until(question.at).await;
            let mut said = entry.counts.problem.0.lock().await;
            if said.as_ref().is_none_or(|(asked, _)| *asked < question.at) {
                let asked = Instant::now();
                let path = format!("{PROBLEM_PREFIX}{}", entry.function);
                let answer = timeout(ANSWER_LIMIT, self.ask_leader(&path, MAX_PROBLEM_BYTES)).await;
                *said = Some((asked, answer.ok().flatten()));
            }
            if let Some((_, Some(problem))) = &*said {
                return problem.clone();
            }
            question.at = Instant::now() + question.pause;
            question.pause = (question.pause * 2).min(ASK_AGAIN.1);
        }
    }

    /// The version of the leader's routes; `None` if it does not answer.
    async fn latest_routes(&self) -> Option<Generation> {
        let body = self.ask_leader(ROUTES_PATH, MAX_LATEST_BYTES).await?;
        Some(decode::<LatestRoutes>(&body).ok()?.revision)
    }

    /// The leader's answer to GET `path`, if its status is 200.
    async fn ask_leader(&self, path: &str, max_bytes: usize) -> Option<Bytes> {
        let (leader, address) = {
            let table = self.table.load();
            let leader = table.routes.leader?;
            (leader, *table.routes.nodes.get(&leader)?)
        };
        let peer = Peer { id: leader, address };
        let request = Request::get(path).body(transport::Body::from(Bytes::new()));
        let answer = self.client.request(peer, request.ok()?).await.ok()?;
        let is_answer = answer.status() == StatusCode::OK;
        let body = Limited::new(answer.into_body(), max_bytes).collect().await;
        Some(body.ok().filter(|_| is_answer)?.to_bytes())
    }
}
