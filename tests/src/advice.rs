//! Tests the advice that comes with a problem: cause it, get one alert, do what it says, and see it clear.
//!
//! The tables are in `tests/in_process/advice` and, for faults that need real hosts, `tests/e2e/apps/advice`.

use std::{thread, time::Duration};

use api::problems::ProblemKind;
use serde_json::{Value, json};

use crate::{apps::Bramble, http_client::TestResponse, in_process::Nodes, inbox::Inbox, table::PASSWORD};

/// Defines one test per row. The columns are the scenario, followed by the fields of [`Row`].
#[macro_export]
macro_rules! advice_table {
    ($($module:ident::$name:ident, $kind:ident, $alerts:literal, $advice:literal;)*) => {$(
        #[test]
        fn $name() {
            let row = $crate::advice::Row {
                kind: ::api::problems::ProblemKind::$kind,
                alerts: $alerts,
                advice: $advice,
            };
            row.run($module::$name);
        }
    )*};
}

/// The expected outcome of one fault.
#[derive(Clone, Copy, Debug)]
pub struct Row {
    pub kind: ProblemKind,
    /// The number of alerts, which is also the number of all-clears.
    pub alerts: usize,
    /// The part of the problem's fix that the scenario follows.
    pub advice: &'static str,
}

impl Row {
    /// Runs a scenario. It returns `None` only if it has printed why this computer cannot run it.
    pub fn run<T: Into<Option<Cleared>>>(self, scenario: impl FnOnce(Self) -> T) {
        scenario(self);
    }
}

/// Proof that a scenario ran until its problem had cleared.
#[derive(Debug)]
pub struct Cleared(());

/// A bramble on a simulated or a real clock.
pub trait Pis {
    /// The time limit for any wait, in seconds.
    const LIMIT_S: u32;

    /// Starts a server that the nodes can send notifications to.
    fn start_inbox(&self) -> Inbox;

    /// Sends a request to a node as admin.
    fn exchange(&mut self, node: usize, method: &str, path: &str, body: &Value) -> Option<TestResponse>;

    /// Lets time pass.
    fn pass(&mut self, seconds: u64);
}

impl Pis for Nodes {
    const LIMIT_S: u32 = 240;

    fn start_inbox(&self) -> Inbox {
        self.inbox()
    }

    fn exchange(&mut self, node: usize, method: &str, path: &str, body: &Value) -> Option<TestResponse> {
        let sent = self.send(
            &self.visitor(node).signed_in("admin", PASSWORD),
            method,
            path,
            body,
        );
        self.wait_for_response(sent)
    }

    fn pass(&mut self, seconds: u64) {
        self.advance(Duration::from_secs(seconds));
    }
}

impl Pis for Bramble {
    const LIMIT_S: u32 = 720;

    fn start_inbox(&self) -> Inbox {
        self.lan.inbox()
    }

    fn exchange(&mut self, node: usize, method: &str, path: &str, body: &Value) -> Option<TestResponse> {
        let body = if body.is_null() {
            String::new()
        } else {
            body.to_string()
        };
        let client = self.lan.hosts[node].client().with_timeout(wait::LIMIT);
        client.try_send(method, path, body)
    }

    fn pass(&mut self, seconds: u64) {
        thread::sleep(Duration::from_secs(seconds));
    }
}

/// An admin who gets a bramble's alerts. If the test fails, this prints the problems and alerts that were seen.
#[derive(Debug)]
pub struct Owner<P> {
    pub pis: P,
    pub inbox: Inbox,
    /// The node that gets the requests.
    pub via: usize,
    /// Other kinds that may send alerts. Any further alert fails the test.
    pub unrelated: Vec<ProblemKind>,
    row: Row,
    has_seen_problem: bool,
    /// Each different list of problems, in order.
    lists: Vec<Vec<Value>>,
    last_response: String,
}

impl<P: Pis> Owner<P> {
    /// Turns on notifications.
    pub fn new(row: Row, pis: P) -> Self {
        let mut owner = Self {
            inbox: pis.start_inbox(),
            pis,
            via: 0,
            // The test computer's disk may be nearly full, and most scenarios have fewer than three Pis.
            unrelated: vec![ProblemKind::CardFull, ProblemKind::NoSpareController],
            row,
            has_seen_problem: false,
            lists: Vec::new(),
            last_response: String::new(),
        };
        owner.unrelated.retain(|kind| *kind != row.kind);
        let receiver = json!({"format": "webhook", "url": owner.inbox.url});
        owner.request("PUT", "/api/v1/notifications/receiver", &receiver);
        // Give the other controllers time to receive the setting.
        owner.pis.pass(3);
        owner
    }

    /// Runs `check` once a second until it returns a value.
    pub fn wait<T>(&mut self, what: &str, mut check: impl FnMut(&mut Self) -> Option<T>) -> T {
        for _ in 0..P::LIMIT_S {
            if let Some(found) = check(self) {
                return found;
            }
            self.pis.pass(1);
        }
        let last = self.last_response.clone();
        self.listed();
        panic!("timed out waiting for {what}; last response: {last}");
    }

    /// Returns the response to a request, unless the bramble is unavailable.
    fn try_request(&mut self, method: &str, path: &str, body: &Value) -> Option<TestResponse> {
        let response = self.pis.exchange(self.via, method, path, body)?;
        self.last_response = format!("{method} {path}: {} {:.2000}", response.status, response.text());
        (!response.status.is_server_error()).then_some(response)
    }

    /// Sends a request that must not be refused, and returns the response's JSON.
    pub fn request(&mut self, method: &str, path: &str, body: &Value) -> Value {
        let response = self.wait(path, |owner| owner.try_request(method, path, body));
        assert!(response.status.is_success(), "{}", self.last_response);
        response.json()
    }

    /// Returns the listed problems of the row's kind, or `None` if the bramble is unavailable.
    fn listed(&mut self) -> Option<Vec<Value>> {
        let list = self.try_request("GET", "/api/v1/problems", &Value::Null)?.json();
        let mut all = list["problems"].as_array()?.clone();
        all.extend(list["advice"].as_array().into_iter().flatten().cloned());
        if self.lists.last() != Some(&all) {
            self.lists.push(all.clone());
        }
        all.retain(|problem| problem["kind"] == self.row.kind.as_str());
        Some(all)
    }

    fn wait_for_notice(&mut self, status: &str) -> Value {
        let kind = self.row.kind.as_str();
        self.wait(&format!("the notification `{status} {kind}`"), |owner| {
            let mut notices = owner.inbox.notices().into_iter();
            notices.find(|notice| notice["status"] == status && notice["kind"] == kind)
        })
    }

    /// Asserts that exactly the expected number of notifications with each of these statuses has arrived.
    fn assert_notices(&self, statuses: &[&str]) {
        let mut notices = self.inbox.notices();
        notices.retain(|notice| self.unrelated.iter().all(|kind| notice["kind"] != kind.as_str()));
        let received = notices
            .iter()
            .map(|notice| json!([notice["status"], notice["kind"]]));
        let expected = statuses
            .iter()
            .flat_map(|status| vec![json!([status, self.row.kind.as_str()]); self.row.alerts]);
        assert_eq!(Vec::from_iter(received), Vec::from_iter(expected));
    }

    /// Waits for the problem and any alert, checks that they give the row's advice, and returns the problem.
    pub fn sees_problem(&mut self) -> Value {
        let alert = (self.row.alerts > 0).then(|| self.wait_for_notice("problem"));
        let problem = self.wait("the problem to be listed", |owner| owner.listed()?.pop());
        for shown in alert.iter().chain([&problem]) {
            let fix = shown["fix"].as_str().unwrap_or_default();
            assert!(fix.contains(self.row.advice), "the advice has changed: {fix}");
        }
        // Leave time for an alert that is not due.
        self.pis.pass(if alert.is_some() { 5 } else { 15 });
        self.assert_notices(&["problem"]);
        self.has_seen_problem = true;
        problem
    }

    /// Waits until the problem has gone, and checks that each alert got one all-clear.
    pub fn sees_it_clear(&mut self) -> Cleared {
        assert!(self.has_seen_problem, "call `sees_problem` first");
        if self.row.alerts > 0 {
            self.wait_for_notice("resolved");
        } else {
            self.wait("the problem to clear", |owner| {
                owner.listed().filter(Vec::is_empty)
            });
        }
        self.pis.pass(5);
        let listed = self.wait("the list of problems", Self::listed);
        assert!(listed.is_empty(), "the problem has returned");
        self.assert_notices(&["problem", "resolved"]);
        Cleared(())
    }

    /// Mutes a problem that ends when it is muted, and waits for that.
    pub fn dismisses(&mut self, problem: &Value) {
        let path = format!(
            "/api/v1/problems/{}/mute",
            problem["id"].as_str().unwrap_or_default()
        );
        self.request("PUT", &path, &json!({"always": false}));
        self.wait("the muted problem to end", |owner| {
            let list = owner.try_request("GET", "/api/v1/problems", &Value::Null)?.json();
            list["muted"].as_array().is_none_or(Vec::is_empty).then_some(())
        });
    }

    /// Checks that a dismissed problem does not return. It gets no all-clear.
    pub fn sees_it_stay_away(&mut self) -> Cleared {
        self.pis.pass(30);
        let listed = self.wait("the list of problems", Self::listed);
        assert!(listed.is_empty(), "the problem has returned");
        self.assert_notices(&["problem"]);
        Cleared(())
    }

    /// Downloads a backup.
    pub fn downloads_backup(&mut self) {
        self.request(
            "POST",
            "/api/v1/backup",
            &json!({"passphrase": "green otter paper violet"}),
        );
    }

    /// Follows *Replace this Pi* for a node without apps. `change_card` must start the Pi with a new card.
    pub fn replaces(&mut self, node: &str, change_card: impl FnOnce(&mut P)) {
        let path = format!("/api/v1/replacements/{node}");
        let view = |owner: &mut Self| owner.request("GET", &path, &Value::Null);
        self.request("POST", &path, &Value::Null);
        let mut is_shutting_down = false;
        self.wait("the Pi to be off", |owner| {
            let step = view(owner)["step"].clone();
            if step == "switch_off" && !is_shutting_down {
                let power = format!("/api/v1/nodes/{node}/power");
                // A new leader refuses this until the node has reported.
                let response = owner.try_request("POST", &power, &json!({"action": "shutdown"}))?;
                is_shutting_down = response.status.is_success();
            }
            (step == "adopt").then_some(())
        });
        change_card(&mut self.pis);
        let new = self.wait("the new card to be offered", |owner| {
            let candidates = view(owner)["candidates"].as_array()?.clone();
            candidates
                .into_iter()
                .find(|candidate| candidate["is_new"] == true)
        });
        self.request("POST", &format!("{path}/adopt"), &json!({"id": new["id"]}));
        self.wait("the last step", |owner| {
            (view(owner)["step"] == "done").then_some(())
        });
        self.request("DELETE", &path, &Value::Null);
    }
}

impl<P> Drop for Owner<P> {
    fn drop(&mut self) {
        if thread::panicking() {
            eprintln!("── {:?}\n── lists of problems, oldest first", self.row);
            self.lists.iter().for_each(|list| eprintln!("{}", json!(list)));
            eprintln!("── alerts and all-clears");
            self.inbox
                .notices()
                .iter()
                .for_each(|notice| eprintln!("{notice}"));
        }
    }
}

/// Returns the name of the node or app that a problem concerns.
pub fn subject(problem: &Value) -> &str {
    let parts = problem["id"].as_str().and_then(|id| id.split_once(':'));
    parts.expect("the problem has a subject").1
}
