//! Uses an image's `HEALTHCHECK` as a liveness check (docs/functions/images.md).

use serde::{Deserialize, Serialize};

use crate::FunctionSpec;

/// The annotation that turns the check on or off.
pub const ANNOTATION: &str = "bramble.healthcheck";

/// The kind of `HEALTHCHECK` that an image has.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum HealthCheckKind {
    /// A check of the watchdog's lock file. The HTTP probe makes this check redundant.
    Watchdog,
    /// Any other check.
    Custom,
}

impl FunctionSpec {
    /// Returns whether to run the image's `HEALTHCHECK`, or `None` if the user has not chosen.
    pub fn health_check_choice(&self) -> Option<bool> {
        let text = self.annotations.get(ANNOTATION)?;
        Some(text.trim().eq_ignore_ascii_case("true"))
    }

    /// Whether a replica is restarted when its image's `HEALTHCHECK` fails.
    pub fn runs_health_check(&self) -> bool {
        self.health_check_choice() == Some(true)
    }
}
