//! Keeps volumes readable after the card has become read-only.
//!
//! Docker then cannot start a tool, or copy files from a container that has exited. So while an app's volumes are on the
//! card, one idle container waits for requests to pack them. Requests and archives pass through pipes in memory, and need
//! no help from Docker. The container outlives the agent, which might be unable to start another.

use std::{
    fs,
    path::{Path, PathBuf},
    sync::atomic::{AtomicU32, Ordering},
    time::Duration,
};

use api::{
    ToMessage as _,
    apps::sync::{Order, Task},
};
use bytes::Bytes;
use tokio::{io::AsyncWriteExt as _, net::unix::pipe, sync::mpsc, time::timeout};

use super::{
    Pi, Shared,
    host::Host as _,
    plan::Role,
    storage::{Storage, io_failed},
    tools::{self, PACK, Packing},
};
use crate::engine::{
    EngineError,
    docker::{DockerEngine, apps::Bind},
};

/// The longest time between checks that the container is running.
const CHECK_INTERVAL: Duration = Duration::from_secs(60);

/// Numbers the requests, so that an abandoned one never writes to the pipe of a later one.
static NEXT_REQUEST: AtomicU32 = AtomicU32::new(0);

/// Returns the container's script. Each line in `/io/pipe` names the folder of a request. The file `complete` is created
/// before the request's own pipe is closed.
fn script() -> String {
    format!(
        r#"trap exit TERM; umask 022; while read -r request; do (
    cd "/io/$request"; exec >pipe 2>errors; read -r folder <folder
    {PACK} --exclude-from=excluded --file=- --directory="/data/$folder" created volumes
    : >complete
) & done <>/io/pipe"#
    )
}

/// Returns the folder that the container sees as `/data`.
fn data(pi: &Pi) -> PathBuf {
    pi.config.state_dir.join("apps")
}

/// Returns the folder that the container sees as `/io`.
fn scratch(pi: &Pi) -> PathBuf {
    pi.memory().join("rescue")
}

/// Opens the pipe for requests, if the container is running.
fn connect(pi: &Pi) -> Option<pipe::Sender> {
    pipe::OpenOptions::new()
        .open_sender(scratch(pi).join("pipe"))
        .ok()
}

fn is_home_on_card(order: &Order) -> bool {
    order.disk.is_none()
        && Role::of(order) == Role::Home
        && matches!(order.task, Task::Keep | Task::Run { .. })
}

/// Runs the container for as long as an app has its volumes on the card.
pub(super) async fn run(shared: &Shared) {
    let Some(engine) = shared.engine.get() else {
        return;
    };
    let (mut updates, mut may_exist) = (shared.orders.subscribe(), true);
    loop {
        let orders = updates.borrow_and_update().clone();
        match orders.map(|orders| orders.copies.values().any(is_home_on_card)) {
            Some(true) if connect(shared).is_none() => {
                may_exist = true;
                if let Err(error) = Box::pin(start(shared, engine)).await {
                    tracing::warn!(error = %error.message(), "failed to start the rescue container");
                }
            }
            Some(false) if may_exist => may_exist = engine.remove_rescue().await.is_err(),
            _ => {}
        }
        _ = timeout(CHECK_INTERVAL, updates.changed()).await;
    }
}

async fn start(pi: &Pi, engine: &DockerEngine) -> Result<(), EngineError> {
    let io = tools::create_scratch(scratch(pi))?;
    tools::make_pipe(&io)?;
    let binds = [Bind::new(data(pi), "/data", true), Bind::new(io, "/io", false)];
    engine.start_rescue(&script(), &binds).await
}

/// The folder of a request, which is removed on drop.
struct Request(PathBuf);

impl Drop for Request {
    fn drop(&mut self) {
        _ = fs::remove_dir_all(&self.0);
    }
}

/// Packs a volume copy with a tool or, if Docker cannot start one, with the rescue container.
pub(super) async fn pack(
    storage: &Storage,
    folder: &Path,
    excluded: &[String],
    chunks: &mpsc::Sender<Bytes>,
) -> Result<(), EngineError> {
    let mut packing = Packing::new(&storage.scratch("read")?, excluded)?;
    let error = match packing.run_tool(storage, folder, chunks).await {
        Err(error @ EngineError::Failed { .. }) if !packing.has_started => error,
        result => return result,
    };
    let pi = &storage.host;
    let (Ok(folder), Some(mut requests)) = (folder.strip_prefix(data(pi)), connect(pi)) else {
        return Err(error);
    };
    let name = NEXT_REQUEST.fetch_add(1, Ordering::Relaxed).to_string();
    let request = Request(tools::create_scratch(scratch(pi).join(&name))?);
    fs::write(request.0.join("folder"), format!("{}\n", folder.display())).map_err(io_failed)?;
    let mut packing = Packing::new(&request.0, excluded)?;
    let line = format!("{name}\n");
    requests.write_all(line.as_bytes()).await.map_err(io_failed)?;
    packing.forward(chunks).await?;
    if request.0.join("complete").exists() {
        Ok(())
    } else {
        Err(tools::failure(&request.0))
    }
}
