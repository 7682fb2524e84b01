//! The bramble that the user journeys run against. A journey has only the bramble's address and password, and a hook
//! that switches the Pis on and off.
//!
//! If `BRAMBLE_JOURNEY_URL` and `BRAMBLE_JOURNEY_PASSWORD` are set, the journeys use a fresh bramble that an external
//! script has started. The hook then prints `power: cut NODE` or `power: restore NODE`, and waits for a line on
//! standard input.

use std::{env, io, sync::Arc, time::Duration};

use serde_json::{Value, json};
use tests::{
    apps::Bramble,
    browser::Browser,
    demo::{Client, TestResponse},
    hosts::{PASSWORD, Resolver, Software},
    inbox::Inbox,
};
use wait::{Check, Wait};

use crate::hosts::docker::has_docker;

/// Three hosts, each with its own network namespace and Docker Engine, and a laptop that reaches them only through the
/// name `bramble.local`.
struct DockerHarness {
    avahi: Arc<Resolver>,
    bramble: Bramble,
}

pub(super) struct Target {
    /// `None` if an external script controls the Pis.
    docker: Option<DockerHarness>,
    url: String,
    pub(super) password: String,
    /// The time limit for any step.
    pub(super) limit: Duration,
}

impl Target {
    pub(super) fn start() -> Option<Self> {
        if let Ok(url) = env::var("BRAMBLE_JOURNEY_URL") {
            return Some(Self {
                docker: None,
                url,
                password: env::var("BRAMBLE_JOURNEY_PASSWORD").unwrap(),
                limit: Duration::from_mins(15),
            });
        }
        let bramble = has_docker().then(|| Bramble::start(3))??;
        let avahi = Arc::new(bramble.lan.resolver(Software::Avahi, "laptop"));
        Some(Self {
            url: bramble.lan.url_by_name(&avahi),
            docker: Some(DockerHarness { avahi, bramble }),
            password: PASSWORD.to_owned(),
            limit: Duration::from_mins(5),
        })
    }

    /// Whether the Pis were started externally, in which case they might be emulated and therefore slow.
    pub(super) fn is_slow(&self) -> bool {
        self.docker.is_none()
    }

    /// Starts a server on the Pis' network that receives notifications. Returns `None` if an external script controls
    /// that network.
    pub(super) fn inbox(&self) -> Option<Inbox> {
        Some(self.docker.as_ref()?.bramble.lan.inbox())
    }

    pub(super) fn url(&self) -> String {
        self.url.clone()
    }

    pub(super) fn set_power(&mut self, node: &str, is_on: bool) {
        let Some(docker) = &mut self.docker else {
            println!("power: {} {node}", if is_on { "restore" } else { "cut" });
            assert_ne!(io::stdin().read_line(&mut String::new()).unwrap(), 0);
            return;
        };
        let mut hosts = docker.bramble.lan.hosts.iter_mut();
        let host = hosts.find(|host| host.name().unwrap() == node).unwrap();
        if is_on {
            host.restore_power();
        } else {
            host.cut_power();
        }
    }

    pub(super) fn visitor(&self) -> Client {
        Client::new(&self.url()).with_timeout(self.limit)
    }

    pub(super) fn admin(&self) -> Client {
        self.visitor().signed_in("admin", &self.password).showing_errors()
    }

    /// Waits until `check` succeeds. On a timeout, the failure message lists the bramble's latest events.
    #[track_caller]
    pub(super) fn wait<C: Check>(&self, what: &str, check: impl FnMut() -> C) -> C::Value {
        // Poll infrequently, because emulated Pis are slow.
        let wait = Wait::up_to(self.limit).every(self.limit / 600);
        wait.until_or_explain(what, check, || {
            let events = self.admin().try_send("GET", "/api/v1/activity?limit=15", "");
            events.map(|events| events.text()).unwrap_or_default()
        })
    }

    /// Sends a request as admin, retrying while the bramble has no leader, and asserts that the request succeeds.
    #[track_caller]
    pub(super) fn send(&self, method: &str, path: &str, body: &Value) -> TestResponse {
        let body = Some(body).filter(|body| !body.is_null());
        let body = body.map(Value::to_string).unwrap_or_default();
        let response = self.wait(&format!("a response to {method} {path}"), || {
            match self.admin().try_send(method, path, body.clone()) {
                Some(response) if response.status != 503 => Ok(response),
                other => Err(other.map(|response| response.text())),
            }
        });
        assert!(response.status.is_success(), "{method} {path}: {response:?}");
        response
    }

    pub(super) fn get(&self, path: &str) -> Value {
        self.send("GET", path, &Value::Null).json()
    }

    pub(super) fn nodes(&self) -> Vec<Value> {
        serde_json::from_value(self.get("/api/v1/nodes")).unwrap()
    }

    pub(super) fn deploy(&self, function: &Value) {
        self.send("POST", "/system/functions", function);
    }

    pub(super) fn remove(&self, name: &str, namespace: &str) {
        let function = json!({"functionName": name, "namespace": namespace});
        self.send("DELETE", "/system/functions", &function);
    }

    /// Calls a function until it succeeds with a response that contains `expected`.
    #[track_caller]
    pub(super) fn expect(&self, function: &str, body: &str, expected: &str) {
        let path = format!("/function/{function}");
        self.wait(&format!("{function} to respond with {expected}"), || {
            // Use a shorter timeout, because a connection to a Pi that is still booting can hang.
            match self
                .visitor()
                .with_timeout(self.limit / 3)
                .try_send("POST", &path, body.to_owned())
            {
                Some(response) if response.status == 200 && response.text().contains(expected) => Ok(()),
                other => Err(other.map(|response| (response.status, response.text()))),
            }
        });
    }

    pub(super) fn wait_for_app(&self, name: &str, status: &str) {
        self.wait(&format!("{name} to be {status}"), || {
            let app = self.get(&format!("/api/v1/apps/{name}"));
            if app["status"] == status { Ok(()) } else { Err(app) }
        });
    }

    /// Fetches the page at a `.local` URL. Multicast DNS does not reach emulated Pis, so for those the name is only
    /// sent in the `Host` header.
    pub(super) fn open_by_name(&self, url: &str) -> Option<String> {
        if let Some(docker) = &self.docker {
            let arguments = ["--silent", "--noproxy", "*", "--max-time", "30", url];
            return docker.avahi.run("curl", &arguments);
        }
        let visitor = self.visitor().with("host", url.strip_prefix("http://")?);
        Some(visitor.try_send("GET", "/", "")?.text())
    }

    /// Starts a browser in which nobody is signed in.
    pub(super) fn browser(&self) -> Browser {
        let mut browser = Browser::start();
        browser.timeout = self.limit;
        browser
    }

    pub(super) fn open(&self, browser: &Browser, path: &str) {
        browser.open(&format!("{}{path}", self.url()));
    }

    pub(super) fn sign_in(&self, browser: &Browser, user: &str, password: &str) {
        self.open(browser, "/ui/sign-in");
        browser.fill("input[name=user]", user);
        browser.fill("input[name=password]", password);
        browser.click("form button");
        browser.wait("the portal", "!!document.querySelector('nav.main')");
    }
}

/// Returns the deployment of a Python function, with a time limit that allows for an emulated processor.
pub(super) fn python(name: &str, namespace: &str, code: &str) -> Value {
    let mut function = tests::classroom::python(name, namespace, code);
    function["envVars"] = json!({"exec_timeout": "300s"});
    function
}
