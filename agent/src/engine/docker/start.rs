//! Starts a replica, by reusing its container, taking a sandbox or creating a new container.

use std::{collections::BTreeSet, path::PathBuf, sync::Arc};

use api::{
    Message, functions::images::built_in, leader::sync::DesiredReplica, memory::tuning::ENGINE_HUNG, message,
};
use bollard::{
    errors::Error,
    models::{ContainerCreateBody, ContainerSummary, ImageConfig},
    query_parameters::StartContainerOptions,
};
use tokio::time::{Instant, timeout};

use super::{
    Connection, DockerEngine,
    client::{is_unreachable, start_failed, status},
    command, create, devices, images,
    labels::{Labels, RUNTIME},
    network, program, sandboxes,
};
use crate::{
    engine::{EngineError, PACKAGES, Progress, State, packages_for, packages_for_image, sandbox_kind},
    folders::FunctionVersion,
};

/// An image on this node.
pub(super) struct LocalImage {
    pub(super) id: String,
    pub(super) name: String,
    pub(super) config: ImageConfig,
    /// The node's folders that the image needs.
    mounts: BTreeSet<PathBuf>,
}

impl DockerEngine {
    /// Ensures that the replica with these `labels` runs as `desired`, replacing its container if the container does not match.
    pub(super) async fn start(
        &self,
        connection: &Connection,
        mut labels: Labels,
        desired: &DesiredReplica,
        allows_init: bool,
        progress: &Progress,
    ) -> Result<(), EngineError> {
        let replica = labels.replica;
        for container in self.containers_of(&connection.docker, replica).await? {
            let id = container.id.as_deref().unwrap_or_default();
            let seen = self.observe_replica(connection, &container).await?;
            let is_running = match seen.filter(|(_, seen)| seen.matches(desired)) {
                Some((_, seen)) => match seen.state {
                    State::Running { .. } => true,
                    // Taking a vacant sandbox is faster than restarting the container.
                    State::Unloaded
                        if sandboxes::key(&container).is_some() || self.sandboxes.has_vacant_for(desired) =>
                    {
                        false
                    }
                    // Docker could not read any lines that follow the damage.
                    State::Unloaded if connection.logs.may_be_torn(id) => false,
                    // A container that is outdated or cannot be restarted is recreated.
                    State::Unloaded => {
                        let is_outdated = self.prepare_replacement(connection, &container, desired).await;
                        !is_outdated.unwrap_or(false)
                            && self
                                .load(connection, replica, &container, &seen.egress)
                                .await
                                .is_ok()
                    }
                    _ => false,
                },
                None => false,
            };
            if is_running {
                return Ok(());
            }
            if !self.sandboxes.abandon(&container) {
                self.remove(&connection.docker, id).await?;
            }
        }
        if self.start_in_sandbox(connection, &labels, desired).await? {
            return Ok(());
        }
        let spec = &desired.spec;
        let image = self
            .images
            .ensure(&connection.docker, desired, &connection.platforms, progress)
            .await?;
        progress(Message::default());
        if let Some(kind) = sandbox_kind(desired) {
            _ = timeout(ENGINE_HUNG, self.sandboxes.wait_for_refill(&kind)).await;
        }
        let _permit = self.start_queue.acquire(Some(replica)).await;
        // Try the vacant sandboxes again, because one may have become vacant while this start was queued.
        if self.start_in_sandbox(connection, &labels, desired).await?
            || self.start_in_new_sandbox(connection, &labels, desired).await?
        {
            return Ok(());
        }
        // Recreates the network if it was removed.
        let gateway = self.ensure_network(&connection.docker, &labels.egress).await?;
        let network = network::name(self.config.node, &labels.egress);
        let image = self.find_image(connection, &image).await?;
        // Source code gets the same variables as in a sandbox.
        let image_env = image.config.env.as_deref().filter(|_| desired.source.is_none());
        let image_env = program::variables(image_env);
        let timeouts = spec.timeouts_in(&image_env);
        if desired.source.is_none() {
            (labels.grace, labels.implied_limit) = (timeouts.stop_grace(), timeouts.implied_limit());
        }
        let mut body = create::body(
            self.config.node,
            &self.config.bramble,
            &network,
            gateway,
            &labels,
            spec,
            &connection.capabilities,
        );
        body.env = Some(create::env(spec, timeouts));
        if allows_init
            && self
                .needs_init(connection, &image, built_in(&spec.image).is_some())
                .await
        {
            body.host_config.get_or_insert_default().init = Some(true);
        }
        if desired.source.is_some()
            && let Some(runtime) = self.runtime_label(&spec.image).await
        {
            body.labels
                .get_or_insert_default()
                .insert(RUNTIME.to_owned(), runtime);
        }
        if !spec.secrets.is_empty() {
            let secrets = FunctionVersion::of(desired).folder(&self.config.secrets_dir);
            create::mount_secrets(&mut body, &secrets);
        }
        if desired.source.is_some() {
            let source = FunctionVersion::of(desired).folder(&self.config.sources_dir);
            create::mount_source(&mut body, &source);
        }
        if let Some(packages) = packages_for(desired, &self.config.packages_dir) {
            create::mount(&mut body, packages, PACKAGES);
        }
        let device_files = devices::find(&self.config.root, &spec.devices(), &desired.devices)?;
        devices::attach(&mut body, &device_files);
        self.set_image(&mut body, image, !device_files.is_empty()).await;
        let mut name = create::container_name(replica, spec.name.name(), self.config.node);
        if self.sandboxes.has_abandoned() {
            // The replica's old container may still have the usual name.
            name = format!("{name}-{}", sandboxes::random_key());
        }
        self.launch(connection, &name, body, Some(desired)).await
    }

    /// Looks up an image that this node has.
    pub(super) async fn find_image(
        &self,
        connection: &Connection,
        image: &str,
    ) -> Result<LocalImage, EngineError> {
        let name = self.images.local_name(image);
        let found = images::inspect(&connection.docker, &name)
            .await?
            .unwrap_or_default();
        let id = found.id.unwrap_or_default();
        self.config
            .image_store
            .damage
            .admit(&connection.docker, &id)
            .await?;
        Ok(LocalImage {
            id,
            name,
            config: found.config.unwrap_or_default(),
            mounts: self.images.mounts_for(image).await.unwrap_or_default(),
        })
    }

    /// Sets a container's image, with the capabilities and the mounts that the image needs.
    pub(super) async fn set_image(
        &self,
        body: &mut ContainerCreateBody,
        image: LocalImage,
        has_devices: bool,
    ) {
        for path in &image.mounts {
            create::mount(body, path, &path.to_string_lossy());
        }
        create::grant_capabilities(body, image.config.user.as_deref().unwrap_or_default());
        body.image = Some(image.name);
        if let Some(kit) = self.images.kit_for(&image.config).await {
            // gpiozero needs the board's revision, and Docker hides the device tree.
            let board = has_devices.then(|| hardware::board::read(&self.config.root));
            let revision = board.and_then(|board| Some(board.revision?.code));
            create::mount_kit(body, &kit, self.config.is_virtual, revision);
        }
    }

    /// Creates and starts a container. `desired` is `None` for a sandbox.
    pub(super) async fn launch(
        &self,
        connection: &Connection,
        name: &str,
        mut body: ContainerCreateBody,
        desired: Option<&DesiredReplica>,
    ) -> Result<(), EngineError> {
        let (_change, began) = (self.listing.change(), Instant::now());
        let image = body.image.clone().unwrap_or_default();
        let display_name = desired.map_or(&image, |desired| &desired.spec.image);
        let refused = |error: Error| match status(&error) {
            Some(409) => EngineError::Refused(message!(
                "engine.name-taken",
                "the name {name} is used by a container that does not belong to this node; remove or rename it",
                name
            )),
            _ if is_unreachable(&error) => self.convert_error(Message::default(), error),
            _ => {
                self.config.image_store.damage.suspect(&image);
                start_failed(display_name, &connection.platform, error)
            }
        };
        let id = connection
            .create_container(name, body.clone())
            .await
            .map_err(refused)?;
        if let Some(desired) = desired
            && let Err(error) = self.check_programs(connection, desired, &id, &image).await
        {
            _ = self.remove(&connection.docker, &id).await;
            return Err(error);
        }
        if let Err(error) = connection
            .docker
            .start_container(&id, None::<StartContainerOptions>)
            .await
        {
            // A container that failed to start would block the next attempt.
            _ = self.remove(&connection.docker, &id).await;
            let init = body.host_config.as_mut().and_then(|host| host.init.take());
            if init.is_some() && program::lacks_init(&error) {
                return Box::pin(self.launch(connection, name, body, desired)).await;
            }
            return Err(refused(error));
        }
        self.start_queue.record_started(began);
        self.peaks.begin(&id);
        Ok(())
    }

    /// Returns the [`RUNTIME`] label for a new container that runs source code on `image`.
    pub(super) async fn runtime_label(&self, image: &str) -> Option<String> {
        let description = self.images.describe(image).await?;
        Some(match packages_for_image(image, &self.config.packages_dir) {
            Some(packages) => format!("{description} {}", packages.display()),
            None => description,
        })
    }

    /// Returns whether the runtime of `container` is outdated, and creates the current image if it is.
    pub(super) async fn prepare_replacement(
        &self,
        connection: &Connection,
        container: &ContainerSummary,
        desired: &DesiredReplica,
    ) -> Result<bool, EngineError> {
        let existing = container.labels.as_ref().and_then(|labels| labels.get(RUNTIME));
        let current = self.runtime_label(&desired.spec.image).await;
        if desired.source.is_none() || current.is_none() || existing == current.as_ref() {
            return Ok(false);
        }
        let progress: Progress = Arc::new(|_| {});
        let image = self
            .images
            .ensure(&connection.docker, desired, &connection.platforms, &progress);
        image.await.map(|_| true)
    }

    /// Fails with an explanation if the image's program does not support this kernel's page size, or if an update's
    /// command is missing. Succeeds if that cannot be determined.
    async fn check_programs(
        &self,
        connection: &Connection,
        desired: &DesiredReplica,
        container: &str,
        image: &str,
    ) -> Result<(), EngineError> {
        // Other replicas replace nothing, and should start as fast as they can.
        if desired.is_update && desired.source.is_none() {
            command::check(&connection.docker, container).await?;
        }
        if desired.image.is_none() {
            return Ok(());
        }
        let page_size = u32::try_from(rustix::param::page_size()).unwrap_or(u32::MAX);
        match images::pages::max_page_size(&connection.docker, &self.config.image_store, container, image)
            .await
        {
            Some(largest) if largest < page_size => Err(EngineError::Refused(message!(
                "engine.page-size",
                "the program in image {image} is linked for {linked} KiB memory pages, but this node uses \
                 {actual} KiB pages; link it with -z max-page-size=65536, or boot a kernel with smaller pages",
                image = desired.spec.image,
                linked = largest / 1024,
                actual = page_size / 1024
            ))),
            _ => Ok(()),
        }
    }
}
