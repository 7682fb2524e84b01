//! Bramble replaces a Compose file's host paths with volumes. This module makes those volumes behave like bind mounts.

use std::collections::BTreeMap;

use api::apps::{Model, MountSource};

use super::{
    host::{Containers as _, Host},
    storage::Storage,
};
use crate::engine::EngineError;

/// Stops image content from being copied into host-path volumes, and sets each such volume's owner so that a service
/// can write to it. With Docker Compose, the user would set the owner with `chown`. `images` has the image id of each
/// service.
pub(super) async fn adapt<H: Host>(
    storage: &Storage<H>,
    model: &mut Model,
    images: &BTreeMap<String, String>,
) -> Result<(), EngineError> {
    for volume in model.volumes.values_mut() {
        volume.no_copy |= volume.is_host_path;
    }
    for (name, service) in &model.services {
        let unowned = service.mounts.iter().filter_map(|mount| match &mount.source {
            MountSource::Volume { name, read_only } => {
                let volume = model.volumes.get(name)?;
                (!read_only && volume.is_host_path && volume.owner.is_none())
                    .then_some((name, mount.target.as_str()))
            }
            _ => None,
        });
        let (volumes, paths): (Vec<_>, Vec<_>) = unowned.unzip();
        if volumes.is_empty() {
            continue;
        }
        let owners = storage
            .engine
            .mount_owners(storage.copy, &images[name], service.user.as_deref(), &paths)
            .await?;
        for (name, owner) in volumes.into_iter().zip(owners) {
            if let Some(volume) = model.volumes.get_mut(name) {
                volume.owner = volume.owner.or(owner);
            }
        }
    }
    Ok(())
}
