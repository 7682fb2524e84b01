//! Connects to Docker, and translates its errors into messages for users.

use std::time::Duration;

use bollard::{API_DEFAULT_VERSION, Docker, errors::Error};

use crate::engine::EngineError;

/// The time limit for Docker to start responding. Creating a container takes seconds on a worn SD card.
const ANSWER_LIMIT: Duration = Duration::from_secs(120);

/// The time limit for the first request.
const GREETING_LIMIT: Duration = Duration::from_secs(10);

/// Docker's address where none is configured.
const USUAL_SOCKET: &str = "unix:///var/run/docker.sock";

/// Docker's address: the configured one, else that of `DOCKER_HOST`, else the usual one.
pub(super) fn place(told: Option<&str>) -> String {
    let from_environment = || std::env::var("DOCKER_HOST").ok().filter(|host| !host.is_empty());
    told.map(str::to_owned)
        .or_else(from_environment)
        .unwrap_or_else(|| USUAL_SOCKET.to_owned())
}

/// Connects to Docker and negotiates an API version (Docker 20.10 supports 1.41). `place` is `/path`, `unix:///path` or
/// `tcp://host:port`. It defaults to `DOCKER_HOST`, and then to the standard socket.
///
/// # Errors
/// Returns [`EngineError::Unreachable`] if Docker does not respond.
pub async fn connect(place: Option<&str>) -> Result<Docker, EngineError> {
    let place = self::place(place);
    let seconds = ANSWER_LIMIT.as_secs();
    let attempt = async {
        let docker = if place.starts_with("tcp://") || place.starts_with("http://") {
            Docker::connect_with_http(&place, seconds, API_DEFAULT_VERSION)?
        } else {
            Docker::connect_with_unix(&place, seconds, API_DEFAULT_VERSION)?
        };
        docker.with_timeout(GREETING_LIMIT).negotiate_version().await
    };
    match attempt.await {
        Ok(docker) => Ok(docker.with_timeout(ANSWER_LIMIT)),
        Err(source) => Err(unreachable(&place, source)),
    }
}

pub(super) fn unreachable(place: &str, source: Error) -> EngineError {
    let place = place.trim_start_matches("unix://");
    EngineError::Unreachable {
        what: format!(
            "Docker does not answer at {place}: is it installed and running? This node waits for it"
        ),
        source: Box::new(source),
    }
}

/// Whether Docker itself is gone, and not only this request refused.
pub(super) fn is_gone(error: &Error) -> bool {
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

/// The HTTP status with which Docker refused.
pub(super) fn status(error: &Error) -> Option<u16> {
    match error {
        Error::DockerResponseServerError { status_code, .. } => Some(*status_code),
        _ => None,
    }
}

/// Ignores the statuses of requests that change nothing: 304 not modified, 404 not there, 409 under way.
pub(super) fn ignore_statuses(result: Result<(), Error>, statuses: &[u16]) -> Result<(), Error> {
    match result {
        Err(error) if status(&error).is_some_and(|s| statuses.contains(&s)) => Ok(()),
        other => other,
    }
}

/// Docker's own message, without its wrapping.
pub(super) fn said(error: &Error) -> Option<&str> {
    match error {
        Error::DockerResponseServerError { message, .. } => Some(message),
        Error::DockerStreamError { error } => Some(error),
        _ => None,
    }
}

/// Why an image could not be fetched.
pub(super) fn pull_failed(image: &str, platform: &str, error: Error) -> EngineError {
    let Some(said) = said(&error) else {
        return EngineError::Failed {
            doing: format!("fetch image `{image}`"),
            source: Box::new(error),
        };
    };
    let lower = said.to_lowercase();
    let any = |words: &[&str]| words.iter().any(|word| lower.contains(word));
    let text = if any(&[
        "no matching manifest",
        "does not match the specified platform",
        "no match for platform",
    ]) {
        format!(
            "image `{image}` is not made for this kind of Pi ({platform}); build it for several platforms"
        )
    } else if any(&["manifest unknown", "not found", "does not exist", "name unknown"]) {
        format!("there is no image `{image}`, or it is private; check its name and tag")
    } else if any(&["toomanyrequests", "too many requests", "rate limit"]) {
        format!("the registry of image `{image}` allows no more downloads for now; it is tried again")
    } else if any(&[
        "denied",
        "unauthorized",
        "authentication required",
        "403 forbidden",
    ]) {
        format!("the registry refuses image `{image}`: it is private, or its name is wrong")
    } else if any(&["no space left"]) {
        format!("there is no room for image `{image}`: this Pi's card is full")
    } else if any(&[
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
        format!(
            "image `{image}` is not on this node, and its registry cannot be reached; is this node on the Internet? ({said})"
        )
    } else {
        format!("image `{image}` cannot be fetched: {said}")
    };
    EngineError::Refused(text)
}

/// Explains why a container could not be created or started.
pub(super) fn start_failed(image: &str, platform: &str, error: Error) -> EngineError {
    let known = said(&error).and_then(|said| {
        let lower = said.to_lowercase();
        if lower.contains("exec format error") {
            Some(format!(
                "image `{image}` is made for another processor than this Pi's ({platform})"
            ))
        } else if lower.contains("executable file not found") || lower.contains("no such file or directory") {
            Some(format!(
                "image `{image}` does not contain the program that it starts: {}",
                last_part(said)
            ))
        } else if lower.contains("permission denied") && lower.contains("exec") {
            Some(format!(
                "the program that image `{image}` starts is not executable: {}",
                last_part(said)
            ))
        } else if lower.contains("no command specified") {
            Some(format!(
                "image `{image}` names no program to start: it needs a CMD or an ENTRYPOINT"
            ))
        } else if lower.contains("minimum memory limit") {
            Some(format!("limits.memory is too small for Docker: {said}"))
        } else if lower.contains("no space left") {
            Some("this Pi's card is full".to_owned())
        } else {
            None
        }
    });
    known.map_or_else(
        || EngineError::Failed {
            doing: "start the container".to_owned(),
            source: Box::new(error),
        },
        EngineError::Refused,
    )
}

/// Extracts the cause from a start failure, which Docker prefixes with every program involved.
fn last_part(said: &str) -> &str {
    let said = said.trim_end_matches([':', ' ']).trim_end_matches(": unknown");
    said.rfind("exec: ")
        .map_or(said, |at| &said[at + "exec: ".len()..])
}

#[cfg(test)]
mod tests {
    use super::*;

    fn refused(message: &str) -> Error {
        Error::DockerResponseServerError {
            status_code: 500,
            message: message.to_owned(),
        }
    }

    #[test]
    fn a_failed_fetch_is_told_with_what_to_do() {
        let cases = [
            (
                "manifest for nope:latest not found: manifest unknown: manifest unknown",
                "there is no image `x`",
            ),
            (
                "Get \"https://registry-1.docker.io/v2/\": dial tcp: lookup registry-1.docker.io: no such host",
                "is this node on the Internet?",
            ),
            (
                "no matching manifest for linux/arm/v7 in the manifest list entries",
                "not made for this kind of Pi (linux/arm64)",
            ),
            (
                "toomanyrequests: You have reached your pull rate limit",
                "tried again",
            ),
            (
                "write /var/lib/docker/tmp/x: no space left on device",
                "card is full",
            ),
            // With containerd's image store.
            (
                "failed to resolve reference \"x\": x: not found",
                "there is no image `x`",
            ),
            (
                "failed to resolve reference \"x\": unexpected status from HEAD request to https://x: 429 Too Many Requests",
                "tried again",
            ),
            (
                "failed to resolve reference \"x\": unexpected status from HEAD request to https://x: 403 Forbidden",
                "refuses image `x`",
            ),
        ];
        for (message, words) in cases {
            let text = pull_failed("x", "linux/arm64", refused(message)).in_words();
            assert!(text.contains(words), "{message}: {text}");
        }
    }

    #[test]
    fn a_failed_start_is_told_by_what_it_is_about() {
        let message = "OCI runtime create failed: container_linux.go:380: starting container process caused: exec: \"nope\": executable file not found in $PATH: unknown";
        let text = start_failed("x", "linux/arm64", refused(message)).in_words();
        assert_eq!(
            text,
            "image `x` does not contain the program that it starts: \"nope\": executable file not found in $PATH"
        );
        let text = start_failed("x", "linux/arm64", refused("something new")).in_words();
        assert!(
            text.starts_with("failed to start the container") && text.contains("something new"),
            "{text}"
        );
    }
}
