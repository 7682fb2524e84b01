//! Starts Firefox and WebKit. Their drivers support only standard WebDriver commands, so [`Browser`] cannot emulate a
//! screen or a language in these browsers, or read their console and network logs.

use std::{
    net::TcpStream,
    process::{Command, Stdio},
};

use serde_json::{Value, json};
use wait::Wait;

use super::Browser;
use crate::reserved::Reserved;

impl Browser {
    /// Starts headless Firefox.
    pub fn firefox() -> Self {
        let mut driver = Command::new(concat!(env!("CARGO_MANIFEST_DIR"), "/../scripts/tool"));
        driver.args(["geckodriver", "--websocket-port=0"]);
        let options = json!({"args": ["-headless"], "prefs": {"network.proxy.type": 0}});
        Self::with_driver(driver, &json!({"moz:firefoxOptions": options}))
    }

    /// Starts WebKitGTK, which shares its engine with Safari. It needs a display, such as that of `xvfb-run`.
    pub fn webkit() -> Self {
        Self::with_driver(Command::new("WebKitWebDriver"), &json!({}))
    }

    fn with_driver(mut command: Command, capabilities: &Value) -> Self {
        let reserved = Reserved::new();
        let port = reserved.address.port();
        let driver = command
            .args(["--host=127.0.0.1", &format!("--port={port}")])
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .spawn()
            .unwrap_or_else(|error| panic!("{command:?}: {error}; run `scripts/test-all browsers`"));
        Wait::up_to(wait::LIMIT).until("the driver to listen", || TcpStream::connect(reserved.address));
        let browser = Self::connect(driver, port, capabilities, None);
        let resized = browser.client.set_window_size(1280, 900);
        browser
            .runtime
            .block_on(resized)
            .expect("the window can be resized");
        browser
    }
}
