//! A blocking WebDriver client for headless Chromium, with a temporary profile. The headless shell needs a third of the
//! CPU time of the full browser. [`engines`] starts Firefox and WebKit instead.
//!
//! When a wait fails, the error includes the page's text and the console.

pub mod engines;

use std::{
    cell::Cell,
    collections::BTreeMap,
    io::{BufRead, BufReader},
    path::Path,
    process::{Child, Command, Stdio},
    thread,
    time::Duration,
};

use fantoccini::{
    Client, ClientBuilder, Locator, elements::Element, error::CmdError, wd::WebDriverCompatibleCommand,
};
use http::Method;
use hyper_util::client::legacy::connect::HttpConnector;
use serde_json::{Value, json};
use tempfile::TempPath;
use tokio::runtime::{Builder, Runtime};
use wait::{Check, Wait};

use crate::preload;

/// Scrolls an element clear of the sticky bars, and lets it capture the pointer. The driver takes long to click after it has
/// aimed, so a banner or a live update could otherwise send the click to another element.
const PREPARE_CLICK: &str = "
    const [element] = arguments;
    element.scrollIntoView({ block: 'center', inline: 'center' });
    window.aiming?.abort();
    window.aiming = new AbortController();
    addEventListener('pointerdown', (event) => {
        const hasHit = !element.isConnected || event.composedPath().includes(element);
        (hasHit ? event.target : element).setPointerCapture(event.pointerId);
    }, { capture: true, once: true, signal: aiming.signal });
";

/// A name that leads to this computer, and that the browser does not trust as it trusts `localhost`: just as
/// `http://bramble.local` is to the browsers of its users.
pub const UNTRUSTED_HOST: &str = "bramble.test";

/// A screen size and colour scheme.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Screen {
    /// In words.
    pub name: &'static str,
    /// In CSS pixels.
    pub width: u32,
    /// In CSS pixels.
    pub height: u32,
    /// Whether the device wishes for dark colours.
    pub dark: bool,
}

impl Screen {
    /// A small phone.
    pub const fn phone(dark: bool) -> Self {
        Self {
            name: if dark { "phone, dark" } else { "phone, light" },
            width: 360,
            height: 740,
            dark,
        }
    }

    /// A projector, or a laptop.
    pub const fn projector(dark: bool) -> Self {
        Self {
            name: if dark {
                "projector, dark"
            } else {
                "projector, light"
            },
            width: 1280,
            height: 800,
            dark,
        }
    }

    /// A tablet, held upright.
    pub const TABLET: Self = Self {
        name: "tablet",
        width: 768,
        height: 1024,
        dark: false,
    };

    /// A Chromebook.
    pub const LAPTOP: Self = Self {
        name: "laptop",
        width: 1366,
        height: 768,
        dark: false,
    };

    /// The screens that pupils use.
    pub const SIZES: [Self; 3] = [Self::phone(false), Self::TABLET, Self::LAPTOP];
}

/// A command beyond the standard's, below the session's address.
#[derive(Debug)]
struct Extension {
    path: &'static str,
    body: Value,
}

impl WebDriverCompatibleCommand for Extension {
    fn endpoint(&self, base: &url::Url, session: Option<&str>) -> Result<url::Url, url::ParseError> {
        base.join(&format!("session/{}/{}", session.unwrap_or_default(), self.path))
    }

    fn method_and_body(&self, _: &url::Url) -> (Method, Option<String>) {
        (Method::POST, Some(self.body.to_string()))
    }
}

/// One request that the browser made.
#[derive(Clone, Debug)]
pub struct Sent {
    /// The request's URL.
    pub url: String,
    /// Bytes of the answer on the wire, head and body, where it came to its end.
    pub bytes: u64,
}

/// A running browser.
#[derive(Debug)]
pub struct Browser {
    client: Client,
    /// Its own, so that it is driven from the network of the thread that uses it.
    runtime: Runtime,
    driver: Child,
    clicks: Cell<u32>,
    /// The time limit for any step of a page.
    pub patience: Duration,
    /// The library that Chromium preloads. Other browsers have none.
    steady_network: Option<TempPath>,
}

/// Chromium without windows, as Debian has it: not the script in `/usr/bin`, which the driver would end in its place.
const PROGRAM: &str = "/usr/lib/chromium/chromium-headless-shell";

/// Two drivers that start at once may choose the same port; one of them gives up.
const DRIVER_ATTEMPTS: u32 = 5;

/// Starts a driver; answers it with its port.
fn start_driver(preload: &Path) -> Option<(Child, u16)> {
    let cure = "On Debian, as root: apt-get install chromium-headless-shell chromium-driver";
    let mut driver = Command::new("chromedriver")
        .arg("--port=0")
        .env("LD_PRELOAD", preload)
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .stderr(Stdio::null())
        .spawn()
        .unwrap_or_else(|error| panic!("chromedriver does not start ({error}). {cure}"));
    let mut lines = BufReader::new(driver.stdout.take().expect("piped above")).lines();
    let told = lines.by_ref().map_while(Result::ok).find_map(|line| {
        let (_, port) = line.split_once("successfully on port ")?;
        port.trim_end_matches('.').parse().ok()
    });
    let Some(port) = told else {
        _ = driver.kill();
        _ = driver.wait();
        return None;
    };
    thread::spawn(move || lines.for_each(drop));
    Some((driver, port))
}

impl Browser {
    /// Starts one, with nothing remembered.
    pub fn start() -> Self {
        let steady_network = preload::library("steady_network");
        let (driver, port) = (0..DRIVER_ATTEMPTS)
            .find_map(|_| start_driver(&steady_network))
            .expect("chromedriver finds a port");

        let args = [
            // By this, the driver knows where to look for pages.
            "--headless",
            "--no-sandbox",
            "--disable-gpu",
            "--disable-quic",
            "--no-first-run",
            "--disable-background-networking",
            "--disable-component-update",
            "--disable-sync",
            "--disable-dev-shm-usage",
            "--no-proxy-server",
            "--force-prefers-reduced-motion",
            "--window-size=1280,800",
        ];
        let mut args: Vec<String> = args.map(str::to_owned).into();
        args.push(format!(
            "--host-resolver-rules=MAP {UNTRUSTED_HOST} 127.0.0.1, MAP bramble.local 127.0.0.1"
        ));
        let wishes = json!({
            "goog:chromeOptions": {"binary": PROGRAM, "args": args},
            "goog:loggingPrefs": {"browser": "ALL", "performance": "ALL"},
        });
        let browser = Self::connect(driver, port, &wishes, Some(steady_network));
        browser.cdp("Network.setCacheDisabled", json!({"cacheDisabled": false}));
        browser
    }

    /// Has a running driver start its browser.
    fn connect(mut driver: Child, port: u16, wishes: &Value, steady_network: Option<TempPath>) -> Self {
        let wishes = wishes.as_object().expect("written so").clone();
        let runtime = Builder::new_current_thread()
            .enable_all()
            .build()
            .expect("a runtime can be made");
        let client = runtime
            .block_on(
                ClientBuilder::new(HttpConnector::new())
                    .capabilities(wishes)
                    .connect(&format!("http://127.0.0.1:{port}")),
            )
            .unwrap_or_else(|error| {
                _ = driver.kill();
                panic!("the browser does not start: {error}")
            });
        Self {
            client,
            runtime,
            driver,
            clicks: Cell::new(0),
            patience: wait::LIMIT,
            steady_network,
        }
    }

    fn extension(&self, path: &'static str, body: Value) -> Value {
        self.runtime
            .block_on(self.client.issue_cmd(Extension { path, body }))
            .unwrap_or_else(|error| panic!("{path}: {error}"))
    }

    /// A command of the Chrome DevTools Protocol.
    pub fn cdp(&self, command: &str, params: Value) -> Value {
        self.extension("goog/cdp/execute", json!({"cmd": command, "params": params}))
    }

    /// Looks through this screen from now on.
    pub fn screen(&self, screen: Screen) {
        let phone = screen.width < 600;
        self.cdp(
            "Emulation.setDeviceMetricsOverride",
            json!({"width": screen.width, "height": screen.height, "deviceScaleFactor": 1, "mobile": phone}),
        );
        let scheme = if screen.dark { "dark" } else { "light" };
        self.cdp(
            "Emulation.setEmulatedMedia",
            json!({"features": [
                {"name": "prefers-color-scheme", "value": scheme},
                {"name": "prefers-reduced-motion", "value": "reduce"},
            ]}),
        );
    }

    /// Asks for pages in this language from now on, such as `de`.
    pub fn speak(&self, language: &str) {
        let agent = self.value("navigator.userAgent");
        self.cdp(
            "Emulation.setUserAgentOverride",
            json!({"userAgent": agent, "acceptLanguage": language}),
        );
    }

    /// Whether all of an element is on the screen, with nothing in front of its upper and lower edge.
    pub fn is_in_view(&self, selector: &str) -> bool {
        let script = "const it = document.querySelector(arguments[0]);
            const { left, right, top, bottom } = it.getBoundingClientRect();
            const isSeen = (y) => it.contains(document.elementFromPoint((left + right) / 2, y));
            return left >= 0 && right <= innerWidth && isSeen(top + 2) && isSeen(bottom - 2);";
        self.run(script, vec![json!(selector)]) == true
    }

    /// Presses keys, wherever the cursor is. `\n` is the Enter key, `\t` the tabulator.
    pub fn press(&self, keys: &str) {
        let keys = keys.replace('\n', "\u{e007}").replace('\t', "\u{e004}");
        let strokes = keys
            .chars()
            .flat_map(|key| ["keyDown", "keyUp"].map(|kind| json!({"type": kind, "value": key})));
        let keyboard = json!({"type": "key", "id": "keyboard", "actions": strokes.collect::<Vec<_>>()});
        self.extension("actions", json!({"actions": [keyboard]}));
    }

    /// Goes to an address and waits until it is loaded.
    pub fn open(&self, url: &str) {
        self.runtime
            .block_on(self.client.goto(url))
            .unwrap_or_else(|error| panic!("{url}: {error}"));
    }

    /// Opens another tab and looks at that one from now on; those before are hidden.
    pub fn new_tab(&self) {
        // Without windows, a tab is never hidden, so its page must be notified explicitly.
        let hide = "Object.defineProperty(document, 'hidden', { value: true });
            document.dispatchEvent(new Event('visibilitychange'));";
        self.run(hide, Vec::new());
        self.runtime
            .block_on(async {
                let tab = self.client.new_window(true).await?;
                self.client.switch_to_window(tab.handle).await
            })
            .unwrap_or_else(|error| panic!("another tab: {error}"));
    }

    /// Returns the current address.
    pub fn address(&self) -> String {
        let url = self
            .runtime
            .block_on(self.client.current_url())
            .expect("it is somewhere");
        url.to_string()
    }

    /// Runs `script` in the page and answers what it returns; `arguments` are its arguments.
    pub fn run(&self, script: &str, arguments: Vec<Value>) -> Value {
        self.runtime
            .block_on(self.client.execute(script, arguments))
            .unwrap_or_else(|error| panic!("{script}: {error}"))
    }

    /// The value of an expression in the page.
    pub fn value(&self, expression: &str) -> Value {
        self.run(&format!("return {expression};"), Vec::new())
    }

    /// Waits until an expression in the page is true as JavaScript sees it, which an empty text and 0 are not; returns its value.
    pub fn wait(&self, for_what: &str, expression: &str) -> Value {
        self.wait_up_to(self.patience, for_what, expression)
    }

    /// Like [`Self::wait`], with another time limit.
    pub fn wait_up_to(&self, patience: Duration, for_what: &str, expression: &str) -> Value {
        let script = format!("return ({expression}) || null;");
        // Scripts fail while the browser is between two pages.
        let check = || match self.runtime.block_on(self.client.execute(&script, Vec::new())) {
            Ok(value) if !value.is_null() => Ok(value),
            status => Err(status),
        };
        Wait::up_to(patience).until_or_explain(for_what, check, || self.story())
    }

    /// Waits until `check` succeeds. A timeout describes the page.
    fn until<C: Check>(&self, what: &str, check: impl FnMut() -> C) -> C::Value {
        Wait::up_to(self.patience).until_or_explain(what, check, || self.story())
    }

    /// Describes the browser's address, page content and console messages.
    fn story(&self) -> String {
        let shown = self.value("document.body.innerText");
        format!(
            "at {}\n{}\nconsole: {:#?}",
            self.address(),
            shown.as_str().unwrap_or_default(),
            // Only Chromium's driver has a log.
            self.steady_network
                .as_ref()
                .map(|_| self.console())
                .unwrap_or_default()
        )
    }

    /// The first visible element of a CSS selector, waiting for it.
    fn find(&self, selector: &str) -> Element {
        self.until(&format!("{selector} to be visible"), || {
            let found = self.runtime.block_on(async {
                for element in self.client.find_all(Locator::Css(selector)).await? {
                    if element.is_displayed().await? {
                        return Ok::<_, CmdError>(Some(element));
                    }
                }
                Ok(None)
            });
            found.ok().flatten()
        })
    }

    /// Clicks a visible element once.
    pub fn click(&self, selector: &str) {
        // The driver sends no click to an element that is covered or has been replaced.
        self.until(&format!("{selector} to be clickable"), || {
            let element = self.find(selector);
            let argument = serde_json::to_value(&element).expect("elements are values");
            self.runtime.block_on(async {
                self.client.execute(PREPARE_CLICK, vec![argument]).await?;
                element.click().await
            })
        });
        self.clicks.set(self.clicks.get() + 1);
    }

    /// Returns the position of an element's top right corner in the window.
    pub fn position(&self, selector: &str) -> Value {
        let script = "const { top, right } = document.querySelector(arguments[0]).getBoundingClientRect();
            return [top, right];";
        self.run(script, vec![json!(selector)])
    }

    /// Waits until the first element that matches `selector` contains `text`.
    pub fn wait_for_text(&self, selector: &str, text: &str) {
        let content = format!("document.querySelector({})?.textContent", json!(selector));
        self.wait(text, &format!("{content}?.includes({})", json!(text)));
    }

    /// Waits until the page has loaded, has rendered, and has the start of a response to every request.
    pub fn settle(&self) {
        let frames = "return new Promise((done) => requestAnimationFrame(() => requestAnimationFrame(() => setTimeout(done))));";
        let mut pending = BTreeMap::new();
        self.until("the page's requests", || {
            self.run(frames, Vec::new());
            // The previous page's last requests are never reported as ended, and other frames belong to functions.
            let page = self.cdp("Page.getFrameTree", json!({}))["frameTree"]["frame"]["loaderId"].take();
            pending.retain(|_, (loader, _)| *loader == page);
            let mut has_started_more = false;
            for event in self.events() {
                let params = &event["params"];
                let id = params["requestId"].to_string();
                match event["method"].as_str() {
                    Some("Network.requestWillBeSent") if params["loaderId"] == page => {
                        pending.insert(id, (page.clone(), params["request"]["url"].clone()));
                        has_started_more = true;
                    }
                    Some("Network.responseReceived" | "Network.loadingFailed") => _ = pending.remove(&id),
                    _ => {}
                }
            }
            if pending.is_empty() && !has_started_more {
                Ok(())
            } else {
                Err(pending.clone())
            }
        });
    }

    /// Returns the DevTools events since the last call.
    fn events(&self) -> Vec<Value> {
        let entries = self.extension("se/log", json!({"type": "performance"}));
        let event = |entry: &Value| {
            let mut message: Value = serde_json::from_str(entry["message"].as_str()?).ok()?;
            Some(message["message"].take())
        };
        entries
            .as_array()
            .into_iter()
            .flatten()
            .filter_map(event)
            .collect()
    }

    /// Clicks so far.
    pub fn clicks(&self) -> u32 {
        self.clicks.get()
    }

    /// Types into a field after what is in it. `\n` is the Enter key.
    pub fn type_into(&self, selector: &str, text: &str) {
        let element = self.find(selector);
        self.runtime
            .block_on(element.send_keys(&text.replace('\n', "\u{e007}")))
            .unwrap_or_else(|error| panic!("{selector}: {error}"));
    }

    /// Types into a field in place of what is in it.
    pub fn fill(&self, selector: &str, text: &str) {
        let element = self.find(selector);
        self.runtime
            .block_on(async {
                element.clear().await?;
                element.send_keys(text).await
            })
            .unwrap_or_else(|error| panic!("{selector}: {error}"));
    }

    /// Chooses an entry of a list by its words.
    pub fn choose(&self, selector: &str, words: &str) {
        let element = self.find(selector);
        self.runtime
            .block_on(element.select_by_label(words))
            .unwrap_or_else(|error| panic!("{selector}: {error}"));
    }

    /// The words of an element, as they are seen.
    pub fn text(&self, selector: &str) -> String {
        self.runtime
            .block_on(self.find(selector).text())
            .unwrap_or_else(|error| panic!("{selector}: {error}"))
    }

    /// Returns the value of a field.
    pub fn typed(&self, selector: &str) -> String {
        let value = self.run(
            "return document.querySelector(arguments[0]).value;",
            vec![json!(selector)],
        );
        value.as_str().unwrap_or_default().to_owned()
    }

    /// Loads the page again.
    pub fn reload(&self) {
        self.runtime
            .block_on(self.client.refresh())
            .expect("a page loads again");
    }

    /// Fails if the browser has logged an error or a policy violation since the last check. Entries that contain one of
    /// the `allowed` strings are ignored.
    #[track_caller]
    pub fn assert_no_errors(&self, when: &str, allowed: &[&str]) {
        let mut errors = self.console();
        errors.retain(|line| !allowed.iter().any(|text| line.contains(text)));
        assert!(errors.is_empty(), "{when}: {errors:#?}");
    }

    /// Returns the browser's errors and warnings since the last call, including policy violations.
    pub fn console(&self) -> Vec<String> {
        let entries = self.extension("se/log", json!({"type": "browser"}));
        let said = entries.as_array().into_iter().flatten();
        said.map(|entry| format!("{} {}", entry["level"], entry["message"]))
            .collect()
    }

    /// The requests that were made since it was last asked.
    pub fn requests(&self) -> Vec<Sent> {
        let mut sent: Vec<(String, Sent)> = Vec::new();
        for message in self.events() {
            let params = &message["params"];
            let id = params["requestId"].as_str().unwrap_or_default();
            match message["method"].as_str() {
                Some("Network.requestWillBeSent") => {
                    let url = params["request"]["url"].as_str().unwrap_or_default().to_owned();
                    sent.push((id.to_owned(), Sent { url, bytes: 0 }));
                }
                Some("Network.loadingFinished") => {
                    if let Some((_, request)) = sent.iter_mut().rev().find(|(known, _)| known == id) {
                        let length = &params["encodedDataLength"];
                        #[expect(
                            clippy::cast_possible_truncation,
                            reason = "a whole number, written as a float"
                        )]
                        let as_float = || length.as_f64().map(|bytes| bytes as u64);
                        request.bytes = length.as_u64().or_else(as_float).unwrap_or(0);
                    }
                }
                _ => {}
            }
        }
        sent.into_iter().map(|(_, request)| request).collect()
    }

    /// Returns the accessibility problems that axe finds, which affect users with low vision or without a mouse.
    pub fn barriers(&self) -> Vec<String> {
        if self.value("'axe' in window") == false {
            self.run(include_str!("../vendor/axe.min.js"), Vec::new());
        }
        // Frames are skipped because their content belongs to functions.
        let script = "return axe.run({ preload: false, iframes: false, resultTypes: ['violations'] }).then(({ violations }) =>
            violations.flatMap(({ id, nodes }) => nodes.map((node) => `${id}: ${node.html} ${node.failureSummary}`)));";
        serde_json::from_value(self.run(script, Vec::new())).expect("it is a list of texts")
    }

    /// Keeps a picture of the screen.
    pub fn picture(&self, path: &Path) {
        let picture = self
            .runtime
            .block_on(self.client.screenshot())
            .expect("a page can be drawn");
        std::fs::write(path, picture).unwrap_or_else(|error| panic!("{}: {error}", path.display()));
    }
}

impl Drop for Browser {
    fn drop(&mut self) {
        // Ending the session ends chromium; the driver is ours alone.
        _ = self.runtime.block_on(self.client.clone().close());
        _ = self.driver.kill();
        _ = self.driver.wait();
    }
}
