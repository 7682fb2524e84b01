//! Determines why a container exited. The result never changes, so Docker is asked once per container.

use std::{collections::HashMap, time::Instant};

use api::Memory;
use bollard::{
    errors::Error,
    models::{ContainerSummary, ContainerSummaryStateEnum as Shown},
    query_parameters::InspectContainerOptions,
};
use parking_lot::Mutex;

use super::{
    Connection,
    containers::label,
    kills::{KILLED, KillLog, Signs},
    labels,
};
use crate::engine::ExitInfo;

/// The cached exit details of existing containers.
#[derive(Debug, Default)]
pub(super) struct ExitCache(Mutex<HashMap<String, ExitInfo>>);

impl ExitCache {
    /// Forgets containers that were removed or restarted.
    pub(super) fn keep_only(&self, containers: &[ContainerSummary]) {
        let is_stopped = |c: &ContainerSummary| c.state != Some(Shown::RUNNING);
        let has_exited = |id: &String| {
            containers
                .iter()
                .any(|c| c.id.as_ref() == Some(id) && is_stopped(c))
        };
        self.0.lock().retain(|id, _| has_exited(id));
    }

    /// Returns how the container exited.
    pub(super) async fn get(
        &self,
        connection: &Connection,
        container: &ContainerSummary,
        kills: &KillLog,
    ) -> Result<ExitInfo, Error> {
        let id = container.id.as_deref().unwrap_or_default();
        if let Some(cached) = self.0.lock().get(id) {
            return Ok(cached.clone());
        }
        let details = connection
            .docker
            .inspect_container(id, None::<InspectContainerOptions>)
            .await?;
        let state = details.state.unwrap_or_default();
        let host = details.host_config.unwrap_or_default();
        let limit = host.memory.unwrap_or(0);
        let limit = u64::try_from(limit).ok().filter(|bytes| *bytes > 0);
        let own_limit = label(container, labels::MEMORY_LIMIT).and_then(|bytes| bytes.parse().ok());
        let limit = limit.map(|limit| limit.min(own_limit.unwrap_or(limit)));
        let tag = label(container, labels::TAG).map(String::as_str);
        // In a recycled sandbox, Docker's flag may stem from an earlier function.
        let is_flag_relevant = tag.is_none() || state.exit_code == Some(KILLED);
        let last_output = connection.logs.last_output(id, tag).await;
        let signs = Signs {
            code: state.exit_code.unwrap_or(-1),
            is_flagged: is_flag_relevant && state.oom_killed == Some(true),
            lost_function: function_was_killed(&last_output),
        };
        let exhausted = kills.cause(signs, Instant::now());
        let exit = ExitInfo {
            code: state
                .exit_code
                .and_then(|code| i32::try_from(code).ok())
                .unwrap_or(-1),
            out_of_memory: exhausted.is_some(),
            exhausted: exhausted.unwrap_or_default(),
            memory_limit: limit.map(Memory::from_bytes),
            last_output,
            had_init: host.init == Some(true),
        };
        self.0.lock().insert(id.to_owned(), exit.clone());
        Ok(exit)
    }
}

/// Returns whether the output ends with the watchdog's report that the function was killed. Docker itself detects a
/// kill only if the kernel notifies it before the container exits.
fn function_was_killed(last_output: &str) -> bool {
    last_output.ends_with("Forked function has terminated: signal: killed")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn killed_function_is_detected_from_the_watchdog_output() {
        let ended = "Listening on port: 8080 / 2026/12/18 22:04:51 Forked function has terminated: signal: ";
        assert!(function_was_killed(&format!("{ended}killed")));
        assert!(!function_was_killed(&format!("{ended}terminated")));
        assert!(!function_was_killed(&format!(
            "{ended}killed / and more was said"
        )));
    }
}
