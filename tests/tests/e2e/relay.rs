//! A relay in front of Docker's socket, which makes Docker appear dead or hung to one process, or edits its responses.

use std::{env, io};

use tempfile::TempDir;
use tests::http_client::runtime;
use tokio::{
    io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt},
    net::{UnixListener, UnixStream},
    sync::watch,
};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Fault {
    /// Connections are closed.
    Dead,
    /// Connections stay open, but nothing passes.
    Hung,
}

/// The affected process and its fault.
type Outage = Option<(i32, Fault)>;

/// Changes a part of a stream, but not its length.
type Edit = fn(&mut [u8]);

pub(crate) struct Relay {
    folder: TempDir,
    outage: watch::Sender<Outage>,
}

/// Ends a fault when it is dropped, so that the node can remove its containers even if the test fails.
pub(crate) struct FaultGuard<'a>(&'a Relay);

impl Drop for FaultGuard<'_> {
    fn drop(&mut self) {
        self.0.outage.send_replace(None);
    }
}

impl Relay {
    pub(crate) fn start() -> Self {
        Self::editing_responses(|_| ())
    }

    pub(crate) fn editing_responses(edit: Edit) -> Self {
        // The path of a socket must be short.
        let folder = tempfile::tempdir_in("/tmp").unwrap();
        let _runtime = runtime().enter();
        let listener = UnixListener::bind(folder.path().join("docker.sock")).unwrap();
        let (outage, receiver) = watch::channel(None);
        tokio::spawn(async move {
            while let Ok((client, _)) = listener.accept().await {
                tokio::spawn(forward(client, receiver.clone(), edit));
            }
        });
        Self { folder, outage }
    }

    /// Returns the value for `DOCKER_HOST`.
    pub(crate) fn address(&self) -> String {
        format!("unix://{}/docker.sock", self.folder.path().display())
    }

    pub(crate) fn fail(&self, pid: i32, fault: Fault) -> FaultGuard<'_> {
        self.outage.send_replace(Some((pid, fault)));
        FaultGuard(self)
    }
}

async fn copy(
    mut from: impl AsyncRead + Unpin,
    mut to: impl AsyncWrite + Unpin,
    edit: Edit,
) -> io::Result<()> {
    let mut buffer = vec![0; 64 << 10];
    loop {
        let length = from.read(&mut buffer).await?;
        if length == 0 {
            return to.shutdown().await;
        }
        edit(&mut buffer[..length]);
        to.write_all(&buffer[..length]).await?;
    }
}

async fn forward(mut client: UnixStream, mut outage: watch::Receiver<Outage>, edit: Edit) -> io::Result<()> {
    let pid = client.peer_cred()?.pid().unwrap();
    let address = env::var("DOCKER_HOST").unwrap_or_else(|_| "/var/run/docker.sock".to_owned());
    let mut docker = UnixStream::connect(address.trim_start_matches("unix://")).await?;
    let ((from_client, to_client), (from_docker, to_docker)) = (client.split(), docker.split());
    let (requests, responses) = (
        copy(from_client, to_docker, |_| ()),
        copy(from_docker, to_client, edit),
    );
    let mut copying = std::pin::pin!(futures_util::future::try_join(requests, responses));
    loop {
        let current = *outage.borrow_and_update();
        if current == Some((pid, Fault::Dead)) {
            return Ok(());
        }
        tokio::select! {
            biased;
            changed = outage.changed() => changed.map_err(io::Error::other)?,
            copied = &mut copying, if current != Some((pid, Fault::Hung)) => return copied.map(drop),
        }
    }
}
