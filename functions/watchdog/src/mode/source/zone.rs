//! Gives the bramble's time zone to functions that do not set `TZ`. The node names it in the file `zone`.

use std::path::Path;
use std::time::{Duration, Instant};
use std::{env, fs};

use super::Source;
use crate::log::log;

/// The time for which calls do not read the file again.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// The name in the file, and when that was last read.
#[derive(Default)]
pub(super) struct Zone {
    name: String,
    checked: Option<Instant>,
}

impl Source {
    /// Sets the zone of new processes. If it has changed, the interpreters exit after their last calls.
    pub(super) fn follow_zone(&self) {
        let mut zone = self.zone.borrow_mut();
        if zone.checked.is_some_and(|at| at.elapsed() < CHECK_INTERVAL) {
            return;
        }
        zone.checked = Some(Instant::now());
        let name = fs::read_to_string(self.launcher.folder.join("zone")).unwrap_or_default();
        if name == zone.name || env::var_os("TZ").is_some() {
            return;
        }
        let variable = variable_for(&name);
        zone.name = name;
        if self.launcher.children.time_zone.replace(variable.clone()) != variable {
            self.serving().retire();
            if let Some(loading) = self.loading() {
                loading.retire();
            }
        }
    }
}

/// Returns the value of `TZ` for the zone `name`, or `None` for UTC.
fn variable_for(name: &str) -> Option<String> {
    if matches!(name, "" | "UTC" | "Etc/UTC") {
        None
    } else if Path::new("/usr/share/zoneinfo").join(name).is_file() {
        Some(name.to_owned())
    } else {
        log!(
            "Using UTC, because this node does not know the time zone {name}: install or update its tzdata package"
        );
        None
    }
}
