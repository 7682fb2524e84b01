//! Keeps volumes readable after the card has become read-only.
//!
//! Docker then cannot start a tool, or copy files from a container that has exited. So while any copy of volumes is on
//! the card, one idle container waits for requests to run the file tool. Requests and files pass through a pipe and sockets in
//! memory, and need no help from Docker. The container outlives the agent, which might be unable to start another.

use std::{
    fs,
    path::{Path, PathBuf},
    time::Duration,
};

use api::{
    ToMessage as _,
    apps::sync::{Order, Task},
};
use tokio::{
    io::AsyncWriteExt as _,
    net::{UnixListener, UnixStream, unix::pipe},
    time::timeout,
};

use super::{Pi, Shared, file_tool, host::Host as _, storage::io_failed, tools};
use crate::engine::{
    EngineError,
    docker::{DockerEngine, apps::Bind},
};

/// The longest time between checks that the container is running.
const CHECK_INTERVAL: Duration = Duration::from_secs(60);

/// The time limit for starting the file tool.
const START_TIMEOUT: Duration = Duration::from_secs(30);

/// The name of the pipe for requests. Each line names a socket beside it. A container without it is replaced.
const REQUESTS: &str = "requests";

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
        .open_sender(scratch(pi).join(REQUESTS))
        .ok()
}

fn is_on_card(order: &Order) -> bool {
    order.disk.is_none() && matches!(order.task, Task::Keep | Task::Run { .. })
}

/// Runs the container for as long as the card holds a complete copy.
pub(super) async fn run(shared: &Shared) {
    let Some(engine) = shared.engine.get() else {
        return;
    };
    let (mut updates, mut may_exist) = (shared.orders.subscribe(), true);
    loop {
        let orders = updates.borrow_and_update().clone();
        match orders.map(|orders| orders.copies.values().any(is_on_card)) {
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
    tools::make_pipe(&io.join(REQUESTS))?;
    let binds = [
        Bind::new(std::env::current_exe().map_err(io_failed)?, "/bramble", true),
        Bind::new(data(pi), "/data", true),
        Bind::new(io, "/io", false),
    ];
    let script = format!(
        r#"trap exit TERM; while read -r socket; do /bramble {} "/io/$socket" & done <>/io/{REQUESTS}"#,
        file_tool::ARGUMENT
    );
    engine.start_rescue(&script, &binds).await
}

/// Starts a file tool with the unique `name`. Returns its connection, and the path at which it sees `folder`. Returns `None`
/// if the container is not running, or if the folder is not on the card.
pub(super) async fn start_tool(pi: &Pi, name: &str, folder: &Path) -> Option<(UnixStream, PathBuf)> {
    let root = Path::new("/data").join(folder.strip_prefix(data(pi)).ok()?);
    let (mut requests, socket) = (connect(pi)?, scratch(pi).join(name));
    // An earlier agent may have left a socket with this name.
    _ = fs::remove_file(&socket);
    let listener = UnixListener::bind(&socket).ok()?;
    requests.write_all(format!("{name}\n").as_bytes()).await.ok()?;
    let accepted = timeout(START_TIMEOUT, listener.accept()).await;
    _ = fs::remove_file(&socket);
    Some((accepted.ok()?.ok()?.0, root))
}
