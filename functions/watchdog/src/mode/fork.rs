//! Starts a process for a request and sends it the body, for the serializing and streaming modes.
//!
//! Input is written *while* output is read, so a process that responds early or never reads its input cannot cause a
//! deadlock.

use std::cell::Cell;
use std::io;
use std::os::fd::OwnedFd;
use std::process::{Command, Stdio};
use std::rc::Rc;
use std::time::Duration;

use http_body::Body;
use http_body_util::BodyExt;
use http1::Headers;
use http1::name::EXPECT;
use hyper::header::HeaderValue;
use tokio::io::AsyncWriteExt;
use tokio::net::unix::pipe;
use tokio::sync::oneshot;
use tokio::task::spawn_local;

use super::buffered::BufferError;
use crate::cgi;
use crate::children::{Children, ExitStatus, Group, Killer};
use crate::config::{Config, EXIT_WITH_STDIN, Fprocess, LogFormat, METRICS_PORT};
use crate::duration::GoDuration;
use crate::log::{HumanSize, relay_tagged};
use crate::log_sink::Stream;
use crate::request::Request;
use crate::scheduled::Scheduled;
use crate::upload::{Upload, UploadError};

/// The settings for a request's process.
pub(super) struct Fork {
    fprocess: Fprocess,
    pub(super) exec_timeout: Option<Duration>,
    pub(super) content_type: HeaderValue,
    log_format: LogFormat,
    children: Rc<Children>,
}

/// A running process. Dropping `group` kills it and its children.
pub(super) struct Running {
    pub(super) stdout: pipe::Receiver,
    pub(super) group: Group,
    pub(super) exit_receiver: oneshot::Receiver<ExitStatus>,
    /// Set if the request body is interrupted, in which case the process is killed.
    pub(super) upload_failed: Rc<Cell<bool>>,
    /// Resolves when the first chunk of the body arrives or the upload ends. Only set if the client expects `100
    /// Continue`.
    pub(super) upload_started: Option<oneshot::Receiver<()>>,
}

/// The reason for a missing or incomplete response.
#[derive(Debug, thiserror::Error)]
pub(super) enum Failure {
    #[error("cannot start `{0}`: {1}")]
    NotStarted(String, io::Error),
    #[error("cannot read the function's output: {0}")]
    Unreadable(io::Error),
    #[error("cannot store the function's output: {0}")]
    BufferError(BufferError),
    #[error(
        "the function was killed because its output does not fit in memory ({0} for all responses \
         combined); use mode=streaming to send output as it is produced"
    )]
    OutputTooLarge(HumanSize),
    #[error("the function took longer than exec_timeout ({0}) and was killed")]
    TimedOut(GoDuration),
    #[error("the request body is incomplete; the function was killed")]
    IncompleteBody,
    #[error("{0}")]
    Exited(ExitStatus),
}

impl Fork {
    pub(super) fn new(config: &Config, fprocess: &Fprocess, children: Rc<Children>) -> Self {
        Self {
            fprocess: fprocess.clone(),
            exec_timeout: config.exec_timeout,
            content_type: config.content_type.clone(),
            log_format: config.log_format,
            children,
        }
    }

    /// Starts the process for one request.
    ///
    /// # Errors
    /// When its program cannot be started.
    pub(super) fn start(&self, request: Request) -> Result<Running, Failure> {
        self.spawn(request)
            .map_err(|error| Failure::NotStarted(self.fprocess.program.clone(), error))
    }

    fn spawn(&self, request: Request) -> io::Result<Running> {
        let (head, upload) = (request.head, request.body);
        let tag = head.scheduled.map(Scheduled::tag);
        let mut command = Command::new(&self.fprocess.program);
        command
            .args(&self.fprocess.arguments)
            .env_remove(EXIT_WITH_STDIN)
            .env_remove(METRICS_PORT)
            .envs(cgi::variables(&head))
            .stdin(if upload.is_end_stream() {
                Stdio::null()
            } else {
                Stdio::piped()
            })
            .stdout(Stdio::piped())
            .stderr(if self.log_format.is_relayed() || tag.is_some() {
                Stdio::piped()
            } else {
                Stdio::inherit()
            });
        let (started_sender, upload_started) = waits_for_continue(&head.headers, &upload)
            .then(oneshot::channel)
            .unzip();
        let (mut child, group, exit_receiver) = self.children.spawn(&mut command)?;

        if let Some(stderr) = child.stderr.take() {
            let stderr = pipe::Receiver::from_owned_fd(OwnedFd::from(stderr))?;
            // Relay stderr in its own task, so that a child that keeps it open does not delay the response.
            spawn_local(relay_tagged(stderr, Stream::Stderr, self.log_format, tag));
        }
        let upload_failed = Rc::new(Cell::new(false));
        if let Some(stdin) = child.stdin.take() {
            let stdin = pipe::Sender::from_owned_fd(OwnedFd::from(stdin))?;
            spawn_local(write_body(
                upload,
                stdin,
                group.killer(),
                upload_failed.clone(),
                started_sender,
            ));
        }
        let stdout = child
            .stdout
            .take()
            .expect("standard output was asked for as a pipe");
        Ok(Running {
            stdout: pipe::Receiver::from_owned_fd(OwnedFd::from(stdout))?,
            group,
            exit_receiver,
            upload_failed,
            upload_started,
        })
    }
}

/// Whether the client is waiting for `100 Continue`, which is only sent if the body is read before the response starts.
fn waits_for_continue(headers: &Headers, upload: &Upload) -> bool {
    let expected = headers.get(EXPECT);
    !upload.is_end_stream() && expected.is_some_and(|value| value.eq_ignore_ascii_case(b"100-continue"))
}

/// Writes the request body to the process, and notifies `started_sender` on the first chunk.
///
/// If the process exits early, this task keeps running after the call to read and discard the rest of the body.
/// Otherwise the client would be disconnected while sending, and might never read the response.
async fn write_body(
    mut upload: Upload,
    stdin: pipe::Sender,
    killer: Killer,
    upload_failed: Rc<Cell<bool>>,
    mut started_sender: Option<oneshot::Sender<()>>,
) {
    let mut stdin = Some(stdin);
    while let Some(frame) = upload.frame().await {
        // Dropping the sender wakes the receiver, whether the frame is data or an error.
        drop(started_sender.take());
        match frame {
            Ok(frame) => {
                if let (Some(pipe), Some(data)) = (&mut stdin, frame.data_ref())
                    && pipe.write_all(data).await.is_err()
                {
                    // The process closed its input early, which is not an error.
                    stdin = None;
                }
            }
            Err(UploadError::Stalled | UploadError::Interrupted(_)) => {
                // Kill the process before closing its input, so that it cannot mistake a partial body for a complete
                // one.
                upload_failed.set(stdin.is_some());
                killer.kill();
                return;
            }
        }
    }
}
