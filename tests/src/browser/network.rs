//! Observes the requests that Chromium makes.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::Browser;

/// One request that the browser made.
#[derive(Clone, Debug)]
pub struct SentRequest {
    /// The request's URL.
    pub url: String,
    /// The response's size on the wire, including headers, or 0 if it did not finish.
    pub bytes: u64,
}

impl Browser {
    /// Starts to record this tab's requests, which also allows blocking them. It is off by default, because it adds a
    /// tenth to a test's CPU time.
    pub fn watch_network(&self) {
        self.cdp("Network.enable", json!({}));
        self.is_watching_network.set(true);
    }

    /// Waits until the page has loaded and rendered, and each of its requests has started to receive a response.
    pub fn settle(&self) {
        let frames = "return new Promise((done) => requestAnimationFrame(() => requestAnimationFrame(() => setTimeout(done))));";
        let mut pending = BTreeMap::new();
        self.until("the page's requests", || {
            self.run(frames, Vec::new());
            // Track only the current page's requests. Chromium never reports the end of the previous page's last
            // requests, and embedded frames show content from functions.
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
        assert!(self.is_watching_network.get(), "call `watch_network` first");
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

    /// Returns the requests made since the last call.
    pub fn requests(&self) -> Vec<SentRequest> {
        let mut sent: Vec<(String, SentRequest)> = Vec::new();
        for message in self.events() {
            let params = &message["params"];
            let id = params["requestId"].as_str().unwrap_or_default();
            match message["method"].as_str() {
                Some("Network.requestWillBeSent") => {
                    let url = params["request"]["url"].as_str().unwrap_or_default().to_owned();
                    sent.push((id.to_owned(), SentRequest { url, bytes: 0 }));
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
}
