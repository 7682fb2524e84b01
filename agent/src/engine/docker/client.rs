//! Connects to Docker, and translates its errors into messages for users.

use std::time::Duration;

use api::{functions::images::RegistryCredentials, message};
use bollard::{API_DEFAULT_VERSION, Docker, errors::Error};
use outbound::registry::{RegistryError, check_download};

use crate::engine::EngineError;

/// The time limit for Docker to start responding. Creating a container takes seconds on a worn SD card.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(120);

/// The time limit for the first request.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);

/// Docker's default address.
const DEFAULT_SOCKET: &str = "unix:///var/run/docker.sock";

/// Returns Docker's address: the configured one, `DOCKER_HOST` or the default, in that order.
pub(super) fn resolve_address(configured: Option<&str>) -> String {
    let from_environment = || std::env::var("DOCKER_HOST").ok().filter(|host| !host.is_empty());
    configured
        .map(str::to_owned)
        .or_else(from_environment)
        .unwrap_or_else(|| DEFAULT_SOCKET.to_owned())
}

/// Connects to Docker and negotiates an API version (Docker 20.10 supports 1.41). `address` is `/path`, `unix:///path`
/// or `tcp://host:port`. It defaults to `DOCKER_HOST`, and then to the standard socket.
///
/// # Errors
/// Returns [`EngineError::Unreachable`] if Docker does not respond.
pub async fn connect(address: Option<&str>) -> Result<Docker, EngineError> {
    let address = resolve_address(address);
    let seconds = RESPONSE_TIMEOUT.as_secs();
    let attempt = async {
        let docker = if address.starts_with("tcp://") || address.starts_with("http://") {
            Docker::connect_with_http(&address, seconds, API_DEFAULT_VERSION)?
        } else {
            Docker::connect_with_unix(&address, seconds, API_DEFAULT_VERSION)?
        };
        docker.with_timeout(CONNECT_TIMEOUT).negotiate_version().await
    };
    match attempt.await {
        Ok(docker) => Ok(docker.with_timeout(RESPONSE_TIMEOUT)),
        Err(source) => Err(unreachable(&address, source)),
    }
}

pub(super) fn unreachable(address: &str, source: Error) -> EngineError {
    let address = address.trim_start_matches("unix://");
    EngineError::Unreachable {
        what: message!(
            "engine.docker-unreachable",
            "Docker is not responding at {place}; check that it is installed and running. This node keeps \
             retrying",
            place = address
        ),
        source: Box::new(source),
    }
}

/// Returns whether Docker is unreachable, as opposed to having rejected one request.
pub(super) fn is_unreachable(error: &Error) -> bool {
    !matches!(
        error,
        Error::DockerResponseServerError { .. }
            | Error::DockerStreamError { .. }
            | Error::DockerContainerWaitError { .. }
            | Error::JsonDataError { .. }
            | Error::JsonSerdeError { .. }
            | Error::RequestTimeoutError
    )
}

/// Returns the HTTP status of an error from Docker.
pub(super) fn status(error: &Error) -> Option<u16> {
    match error {
        Error::DockerResponseServerError { status_code, .. } => Some(*status_code),
        _ => None,
    }
}

/// Treats errors with one of these HTTP `statuses` as success. Used for requests that had nothing to do: 404 (not
/// found) and 409 (already in progress).
pub(super) fn ignore_statuses<T>(result: Result<T, Error>, statuses: &[u16]) -> Result<(), Error> {
    match result {
        Err(error) if status(&error).is_some_and(|s| statuses.contains(&s)) => Ok(()),
        other => other.map(drop),
    }
}

/// Extracts Docker's own message from an error.
pub(super) fn docker_message(error: &Error) -> Option<&str> {
    match error {
        Error::DockerResponseServerError { message, .. } => Some(message),
        Error::DockerStreamError { error } => Some(error),
        _ => None,
    }
}

const WRONG_PLATFORM: &[&str] = &[
    "no matching manifest",
    "does not match the specified platform",
    "no match for platform",
];
const RATE_LIMITED: &[&str] = &["toomanyrequests", "too many requests", "rate limit"];
const NO_SPACE: &[&str] = &["no space left"];

/// Returns whether Docker's error contains any of these lower-case phrases.
fn mentions(error: &Error, phrases: &[&str]) -> bool {
    let lower = docker_message(error).unwrap_or_default().to_lowercase();
    phrases.iter().any(|phrase| lower.contains(phrase))
}

/// Explains a failed pull of `reference` if its registry works, but a host that the registry relies on does not. `image`
/// is the name that the user knows. Docker's own error would mislead, because it may quote a filter's web page.
pub(super) async fn blocked_host(
    image: &str,
    reference: &str,
    credentials: Option<&RegistryCredentials>,
    pull_error: &Error,
) -> Option<EngineError> {
    // These causes are certain, and the check counts towards the registry's download limit.
    if mentions(pull_error, &[WRONG_PLATFORM, RATE_LIMITED, NO_SPACE].concat()) {
        return None;
    }
    let reference = reference.parse().ok()?;
    let error = Box::pin(check_download(&reference, credentials)).await.err()?;
    let RegistryError::OtherHost { host, .. } = &error else {
        return None;
    };
    Some(EngineError::PullRefused(message!(
        "images.pull-host-blocked",
        "cannot pull image `{image}`: {error}; ask the network's administrator to allow {host}, or upload the \
         image with `bramble image push {image}` and deploy again",
        image,
        error,
        host
    )))
}

/// Explains why an image could not be pulled, from Docker's error alone. Try [`blocked_host`] first.
pub(super) fn pull_failed(image: &str, platform: &str, error: Error) -> EngineError {
    let Some(detail) = docker_message(&error) else {
        return EngineError::Failed {
            what: message!("engine.pull-image", "failed to pull image `{image}`", image),
            source: Box::new(error),
        };
    };
    let contains_any = |phrases: &[&str]| mentions(&error, phrases);
    if contains_any(WRONG_PLATFORM) {
        EngineError::PullRefused(message!(
            "images.pull-wrong-platform",
            "image `{image}` is not built for this kind of Pi ({platform}); build it for multiple platforms",
            image,
            platform
        ))
    } else if contains_any(&["certificate has expired or is not yet valid"]) {
        EngineError::Refused(message!(
            "images.pull-certificate-time",
            "cannot pull image `{image}` because the registry's certificate is not valid at the time on this \
             Pi's clock; if the clock is wrong, set it under Settings or with `bramble clock --set` ({error})",
            image,
            error = detail
        ))
    } else if contains_any(&["certificate signed by unknown authority"]) {
        EngineError::Refused(message!(
            "images.pull-certificate-untrusted",
            "cannot pull image `{image}` because the registry's certificate is not signed by a trusted \
             certificate authority; if this network has a filtering proxy, set the proxy's CA in bramble.toml \
             (see docs/operating/networks.md)",
            image
        ))
    } else if contains_any(&["manifest unknown", "not found", "does not exist", "name unknown"]) {
        EngineError::PullRefused(message!(
            "images.pull-not-found",
            "image `{image}` does not exist or is private; check its name and tag",
            image
        ))
    } else if contains_any(RATE_LIMITED) {
        EngineError::PullRefused(message!(
            "images.pull-rate-limited",
            "the registry's download limit for image `{image}` has been reached; retrying",
            image
        ))
    } else if contains_any(&[
        "denied",
        "unauthorized",
        "authentication required",
        "403 forbidden",
    ]) {
        EngineError::PullRefused(message!(
            "images.pull-denied",
            "the registry denied access to image `{image}`: it is private, or its name is wrong",
            image
        ))
    } else if contains_any(NO_SPACE) {
        EngineError::Refused(message!(
            "images.card-full",
            "there is no space for image `{image}`: this Pi's card is full",
            image
        ))
    } else if contains_any(&[
        "dial tcp",
        "no such host",
        "i/o timeout",
        "network is unreachable",
        "connection refused",
        "timeout exceeded",
        "tls handshake timeout",
        "request canceled",
        "server misbehaving",
        "connection reset",
        ": eof",
    ]) {
        EngineError::Refused(message!(
            "images.pull-offline",
            "image `{image}` is not on this node, and its registry is unreachable; check that this node \
             has Internet access ({error})",
            image,
            error = detail
        ))
    } else {
        EngineError::PullRefused(message!(
            "images.pull-failed",
            "failed to pull image `{image}`: {error}",
            image,
            error = detail
        ))
    }
}

/// Explains why a container could not be created or started.
pub(super) fn start_failed(image: &str, platform: &str, error: Error) -> EngineError {
    let known = docker_message(&error).and_then(|detail| {
        let lower = detail.to_lowercase();
        if lower.contains("exec format error") {
            Some(message!(
                "engine.wrong-processor",
                "image `{image}` is built for a different processor; this Pi needs {platform}",
                image,
                platform
            ))
        } else if lower.contains("executable file not found") || lower.contains("no such file or directory") {
            Some(message!(
                "engine.program-missing",
                "image `{image}` does not contain the program that it starts: {error}",
                image,
                error = root_cause(detail)
            ))
        } else if lower.contains("permission denied") && lower.contains("exec") {
            Some(message!(
                "engine.program-not-executable",
                "the program that image `{image}` starts is not executable: {error}",
                image,
                error = root_cause(detail)
            ))
        } else if lower.contains("no command specified") {
            Some(message!(
                "engine.no-command",
                "image `{image}` does not specify a program to start; add a CMD or an ENTRYPOINT",
                image
            ))
        } else if lower.contains("minimum memory limit") {
            Some(message!(
                "engine.memory-limit-too-small",
                "limits.memory is too small for Docker: {error}",
                error = detail
            ))
        } else if lower.contains("unable to find user") || lower.contains("unable to find group") {
            Some(message!(
                "engine.user-missing",
                "image `{image}` does not have the user or group that it should run as; use a numeric id",
                image
            ))
        } else if lower.contains("error setting rlimit") {
            Some(message!(
                "engine.ulimit-too-high",
                "a value under `ulimits` is higher than this Pi allows; lower or remove it"
            ))
        } else if lower.contains("no space left") {
            Some(message!("engine.card-full", "this Pi's card is full"))
        } else {
            None
        }
    });
    known.map_or_else(
        || EngineError::Failed {
            what: message!("engine.start-container", "failed to start the container"),
            source: Box::new(error),
        },
        EngineError::Refused,
    )
}

/// Extracts the root cause from a container start error. Docker prefixes the cause with a message from every program
/// involved.
fn root_cause(message: &str) -> &str {
    let message = message.trim_end_matches([':', ' ']).trim_end_matches(": unknown");
    message
        .rfind("exec: ")
        .map_or(message, |at| &message[at + "exec: ".len()..])
}

#[cfg(test)]
mod tests {
    use api::ToMessage;

    use super::*;

    fn server_error(message: &str) -> Error {
        Error::DockerResponseServerError {
            status_code: 500,
            message: message.to_owned(),
        }
    }

    #[test]
    fn image_pull_errors_suggest_a_fix() {
        let cases = [
            (
                "manifest for nope:latest not found: manifest unknown: manifest unknown",
                "image `x` does not exist",
            ),
            (
                "Get \"https://registry-1.docker.io/v2/\": dial tcp: lookup registry-1.docker.io: no such host",
                "check that this node has Internet access",
            ),
            (
                "no matching manifest for linux/arm/v7 in the manifest list entries",
                "not built for this kind of Pi (linux/arm64)",
            ),
            (
                "toomanyrequests: You have reached your pull rate limit",
                "retrying",
            ),
            (
                "write /var/lib/docker/tmp/x: no space left on device",
                "card is full",
            ),
            (
                "Get \"https://x/v2/\": tls: failed to verify certificate: x509: certificate has expired or is not yet valid: current time 2026-01-05T10:00:00Z is before 2026-11-01T00:00:00Z",
                "if the clock is wrong, set it",
            ),
            (
                "Get \"https://x/v2/\": tls: failed to verify certificate: x509: certificate signed by unknown authority",
                "set the proxy's CA in bramble.toml",
            ),
            // The errors that Docker returns when it uses containerd's image store.
            (
                "failed to resolve reference \"x\": x: not found",
                "image `x` does not exist",
            ),
            (
                "failed to resolve reference \"x\": unexpected status from HEAD request to https://x: 429 Too Many Requests",
                "retrying",
            ),
            (
                "failed to resolve reference \"x\": unexpected status from HEAD request to https://x: 403 Forbidden",
                "denied access to image `x`",
            ),
        ];
        for (message, expected) in cases {
            let text = pull_failed("x", "linux/arm64", server_error(message)).message();
            assert!(text.contains(expected), "{message}: {text}");
        }
    }

    #[test]
    fn only_pulls_that_reach_the_registry_are_retried_slowly() {
        let is_slow = |message| {
            let error = pull_failed("x", "linux/arm64", server_error(message));
            matches!(error, EngineError::PullRefused(_))
        };
        assert!(is_slow("toomanyrequests: You have reached your pull rate limit"));
        assert!(!is_slow("dial tcp: lookup registry-1.docker.io: no such host"));
    }

    #[test]
    fn container_start_errors_state_the_cause() {
        let message = "OCI runtime create failed: container_linux.go:380: starting container process caused: exec: \"nope\": executable file not found in $PATH: unknown";
        let text = start_failed("x", "linux/arm64", server_error(message)).message();
        assert_eq!(
            text,
            "image `x` does not contain the program that it starts: \"nope\": executable file not found in $PATH"
        );
        for (message, fix) in [
            (
                "unable to find user anna: no matching entries in passwd file",
                "use a numeric id",
            ),
            (
                "error setting rlimit type 8: operation not permitted: unknown",
                "lower or remove it",
            ),
        ] {
            assert!(
                start_failed("x", "linux/arm64", server_error(message))
                    .message()
                    .contains(fix)
            );
        }
        let text = start_failed("x", "linux/arm64", server_error("something new")).message();
        assert!(
            text.starts_with("failed to start the container") && text.contains("something new"),
            "{text}"
        );
    }
}
