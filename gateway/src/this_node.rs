//! The name and the clock of the node that the gateway runs on.

use std::{sync::Arc, time::Duration};

use api::{FunctionName, memory::Obstacle};
use arc_swap::ArcSwap;
use http::HeaderValue;
use http1::Headers;
use tokio::time::Instant;

use crate::{
    delay::Delay,
    headers::{NODE, printable},
};

#[derive(Debug)]
pub(crate) struct ThisNode {
    name: ArcSwap<HeaderValue>,
    started: Instant,
}

impl ThisNode {
    pub(crate) fn new(name: &str) -> Self {
        Self {
            name: ArcSwap::from_pointee(printable(name)),
            started: Instant::now(),
        }
    }

    pub(crate) fn name(&self) -> String {
        String::from_utf8_lossy(self.name.load().as_bytes()).into_owned()
    }

    pub(crate) fn rename(&self, name: &str) {
        self.name.store(Arc::new(printable(name)));
    }

    /// Adds this node's name to the headers of a response.
    pub(crate) fn add_header(&self, headers: &mut Headers) {
        headers.insert(NODE, self.name.load().as_bytes());
    }

    /// Describes a wait on this node.
    pub(crate) fn delay(&self, function: &FunctionName, obstacle: Obstacle, waited: Duration) -> Delay {
        Delay {
            obstacle,
            waited,
            function: function.name().to_owned(),
            node: self.name(),
        }
    }

    /// Returns the milliseconds since the gateway started.
    pub(crate) fn now_ms(&self) -> u64 {
        u64::try_from(self.started.elapsed().as_millis()).unwrap_or(u64::MAX)
    }
}
