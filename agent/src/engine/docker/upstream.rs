//! Reads the listening sockets of a container whose watchdog forwards calls to a server.

use std::{
    collections::HashMap,
    fs::{self, File},
    io::{BufRead as _, BufReader},
};

use api::{apps::exec::Exec, message};
use bollard::models::{ContainerSummary, ContainerSummaryStateEnum as Shown};
use futures_util::StreamExt as _;
use parking_lot::Mutex;
use tokio::task::spawn_blocking;

use super::{DockerEngine, program::variables};
use crate::engine::{EngineError, Upstream};

/// The most bytes that are read from one table. They hold several hundred sockets.
const MAX_TABLE_BYTES: usize = 64 << 10;

/// The upstream and the process id of each running container that has been looked at.
#[derive(Debug, Default)]
pub(super) struct Upstreams(Mutex<HashMap<String, (Option<Upstream>, i64)>>);

impl Upstreams {
    /// Forgets the containers that have stopped.
    pub(super) fn keep_only(&self, containers: &[ContainerSummary]) {
        let runs = |id: &String, container: &ContainerSummary| {
            container.id.as_ref() == Some(id) && container.state != Some(Shown::EXITED)
        };
        let mut known = self.0.lock();
        known.retain(|id, _| containers.iter().any(|container| runs(id, container)));
    }
}

/// Reads the tables of the process `pid`, provided that it belongs to the container `id`.
fn read_tables(id: &str, pid: i64) -> Option<String> {
    let groups = fs::read_to_string(format!("/proc/{pid}/cgroup")).ok()?;
    groups.contains(id).then_some(())?;
    let listeners = |name: &str| {
        let lines = BufReader::new(File::open(format!("/proc/{pid}/net/{name}")).ok()?).lines();
        let lines = lines.map_while(Result::ok);
        let lines = lines.take_while(|line| !Upstream::is_connection(line));
        Some(lines.map(|line| line + "\n").collect::<String>())
    };
    Some(listeners("tcp")? + &listeners("tcp6").unwrap_or_default())
}

impl DockerEngine {
    pub(super) async fn observe_upstream(&self, id: &str) -> Result<Option<Upstream>, EngineError> {
        let known = self.upstreams.0.lock().get(id).cloned();
        if let Some((upstream, pid)) = known {
            let Some(upstream) = upstream else { return Ok(None) };
            // The container has another process id if it has been loaded again.
            if let Some(found) = from_proc(upstream, id, pid).await {
                return Ok(Some(found));
            }
        }
        let failed = |error| {
            let what = message!("engine.inspect-container", "failed to inspect the container");
            self.convert_error(what, error)
        };
        let details = self
            .connection()?
            .docker
            .inspect_container(id, None)
            .await
            .map_err(failed)?;
        let env = details.config.and_then(|config| config.env);
        let upstream = Upstream::of(&variables(env.as_deref()));
        let pid = details.state.and_then(|state| state.pid).unwrap_or(0);
        self.upstreams
            .0
            .lock()
            .insert(id.to_owned(), (upstream.clone(), pid));
        let Some(upstream) = upstream else { return Ok(None) };
        match from_proc(upstream.clone(), id, pid).await {
            Some(found) => Ok(Some(found)),
            None => self.ask_container(upstream, id).await,
        }
    }

    /// Reads the tables inside the container, for a node that cannot see Docker's processes. This fails if the container
    /// has exited, and returns `None` if it has no `cat`.
    async fn ask_container(&self, mut upstream: Upstream, id: &str) -> Result<Option<Upstream>, EngineError> {
        let mut tables = Vec::new();
        for path in ["/proc/net/tcp", "/proc/net/tcp6"] {
            let exec = Exec {
                command: vec!["cat".to_owned(), path.to_owned()],
                ..Exec::default()
            };
            let (_, mut attached) = self.exec(id, &exec).await?;
            let limit = tables.len() + MAX_TABLE_BYTES;
            while let Some((_, chunk)) = attached.output.next().await {
                tables.extend(chunk.iter().take(limit - tables.len()));
            }
            tables.push(b'\n');
        }
        let tables = String::from_utf8_lossy(&tables);
        upstream.add_sockets(&tables);
        Ok(tables.contains("local_address").then_some(upstream))
    }
}

async fn from_proc(mut upstream: Upstream, id: &str, pid: i64) -> Option<Upstream> {
    let id = id.to_owned();
    upstream.add_sockets(&spawn_blocking(move || read_tables(&id, pid)).await.ok()??);
    Some(upstream)
}
