//! Checks that the command of an image with one of OpenFaaS's watchdogs exists, without running it.
//!
//! Those watchdogs are healthy even if every call fails to start `fprocess`. Bramble's own checks that itself.

use std::{path::Path, pin::pin};

use api::message;
use bollard::{Docker, models::ContainerConfig, query_parameters::DownloadFromContainerOptionsBuilder};
use futures_util::StreamExt as _;

use super::{client::status, images::pages::DEFAULT_PATH, program::variables};
use crate::{engine::EngineError, images::builtin};

/// Fails if the command that `container` would run for each call is certainly missing.
pub(super) async fn check(docker: &Docker, container: &str) -> Result<(), EngineError> {
    let details = docker.inspect_container(container, None).await.ok();
    let config = details.and_then(|details| details.config);
    let Some((command, files)) = config.as_ref().and_then(candidates) else {
        return Ok(());
    };
    for file in files {
        let options = DownloadFromContainerOptionsBuilder::default().path(&file).build();
        let mut archive = pin!(docker.download_from_container(container, Some(options)));
        if !matches!(archive.next().await, Some(Err(error)) if status(&error) == Some(404)) {
            return Ok(());
        }
    }
    Err(EngineError::Refused(message!(
        "engine.missing-command",
        "the command `{command}` does not exist; correct the function's process, or add the program to its image",
        command
    )))
}

/// Returns the command and the files that it can mean. Returns `None` unless the container starts a forking watchdog
/// directly, because a script could first create the command, or change the variables.
fn candidates(config: &ContainerConfig) -> Option<(String, Vec<String>)> {
    let program = config.entrypoint.iter().chain(&config.cmd).flatten().next()?;
    let is_watchdog = matches!(program.rsplit('/').next(), Some("fwatchdog" | "of-watchdog"));
    let labels = config.labels.as_ref();
    let has_built_in_base = labels.is_some_and(|labels| labels.contains_key(builtin::LABEL));
    let env = variables(config.env.as_deref());
    let get = |name: &str| env.get(name).map(String::as_str);
    let forks = matches!(get("mode"), None | Some("streaming" | "serializing"));
    let command = get("fprocess")?.split(' ').next()?;
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"/._-".contains(&byte);
    let is_name = !command.is_empty() && command.bytes().all(is_plain);
    // Only one of the two watchdogs reads `function_process`.
    if !is_watchdog || has_built_in_base || !forks || !is_name || get("function_process").is_some() {
        return None;
    }
    let folders = if command.contains('/') {
        ""
    } else {
        get("PATH").unwrap_or(DEFAULT_PATH)
    };
    let base = Path::new("/").join(config.working_dir.as_deref().unwrap_or_default());
    let files = Vec::from_iter(folders.split(':').map(|folder| base.join(folder).join(command)));
    // These folders are empty until the container runs.
    let is_hidden = files
        .iter()
        .any(|file| file.starts_with("/proc") || file.starts_with("/dev"));
    let files = files.iter().map(|file| file.to_string_lossy().into_owned());
    (!is_hidden).then(|| (command.to_owned(), files.collect()))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn files(program: &str, env: &[&str]) -> Option<String> {
        let config = json!({"Cmd": [program], "Env": env, "WorkingDir": "/app"});
        candidates(&serde_json::from_value(config).unwrap()).map(|(_, files)| files.join(" "))
    }

    #[test]
    fn command_is_looked_for_where_the_watchdog_would_find_it() {
        let found = files(
            "fwatchdog",
            &["fprocess=cat", "PATH=/bin:tools", "fprocess=trr a-z"],
        );
        assert_eq!(found.unwrap(), "/bin/trr /app/tools/trr");
        assert_eq!(
            files("./fwatchdog", &["fprocess=bin/run"]).unwrap(),
            "/app/bin/run"
        );
        assert_eq!(files("/of-watchdog", &["fprocess=/run"]).unwrap(), "/run");
    }

    #[test]
    fn uncertain_commands_are_not_checked() {
        assert_eq!(files("./start.sh", &["fprocess=trr"]), None);
        for other in [
            "mode=static",
            "mode=http",
            "function_process=cat",
            "fprocess=",
            "fprocess='a b'",
            "fprocess=/proc/self/exe",
        ] {
            assert_eq!(files("fwatchdog", &["fprocess=trr", other]), None, "{other}");
        }
    }
}
