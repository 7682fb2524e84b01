//! Runs a command in a service's container, and looks up the container's mounts.

use std::{fmt, future::ready, pin::Pin, time::Duration};

use api::{
    Generation,
    apps::exec::Exec,
    streams::{Kind, TerminalSize},
};
use bollard::{
    container::LogOutput,
    exec::{ResizeExecOptions, StartExecOptions, StartExecResults},
    models::{ExecConfig, ExecInspectResponse, Mount},
};
use bytes::Bytes;
use futures_util::{
    StreamExt as _,
    stream::{self, BoxStream},
};
use tokio::{io::AsyncWrite, time::sleep};

use super::{super::DockerEngine, Bind, Tool};
use crate::engine::EngineError;

/// An unlikely key sequence for detaching. Docker always watches for such a sequence, and delays its first key. The
/// default starts with Ctrl+P, which shells need.
const DETACH_KEYS: &str = "ctrl-^,ctrl-@,ctrl-^,ctrl-@";

/// The number of polls for the exit code after the output has ended, and the interval between them.
const EXIT_WAIT: (u32, Duration) = (100, Duration::from_millis(50));

/// A command that was started in a container.
#[derive(Debug)]
pub(crate) struct Process<'a> {
    engine: &'a DockerEngine,
    id: String,
}

/// The standard streams of a [`Process`].
pub(crate) struct Attached {
    pub(crate) input: Pin<Box<dyn AsyncWrite + Send>>,
    pub(crate) output: BoxStream<'static, (Kind, Bytes)>,
}

impl fmt::Debug for Attached {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Attached")
    }
}

impl DockerEngine {
    /// Starts a command in a running container.
    pub(crate) async fn exec(
        &self,
        container: &str,
        exec: &Exec,
    ) -> Result<(Process<'_>, Attached), EngineError> {
        let docker = self.connection()?.docker;
        let variables = exec.env.iter().map(|(name, value)| format!("{name}={value}"));
        let config = ExecConfig {
            attach_stdin: Some(exec.stdin),
            attach_stdout: Some(true),
            attach_stderr: Some(true),
            tty: Some(exec.terminal.is_some()),
            console_size: exec
                .terminal
                .map(|size| vec![size.rows.into(), size.columns.into()]),
            detach_keys: Some(DETACH_KEYS.to_owned()),
            cmd: Some(exec.command.clone()),
            env: Some(variables.collect()),
            user: exec.user.clone(),
            working_dir: exec.workdir.clone(),
            ..ExecConfig::default()
        };
        let created = docker.create_exec(container, config).await;
        let id = created.map_err(|error| self.app_error(error))?.id;
        // Leave `tty` unset here, so that Docker sends even terminal output in frames. The client library would misread
        // some bytes in unframed output.
        let options = StartExecOptions {
            output_capacity: Some(64 << 10),
            ..StartExecOptions::default()
        };
        let started = docker.start_exec(&id, Some(options)).await;
        let attached = match started.map_err(|error| self.app_error(error))? {
            StartExecResults::Attached { output, input } => {
                // Docker resets the connection if the command exits without reading all of its input.
                let chunks = output.take_while(|chunk| ready(chunk.is_ok()));
                let output = chunks.filter_map(|chunk| ready(chunk.ok().map(frame)));
                Attached {
                    input,
                    output: output.fuse().boxed(),
                }
            }
            StartExecResults::Detached => Attached {
                input: Box::pin(tokio::io::sink()),
                output: stream::empty().boxed(),
            },
        };
        Ok((Process { engine: self, id }, attached))
    }

    /// Returns the node's files and folders that a container mounts.
    pub(crate) async fn binds_of(&self, container: &str) -> Result<Vec<Bind>, EngineError> {
        let found = self.connection()?.docker.inspect_container(container, None).await;
        let host = found.map_err(|error| self.app_error(error))?.host_config;
        let mounts = host.and_then(|host| host.mounts).unwrap_or_default();
        Ok(mounts.into_iter().filter_map(bind).collect())
    }
}

fn frame(chunk: LogOutput) -> (Kind, Bytes) {
    match chunk {
        LogOutput::StdErr { message } => (Kind::Errors, message),
        other => (Kind::Output, other.into_bytes()),
    }
}

fn bind(mount: Mount) -> Option<Bind> {
    let device = mount
        .volume_options
        .and_then(|options| options.driver_config?.options?.remove("device"));
    let read_only = mount.read_only == Some(true);
    Some(Bind::new(device.or(mount.source)?, &mount.target?, read_only))
}

impl Process<'_> {
    /// Resizes the process's terminal, unless the process has exited.
    pub(crate) async fn resize(&self, size: TerminalSize) {
        let options = ResizeExecOptions {
            height: size.rows,
            width: size.columns,
        };
        if let Ok(connection) = self.engine.connection() {
            _ = connection.docker.resize_exec(&self.id, options).await;
        }
    }

    async fn inspect(&self) -> Option<ExecInspectResponse> {
        let docker = self.engine.connection().ok()?.docker;
        docker.inspect_exec(&self.id).await.ok()
    }

    /// Returns the process id on the host, or `None` if the process is not running.
    pub(crate) async fn pid(&self) -> Option<i64> {
        loop {
            let found = self.inspect().await?;
            // Poll for the process id, because Docker reports it with a delay, sometimes after the process's first
            // output.
            if found.exit_code.is_some() || found.pid.is_some_and(|pid| pid > 0) {
                return found.pid.filter(|pid| *pid > 1 && found.running == Some(true));
            }
            sleep(EXIT_WAIT.1).await;
        }
    }

    /// Returns the exit code, or `None` if the container has been removed. Call this after the output has ended.
    pub(crate) async fn exit_code(&self) -> Option<u16> {
        for _ in 0..EXIT_WAIT.0 {
            let found = self.inspect().await?;
            if let Some(code) = found.exit_code.filter(|_| found.running != Some(true)) {
                return code.try_into().ok();
            }
            sleep(EXIT_WAIT.1).await;
        }
        None
    }

    /// Sends SIGHUP to the process group from a tool container. Docker has no API for this, and the node may not signal
    /// other users' processes.
    pub(crate) async fn hang_up(&self, copy: Generation) -> Result<(), EngineError> {
        let Some(pid) = self.pid().await else {
            return Ok(());
        };
        let tool = Tool {
            copy,
            name: &format!("hangup-{pid}"),
            script: &format!("kill -s HUP -- -{pid}"),
            binds: Vec::new(),
        };
        let host = Some("host".to_owned());
        self.engine.run_tool_with(tool, &["KILL"], host).await.map(drop)
    }
}
