//! Makes the volumes that replace host paths behave like the bind mounts that the Compose file asks for.

use std::collections::BTreeMap;

use api::apps::{Model, MountSource};

use super::{
    host::{Containers as _, Host},
    storage::Storage,
};
use crate::engine::EngineError;

/// Hides the images' content behind these volumes, and gives each an owner that a service can write as. With Docker Compose,
/// the user would do that with `chown`. `images` has the image id of each service.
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
