//! Saves the end of a service's output when its container is replaced, so that the logs survive an update.
//!
//! Each service has a file named `APP.SERVICE`, whose lines have the form `CONTAINER TIME TEXT`.

use std::{
    fs::{self, DirBuilder},
    io::Write as _,
    os::unix::fs::DirBuilderExt as _,
};

use api::apps::sync::{LogLine, LogsRequest, Orders, Task};
use durable::replace;
use futures_util::StreamExt as _;

use super::{
    super::{DockerEngine, labels},
    AppContainer,
};
use crate::engine::LogSelection;

/// The number of lines that are saved from one container.
const MAX_LINES: u32 = 1000;

/// The size limit for a service's file.
const MAX_BYTES: usize = 256 << 10;

/// The length to which a container's id is shortened.
const ID_LENGTH: usize = 12;

/// Removes the oldest lines until `text` fits in `MAX_BYTES`.
fn trim(text: &mut String) {
    let excess = text.len().saturating_sub(MAX_BYTES);
    if excess > 0 {
        let end = text.match_indices('\n').find(|(index, _)| index + 1 >= excess);
        text.drain(..end.map_or(text.len(), |(index, _)| index + 1));
    }
}

impl DockerEngine {
    /// Saves the output of a service's container, and ignores other containers. A failure to save must not prevent the
    /// container from being replaced.
    pub(super) async fn save_logs(&self, container: &str) -> Option<()> {
        let docker = self.connection().ok()?.docker;
        let found = docker.inspect_container(container, None).await.ok()?;
        let (id, container_labels) = (found.id?, found.config?.labels?);
        let name = format!(
            "{}.{}",
            container_labels.get(labels::APP)?,
            container_labels.get(labels::SERVICE)?
        );
        if container_labels.get(labels::BRAMBLE) != Some(&self.config.bramble) || name.contains('/') {
            return None;
        }
        let (folder, short_id) = (self.config.app_logs_dir.clone(), id.get(..ID_LENGTH)?);
        let path = folder.join(name);
        // Drop any lines already saved for this container, because a power cut can cause its logs to be saved twice.
        let before = fs::read_to_string(&path).unwrap_or_default();
        let mut text = String::from_iter(
            before
                .split_inclusive('\n')
                .filter(|line| !line.starts_with(short_id)),
        );
        let wanted = LogSelection {
            tail: Some(MAX_LINES),
            ..LogSelection::default()
        };
        let mut output = self.service_logs(&id, wanted).ok()?;
        while let Some(written) = output.next().await {
            for line in written.text.split('\n') {
                text += &format!("{short_id} {} {line}\n", written.time);
            }
            trim(&mut text);
        }
        if text == before {
            return None;
        }
        let write = tokio::task::spawn_blocking(move || {
            DirBuilder::new().recursive(true).mode(0o700).create(folder)?;
            replace(&path, 0o600, |file| file.write_all(text.as_bytes()))
        });
        write.await.ok()?.ok()
    }

    fn saved_log_names(&self) -> Vec<String> {
        let entries = fs::read_dir(&self.config.app_logs_dir)
            .into_iter()
            .flatten()
            .flatten();
        entries
            .filter_map(|entry| entry.file_name().into_string().ok())
            .collect()
    }

    /// Returns the saved lines that precede the output of the app's `containers`, up to the request's tail limit.
    pub(crate) async fn saved_logs(
        &self,
        request: &LogsRequest,
        containers: &[AppContainer],
    ) -> Vec<LogLine> {
        let wanted = LogSelection {
            tail: Some(request.tail),
            ..LogSelection::default()
        };
        let (prefix, mut lines) = (format!("{}.", request.app), Vec::new());
        for name in self.saved_log_names() {
            let service = name.strip_prefix(&prefix);
            let is_wanted =
                |service: &&str| request.service.as_deref().is_none_or(|wanted| wanted == *service);
            let Some(service) = service.filter(is_wanted) else {
                continue;
            };
            let mut remaining = usize::try_from(request.tail).unwrap_or(usize::MAX);
            for container in containers.iter().filter(|container| container.service == service) {
                if let Ok(output) = self.service_logs(&container.id, wanted) {
                    remaining = remaining.saturating_sub(output.count().await);
                }
            }
            let text = fs::read_to_string(self.config.app_logs_dir.join(&name)).unwrap_or_default();
            let saved = text.lines().rev().filter_map(|line| {
                let (id, rest) = line.split_once(' ')?;
                let (timestamp, text) = rest.split_once(' ')?;
                let is_gone = !containers.iter().any(|container| container.id.starts_with(id));
                is_gone.then(|| LogLine {
                    service: service.to_owned(),
                    timestamp: timestamp.to_owned(),
                    text: text.to_owned(),
                })
            });
            let start = lines.len();
            lines.extend(saved.take(remaining));
            lines[start..].reverse();
        }
        lines
    }

    /// Deletes the saved logs of apps that have no volumes here, and of services that no longer exist.
    pub(crate) fn prune_saved_logs(&self, orders: &Orders) {
        let is_needed = |(app, service): (&str, &str)| {
            let mut copies = orders.copies.values();
            copies.any(|order| order.app == app && order.task != Task::Discard)
                && orders
                    .routes
                    .get(app)
                    .is_none_or(|route| route.services.contains_key(service))
        };
        for name in self.saved_log_names() {
            // Hidden files are writes in progress.
            if !name.starts_with('.') && !name.split_once('.').is_some_and(is_needed) {
                _ = fs::remove_file(self.config.app_logs_dir.join(name));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn trimming_drops_the_oldest_whole_lines() {
        let line = "ä".repeat(MAX_BYTES / 4 - 1) + "\n";
        let mut text = format!("oldest\n{line}{line}");
        trim(&mut text);
        assert!(text == line.repeat(2));
        text += "new\n";
        trim(&mut text);
        assert!(text == line + "new\n");
    }
}
