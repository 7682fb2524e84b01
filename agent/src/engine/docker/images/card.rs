//! Prepares a card for its first function, in the background. Other hosts create a runtime when it is first needed.

use std::{collections::HashMap, path::Path, time::Duration};

use api::{Egress, ToMessage, functions::source::Runtime};
use bollard::{models::ContainerCreateBody, query_parameters::WaitContainerOptions};
use futures_util::StreamExt;
use tokio::time::{sleep, timeout};
use tracing::{info, warn};

use crate::{
    engine::{
        EngineError,
        docker::{Connection, DockerEngine, create, labels, network},
    },
    images::builtin::{Need, Programs},
};

/// A file that every card has, and that the Debian package does not install.
const CARD_UNIT: &str = "usr/lib/systemd/system/bramble.service.d/50-card.conf";

/// A file that only `bramble-image` adds. Cards from pi-gen lack it, and apt can change their system at any time.
const RELEASE: &str = "etc/bramble-release";

/// The interval between checks of whether Docker is free for the next step.
const POLL_INTERVAL: Duration = Duration::from_secs(2);

/// Imports the standard modules that most programs need.
const WARM_UP: [&str; 3] = [
    "python3",
    "-ISBc",
    "import ast, datetime, json, random, socket, threading, traceback",
];

/// The time limit for [`WARM_UP`], which takes about a second on a Pi 3.
const WARM_UP_TIMEOUT: Duration = Duration::from_secs(60);

/// Whether the system under `root` is a card's, whose Docker only Bramble uses.
pub(super) fn is_card(root: &Path) -> bool {
    root.join(CARD_UNIT).exists()
}

/// Whether the system under `root` changes only at a reboot, which also ends all containers.
pub(super) fn is_immutable(root: &Path) -> bool {
    root.join(RELEASE).exists()
}

/// Returns the mounts of the slim Python image in Docker's notation, or `None` if this machine uses the full image.
pub(in crate::engine::docker) async fn python_binds() -> Option<Vec<String>> {
    let need = is_immutable(Path::new("/")).then_some(Need::Python3);
    let python = Programs::default().get(need).await.ok()??.slim();
    let own = python.mounts?.into_iter().map(|path| (path.clone(), path));
    let binds = own
        .chain(python.kit?.mounts)
        .map(|(host, inside)| format!("{}:{}:ro", host.display(), inside.display()));
    Some(binds.collect())
}

impl DockerEngine {
    /// On a card, creates the runtimes' images and the usual network. After a failure, the first start that needs them
    /// tries again.
    pub async fn prepare_card(&self) {
        if self.config.is_virtual || !is_card(&self.config.root) {
            return;
        }
        match self.prepare_runtimes().await {
            Ok(()) => info!("the runtimes are ready"),
            Err(error) => warn!(error = %error.message(), "failed to prepare the runtimes"),
        }
    }

    async fn prepare_runtimes(&self) -> Result<(), EngineError> {
        for runtime in [Runtime::Python, Runtime::JavaScript, Runtime::Shell] {
            let docker = self.idle_connection().await.docker;
            self.images.ensure_runtime(&docker, runtime).await?;
        }
        let connection = self.idle_connection().await;
        if self.containers(&connection.docker, None).await?.is_empty() {
            self.warm_up(&connection).await?;
        }
        Ok(())
    }

    /// Waits until Docker is connected and no container is starting.
    pub(super) async fn idle_connection(&self) -> Connection {
        loop {
            if let Ok(connection) = self.connection()
                && self.start_queue.is_idle()
            {
                return connection;
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Runs Python once, because the first container after a boot has to load kernel modules and read programs from the
    /// card. Keeping a sandbox instead would take memory from a node that may never run a function.
    async fn warm_up(&self, connection: &Connection) -> Result<(), EngineError> {
        let (docker, node, egress) = (&connection.docker, self.config.node, Egress::INTERNET);
        let gateway = self.ensure_network(docker, &egress).await?;
        let network = network::name(node, &egress);
        let mut body = ContainerCreateBody {
            cmd: Some(WARM_UP.map(str::to_owned).into()),
            // With only this label, the next agent removes the container if this one is interrupted.
            labels: Some(HashMap::from([(labels::NODE.to_owned(), node.to_string())])),
            ..create::confined(&network, gateway, &egress, None, None, &connection.capabilities)
        };
        let image = self.find_image(connection, Runtime::Python.image()).await?;
        self.set_image(&mut body, image, false).await;
        let name = format!("bramble-warm-up-{}", node.tail());
        self.launch(connection, &name, body, None).await?;
        let mut exit = docker.wait_container(&name, None::<WaitContainerOptions>);
        _ = timeout(WARM_UP_TIMEOUT, exit.next()).await;
        self.remove(docker, &name).await
    }
}
