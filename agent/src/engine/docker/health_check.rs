//! Reads an image's `HEALTHCHECK`, and runs it in a replica.
//!
//! Docker's own health checks stay off, because Docker saves the container's state to the card after each check.

use std::time::Duration;

use api::{Message, apps::exec::Exec, functions::health_check::HealthCheckKind, message};
use bollard::{models::ImageConfig, query_parameters::InspectImageOptions};
use futures_util::StreamExt as _;

use super::DockerEngine;
use crate::engine::{EngineError, HealthCheck};

/// Docker's default interval and timeout.
const DEFAULT_TIME: Duration = Duration::from_secs(30);
const DEFAULT_RETRIES: u32 = 3;

/// The shortest allowed interval between health checks, which is the one that the OpenFaaS templates use. A minimum is
/// needed because each check starts several processes.
const MIN_INTERVAL: Duration = Duration::from_secs(3);

/// How much of a failed check's output is reported.
const MAX_OUTPUT_BYTES: usize = 200;

fn read(image: &ImageConfig) -> Option<HealthCheck> {
    let check = image.healthcheck.as_ref()?;
    let (form, args) = check.test.as_ref()?.split_first()?;
    let command = match form.as_str() {
        _ if args.is_empty() => return None,
        "CMD" => args.to_vec(),
        "CMD-SHELL" => {
            let shell = image.shell.clone().filter(|shell| !shell.is_empty());
            let shell = shell.unwrap_or_else(|| vec!["/bin/sh".to_owned(), "-c".to_owned()]);
            [shell.as_slice(), args].concat()
        }
        _ => return None,
    };
    // Zero selects the default.
    let positive = |value: Option<i64>| u64::try_from(value?).ok().filter(|value| *value > 0);
    let time = |nanoseconds| positive(nanoseconds).map(Duration::from_nanos);
    Some(HealthCheck {
        command,
        interval: time(check.interval).unwrap_or(DEFAULT_TIME).max(MIN_INTERVAL),
        timeout: time(check.timeout).unwrap_or(DEFAULT_TIME),
        start_period: time(check.start_period).unwrap_or_default(),
        retries: positive(check.retries)
            .map_or(DEFAULT_RETRIES, |count| count.try_into().unwrap_or(u32::MAX)),
    })
}

/// Returns the kind of the image's `HEALTHCHECK`, if it has one.
pub(super) fn kind(image: &ImageConfig) -> Option<HealthCheckKind> {
    let command = read(image)?.command.join(" ");
    let tests_lock_file = command.contains("/tmp/.lock") || command.contains("-run-healthcheck");
    let mut program = image.entrypoint.iter().chain(&image.cmd).flatten();
    if tests_lock_file && program.any(|word| word.contains("watchdog")) {
        Some(HealthCheckKind::Watchdog)
    } else {
        Some(HealthCheckKind::Custom)
    }
}

fn failure(code: u16, output: &[u8]) -> Message {
    let output = String::from_utf8_lossy(output).replace(char::is_control, " ");
    let output = output.trim();
    if output.is_empty() {
        message!(
            "replicas.health-check-failed",
            "the image's HEALTHCHECK exited with code {code}",
            code
        )
    } else {
        message!(
            "replicas.health-check-output",
            "the image's HEALTHCHECK exited with code {code}: {output}",
            code,
            output
        )
    }
}

/// Extracts the container id from a run id. For a replica in a sandbox, the run id is the container id followed by a
/// tag.
fn container_id(run: &str) -> &str {
    run.split(' ').next().unwrap_or(run)
}

impl DockerEngine {
    pub(super) async fn read_health_check(&self, run: &str) -> Result<Option<HealthCheck>, EngineError> {
        let docker = self.connection()?.docker;
        let image = async {
            let found = docker.inspect_container(container_id(run), None).await?;
            docker
                .inspect_image(&found.image.unwrap_or_default(), None::<InspectImageOptions>)
                .await
        };
        let image = image
            .await
            .map_err(|error| self.convert_error("failed to read the image's HEALTHCHECK".into(), error))?;
        Ok(image.config.as_ref().and_then(read))
    }

    pub(super) async fn exec_health_check(
        &self,
        run: &str,
        check: &HealthCheck,
    ) -> Option<Result<(), Message>> {
        let exec = Exec {
            command: check.command.clone(),
            ..Exec::default()
        };
        let (process, mut attached) = self.exec(container_id(run), &exec).await.ok()?;
        let mut output: Vec<u8> = Vec::new();
        while let Some((_, chunk)) = attached.output.next().await {
            output.extend(chunk.iter().take(MAX_OUTPUT_BYTES - output.len()));
        }
        Some(match process.exit_code().await? {
            0 => Ok(()),
            code => Err(failure(code, &output)),
        })
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn image(config: Value) -> ImageConfig {
        serde_json::from_value(config).unwrap()
    }

    #[test]
    fn missing_or_disabled_health_check_is_not_run() {
        for test in [json!(null), json!([]), json!(["NONE"]), json!(["CMD"])] {
            assert_eq!(read(&image(json!({"Healthcheck": {"Test": test}}))), None);
        }
        assert_eq!(kind(&ImageConfig::default()), None);
    }

    #[test]
    fn cmd_shell_check_uses_the_shell_set_in_the_image() {
        for (form, shell, expected) in [
            ("CMD", json!(["bash", "-ec"]), "check"),
            ("CMD-SHELL", json!(["bash", "-ec"]), "bash -ec check"),
            ("CMD-SHELL", json!(null), "/bin/sh -c check"),
        ] {
            let config = json!({"Shell": shell, "Healthcheck": {"Test": [form, "check"]}});
            assert_eq!(read(&image(config)).unwrap().command.join(" "), expected);
        }
    }

    #[test]
    fn out_of_range_health_check_options_are_corrected() {
        let options = json!({"Test": ["CMD", "check"], "Interval": 1, "Timeout": 0, "Retries": -1});
        let check = read(&image(json!({"Healthcheck": options}))).unwrap();
        assert_eq!(
            (check.interval, check.timeout, check.retries),
            (MIN_INTERVAL, DEFAULT_TIME, 3)
        );
    }

    #[test]
    fn standard_watchdog_health_check_is_recognised() {
        for (program, test, expected) in [
            (
                "./fwatchdog",
                "[ -e /tmp/.lock ] || exit 1",
                HealthCheckKind::Watchdog,
            ),
            ("./fwatchdog", "pg_isready", HealthCheckKind::Custom),
            ("./server", "[ -e /tmp/.lock ] || exit 1", HealthCheckKind::Custom),
        ] {
            let config = json!({"Cmd": [program], "Healthcheck": {"Test": ["CMD-SHELL", test]}});
            assert_eq!(kind(&image(config)), Some(expected));
        }
    }
}
