//! Command failures. Each has an exit code for scripts, and a message that tells users how to fix the problem.

use std::{io, path::Path};

use http::StatusCode;

use crate::api_client::ClientError;

/// Exit codes, as `--help` and the documentation list them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Exit {
    /// The command was refused or failed.
    Failed,
    /// The command line is invalid. The argument parser uses the same code.
    Usage,
    /// The gateway did not respond.
    Unreachable,
    /// Not signed in.
    NotSignedIn,
    /// The item does not exist.
    NotFound,
    /// The program that was reading this command's output has exited. Shells report the same code for programs killed
    /// by `SIGPIPE`.
    BrokenPipe,
    /// A process on a node has exited with this code.
    Process(u8),
}

impl Exit {
    /// Returns the numeric exit code.
    pub(crate) const fn code(self) -> u8 {
        match self {
            Self::Failed => 1,
            Self::Usage => 2,
            Self::Unreachable => 3,
            Self::NotSignedIn => 4,
            Self::NotFound => 5,
            Self::BrokenPipe => 141,
            Self::Process(code) => code,
        }
    }
}

/// The reason a command failed.
#[derive(Debug)]
pub(crate) struct Failure {
    /// The exit code.
    pub(crate) exit: Exit,
    /// The error message, or an empty string if there is nothing to print.
    pub(crate) message: String,
}

impl Failure {
    /// The command was refused or failed.
    pub(crate) fn failed(message: impl Into<String>) -> Self {
        Self::new(Exit::Failed, message)
    }

    /// The command line is invalid.
    pub(crate) fn usage(message: impl Into<String>) -> Self {
        Self::new(Exit::Usage, message)
    }

    /// The item does not exist.
    pub(crate) fn not_found(message: impl Into<String>) -> Self {
        Self::new(Exit::NotFound, message)
    }

    /// Explains why a file that the user has named cannot be read.
    pub(crate) fn unreadable(file: &Path, error: &io::Error) -> Self {
        match error.kind() {
            io::ErrorKind::NotFound => Self::not_found(format!("file {} does not exist", file.display())),
            _ => Self::failed(format!("cannot read {}: {error}", file.display())),
        }
    }

    /// Creates a failure with the given exit code.
    pub(crate) fn new(exit: Exit, message: impl Into<String>) -> Self {
        Self {
            exit,
            message: message.into(),
        }
    }

    /// Converts the error from a request to the gateway at `base` into a failure. `signed_in` is whether the request
    /// had credentials.
    pub(crate) fn from_client_error(error: ClientError, base: &str, signed_in: bool) -> Self {
        match error {
            ClientError::Refused {
                status: StatusCode::FORBIDDEN,
                message,
                is_about_user: true,
            } => Self::failed(format!(
                "Permission denied: {message}. Run `bramble login` to sign in as a different user."
            )),
            ClientError::Refused { status, message, .. } => {
                Self::from_status(status, &message, base, signed_in)
            }
            ClientError::InvalidUrl { .. } => Self::usage(error.to_string()),
            ClientError::Unreachable { ref source, .. } => {
                let mut reason = source.to_string();
                let mut inner = source.source();
                while let Some(cause) = inner {
                    reason = cause.to_string();
                    inner = cause.source();
                }
                Self::new(
                    Exit::Unreachable,
                    format!("{error} ({reason}). {}", connection_hint(&reason)),
                )
            }
            ClientError::Timeout { .. } => {
                Self::new(Exit::Unreachable, format!("{error}. It may be overloaded."))
            }
            ClientError::UnexpectedResponse { .. } => Self::failed(format!(
                "{error}. Check that it is a bramble and runs the same version as this program."
            )),
            ClientError::NoRoots => Self::failed(error.to_string()),
        }
    }

    fn from_status(status: StatusCode, message: &str, base: &str, signed_in: bool) -> Self {
        let message = match message {
            "" => status.to_string(),
            message => message.to_owned(),
        };
        match status {
            StatusCode::UNAUTHORIZED if signed_in => Self::new(
                Exit::NotSignedIn,
                format!("{base} no longer accepts the saved login: run `bramble login -g {base}`."),
            ),
            StatusCode::UNAUTHORIZED => Self::new(
                Exit::NotSignedIn,
                format!("Not signed in to {base}: run `bramble login -g {base}`."),
            ),
            StatusCode::NOT_FOUND => Self::not_found(message),
            _ => Self::failed(message),
        }
    }
}

/// Suggests a fix for a connection that failed for `reason`.
fn connection_hint(reason: &str) -> &'static str {
    if reason.contains("certificate") || reason.contains("UnknownIssuer") {
        "This computer does not trust the server's certificate. Use `--tls-no-verify` to accept it anyway."
    } else if reason.contains("lookup address") {
        "Check the host name, or use an IP address such as http://192.168.1.20:8080."
    } else {
        "Check that the node is switched on and that the address is correct. To use another address, set \
         `--gateway` or OPENFAAS_URL."
    }
}

impl From<io::Error> for Failure {
    /// Converts an error in writing to the terminal or a pipe.
    fn from(error: io::Error) -> Self {
        if error.kind() == io::ErrorKind::BrokenPipe {
            return Self::new(Exit::BrokenPipe, "");
        }
        Self::failed(format!("cannot write the output: {error}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn failure_for(status: u16, message: &str, signed_in: bool) -> Failure {
        let status = StatusCode::from_u16(status).unwrap();
        let error = ClientError::Refused {
            status,
            message: message.to_owned(),
            is_about_user: message.contains("your role"),
        };
        Failure::from_client_error(error, "http://bramble.local", signed_in)
    }

    #[test]
    fn error_statuses_map_to_exit_codes_and_messages() {
        let rows = [
            (
                401,
                "invalid credentials",
                false,
                Exit::NotSignedIn,
                "bramble login",
            ),
            (
                401,
                "invalid credentials",
                true,
                Exit::NotSignedIn,
                "no longer accepts",
            ),
            (
                403,
                "this requires the role admin, but your role is viewer: ask an admin",
                true,
                Exit::Failed,
                "ask an admin. Run `bramble login`",
            ),
            (
                404,
                "function x not found",
                true,
                Exit::NotFound,
                "function x not found",
            ),
            (
                400,
                "limits.memory: what is lots?",
                true,
                Exit::Failed,
                "what is lots?",
            ),
            (500, "", true, Exit::Failed, "500 Internal Server Error"),
        ];
        for (status, message, signed_in, exit, expected) in rows {
            let failure = failure_for(status, message, signed_in);
            assert_eq!(failure.exit, exit, "{status}");
            assert!(failure.message.contains(expected), "{}", failure.message);
        }
    }

    #[test]
    fn a_limit_is_not_a_sign_in_problem() {
        assert_eq!(
            failure_for(403, "the share is full", true).message,
            "the share is full"
        );
    }

    #[test]
    fn broken_pipe_exits_without_a_message() {
        let failure = Failure::from(io::Error::from(io::ErrorKind::BrokenPipe));
        assert_eq!((failure.exit, failure.message.as_str()), (Exit::BrokenPipe, ""));
    }
}
