//! Decides whether an image's program runs under Docker's init process, which reaps its orphans and passes signals on.

use std::collections::HashMap;

use api::functions::spec::Variables;
use bollard::{
    errors::Error,
    models::{ContainerCreateBody, ImageConfig},
};
use parking_lot::Mutex;

use super::{Connection, DockerEngine, images::pages, labels, sandboxes::random_key, start::LocalImage};
use crate::images::builtin;

/// The programs that do an init's work themselves. Some refuse to run unless they are process 1. s6-overlay's is `/init`.
const KNOWN_INITS: [&str; 10] = [
    "catatonit",
    "docker-init",
    "dumb-init",
    "init",
    "my_init",
    "runit",
    "runsvdir",
    "s6-svscan",
    "systemd",
    "tini",
];

/// The place of Bramble's watchdog in the built-in images.
const WATCHDOG: &str = "/usr/bin/fwatchdog";

/// The type and name of the note at the start of every Go program, such as OpenFaaS's watchdogs.
const GO_NOTE: &[u8] = b"\x04\0\0\0Go\0\0";

/// Parses `NAME=value` pairs. As in Docker, the last value of a repeated variable counts.
pub(super) fn variables(env: Option<&[String]>) -> Variables {
    let pairs = env.into_iter().flatten().filter_map(|pair| pair.split_once('='));
    pairs.map(|(name, value)| (name.into(), value.into())).collect()
}

/// The program that an image starts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Program {
    /// A known init, or Bramble's watchdog, whose protections depend on being process 1.
    MustBeFirst,
    /// The watchdog of a built-in base image, unless the image has replaced that file.
    InheritedWatchdog,
    Other,
}

fn program(image: &ImageConfig) -> Program {
    let words: Vec<&String> = image.entrypoint.iter().chain(&image.cmd).flatten().collect();
    let is_init = |path: &&String| {
        let name = path.rsplit('/').next().unwrap_or_default();
        // Downloads have suffixes, as in `tini-static`.
        KNOWN_INITS.contains(&name) || name.starts_with("tini-") || name.starts_with("dumb-init_")
    };
    let mut parts = words.iter().flat_map(|word| word.split_whitespace());
    let starts_watchdog = parts.any(|part| part == "fwatchdog" || part == WATCHDOG);
    let labels = image.labels.as_ref();
    let has_built_in_base = labels.is_some_and(|labels| labels.contains_key(builtin::LABEL));
    let runs_source = variables(image.env.as_deref())
        .get("mode")
        .is_some_and(|mode| mode == "source");
    if words.first().is_some_and(is_init) || runs_source && !has_built_in_base {
        Program::MustBeFirst
    } else if has_built_in_base && starts_watchdog {
        Program::InheritedWatchdog
    } else {
        Program::Other
    }
}

/// Whether Docker refused to start a container because it has no init program.
pub(super) fn lacks_init(error: &Error) -> bool {
    matches!(error, Error::DockerResponseServerError { message, .. } if message.contains("docker-init"))
}

/// Whether each image with a [`Program::InheritedWatchdog`] has replaced it, by image id.
#[derive(Debug, Default)]
pub(super) struct ReplacedWatchdogs(Mutex<HashMap<String, bool>>);

impl DockerEngine {
    /// Returns whether a replica of `image` gets Docker's init.
    pub(super) async fn needs_init(
        &self,
        connection: &Connection,
        image: &LocalImage,
        is_built_in: bool,
    ) -> bool {
        match program(&image.config) {
            Program::Other => true,
            Program::InheritedWatchdog if !is_built_in => self.replaces_watchdog(connection, image).await,
            Program::InheritedWatchdog | Program::MustBeFirst => false,
        }
    }

    /// Reads the watchdog from a container that is never started. If that fails, it is presumed to be Bramble's.
    async fn replaces_watchdog(&self, connection: &Connection, image: &LocalImage) -> bool {
        if let Some(known) = self.replaced_watchdogs.0.lock().get(&image.id) {
            return *known;
        }
        let body = ContainerCreateBody {
            image: Some(image.name.clone()),
            // With only this label, the next agent removes the container if this one is interrupted.
            labels: Some([(labels::NODE.to_owned(), self.config.node.to_string())].into()),
            ..ContainerCreateBody::default()
        };
        let name = format!("bramble-check-{}", random_key());
        let Ok(container) = connection.create_container(&name, body).await else {
            return false;
        };
        let head = pages::head(&connection.docker, &container, WATCHDOG).await;
        _ = self.remove(&connection.docker, &container).await;
        let Some(head) = head else { return false };
        let is_go = head.windows(GO_NOTE.len()).any(|bytes| bytes == GO_NOTE);
        let is_replaced = is_go || !head.starts_with(b"\x7fELF");
        self.replaced_watchdogs
            .0
            .lock()
            .insert(image.id.clone(), is_replaced);
        is_replaced
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::{Program::*, *};

    #[test]
    fn only_inits_and_brambles_watchdog_stay_process_1() {
        let base = json!({builtin::LABEL: "1"});
        for (config, expected) in [
            (json!({"Cmd": ["fwatchdog"]}), Other),
            (json!({"Cmd": ["./init-db.sh", "tini"]}), Other),
            (json!({"Entrypoint": ["/init"], "Cmd": ["nginx"]}), MustBeFirst),
            (json!({"Entrypoint": ["/sbin/tini-static", "--"]}), MustBeFirst),
            (
                json!({"Cmd": ["./fwatchdog"], "Env": ["mode=source"]}),
                MustBeFirst,
            ),
            (json!({"Cmd": ["fwatchdog"], "Labels": base}), InheritedWatchdog),
            (
                json!({"Cmd": ["/bin/sh", "-c", "exec fwatchdog"], "Labels": base}),
                InheritedWatchdog,
            ),
            (
                json!({"Cmd": ["python3", "app.py"], "Env": ["mode=source"], "Labels": base}),
                Other,
            ),
        ] {
            let image = serde_json::from_value(config.clone()).unwrap();
            assert_eq!(program(&image), expected, "{config}");
        }
    }
}
