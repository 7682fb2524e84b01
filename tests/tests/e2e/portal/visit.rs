//! A test fixture that combines a demo cluster with a browser for its portal.

use serde_json::{Value, json};
use tests::{
    browser::{Browser, UNTRUSTED_HOST},
    demo::Demo,
};

/// A demo cluster, and a browser that visits its portal.
pub(crate) struct Visit {
    pub(crate) browser: Browser,
    pub(crate) demo: Demo,
    /// The portal's origin, as used by the browser.
    pub(crate) origin: String,
}

/// Presses *Run*, and waits for the response.
pub(crate) fn invoke(browser: &Browser) {
    browser.click("#send");
    browser.wait(
        "the call to finish",
        "!document.querySelector('#send').hasAttribute('aria-busy')",
    );
    let connection_lost = browser.value("document.body.innerText.includes('No response: the connection')");
    assert_eq!(connection_lost, false, "no response: {:#?}", browser.console());
}

impl Visit {
    /// Starts a demo with one node. No page is open yet.
    pub(crate) fn start() -> Self {
        Self::of(Demo::builder().nodes(1).start())
    }

    /// Starts a browser for `demo`. No page is open yet.
    pub(crate) fn of(demo: Demo) -> Self {
        let origin = demo.portal.clone();
        let browser = Browser::start();
        Self {
            browser,
            demo,
            origin,
        }
    }

    /// Starts a demo with four nodes, and uses a host name that the browser does not trust, as on a real network.
    pub(crate) fn with_untrusted_host() -> Self {
        let visit = Self::of(Demo::start());
        let origin = visit.origin.replace("127.0.0.1", UNTRUSTED_HOST);
        Self { origin, ..visit }
    }

    /// Starts a demo with one node, signs in and opens the overview.
    pub(crate) fn signed_in() -> Self {
        Self::signed_in_with_nodes(1)
    }

    /// Like [`Self::signed_in`], for tests that need several nodes.
    pub(crate) fn signed_in_with_nodes(nodes: u16) -> Self {
        let visit = Self::of(Demo::builder().nodes(nodes).start());
        visit.open("/ui/");
        visit.sign_in();
        visit
    }

    pub(crate) fn open(&self, path: &str) {
        self.browser.open(&format!("{}{path}", self.origin));
    }

    /// Presses *Run*, and waits for the response.
    pub(crate) fn invoke(&self) {
        invoke(&self.browser);
    }

    /// Submits the sign-in form and waits for the requested page.
    pub(crate) fn sign_in(&self) {
        self.browser.fill("input[name=password]", &self.demo.password);
        self.browser.click("form button");
        self.browser
            .wait("the portal", "!!document.querySelector('nav.main')");
    }

    /// Deploys the built-in image `image` as the function `name`, and waits for a replica.
    pub(crate) fn deploy(&self, name: &str, image: &str) {
        self.demo
            .deploy(json!({"service": name, "image": format!("bramble/{image}:latest")}));
    }

    /// See [`Browser::assert_no_errors`].
    pub(crate) fn assert_no_errors(&self, when: &str, allowed: &[&str]) {
        self.browser.assert_no_errors(when, allowed);
    }

    /// Returns the function as the API reports it.
    pub(crate) fn function(&self, name: &str) -> Value {
        self.demo.function(name)
    }
}
