//! Shows this node's standing with the leader on the Pi's screen.

use std::net::IpAddr;

use api::leader::sync::Orders;
use tracing::{info, warn};

use crate::machine::screen_message::ScreenMessage;

/// The Pi's screen. Each text is written and logged only once.
#[derive(Debug)]
pub(super) struct Screen {
    message: ScreenMessage,
    shown: Option<String>,
}

impl Screen {
    pub(super) fn new(message: ScreenMessage) -> Self {
        Self { message, shown: None }
    }

    /// Shows the leader's text or the first-visit code, or else clears the screen.
    pub(super) fn show_orders(&mut self, orders: &Orders) {
        match (&orders.screen_message, &orders.first_visit_code) {
            (Some(text), _) => {
                if self.show(Some(text)) {
                    warn!("{}", text.replace('\n', " "));
                }
            }
            (None, Some(code)) => {
                let text = format!("First visit: choose the admin password with the code {code}.");
                if self.show(Some(&text)) {
                    info!(
                        "the admin password is not set yet: open the portal and choose it with the code {code}"
                    );
                }
            }
            (None, None) => _ = self.show(None),
        }
    }

    /// Explains why a newly admitted node cannot finish joining.
    pub(super) fn show_join_problem(&mut self, leader: IpAddr, reason: &str) {
        self.show(Some(&format!(
            "This Pi was admitted, but cannot reach the leader at {leader}: {reason}.\n\
             Check that the leader is on, and that the network lets the Pis connect to each other."
        )));
    }

    /// Returns whether `text` is new.
    fn show(&mut self, text: Option<&str>) -> bool {
        let is_new = self.shown.as_deref() != text;
        if is_new {
            self.message.show(text);
            self.shown = text.map(str::to_owned);
        }
        is_new
    }
}
