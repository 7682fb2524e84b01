//! Removes the damaged images and unused layers that an interrupted transfer has left.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    path::Path,
    pin::pin,
    time::Duration,
};

use bollard::{
    Docker, body_full,
    errors::Error,
    models::{ContainerSummary, ImageSummary},
    query_parameters::{
        ExportImageOptions, ImportImageOptions, InspectImageOptions, ListContainersOptionsBuilder,
        RemoveImageOptionsBuilder, TagImageOptionsBuilder,
    },
};
use futures_util::StreamExt;
use serde_json::json;
use tracing::warn;

use super::{Tags, all_images};
use crate::engine::docker::{
    apps::tool,
    client::{docker_message, ignore_statuses, is_unreachable, status},
    images::{blocking, image_disk::ImageDisk, snapshots},
    labels::{APP_NODE, NODE},
};

/// The time limit for checking one image.
const EXPORT_TIMEOUT: Duration = Duration::from_secs(600);

/// Parts of Docker's errors that prove damage, unlike those about a full card, for example.
const SIGNS_OF_DAMAGE: [&str; 10] = [
    "checksum",
    "no such file",
    "EOF",
    "invalid argument",
    "could not verify layer data",
    "gzip: invalid",
    "flate: corrupt",
    "input/output error",
    "bad message",
    "structure needs cleaning",
];

/// Removes the damaged images among those that are not `durable`, and then all unused layers. Fails only if Docker stops
/// responding, so that one bad image cannot block all later transfers.
pub(super) async fn run(docker: &Docker, durable: &Tags, owns_docker: bool) -> Result<(), Error> {
    let mut suspects = all_images(docker).await?;
    suspects.retain(|image| !durable.contains_key(&image.id));
    let mut intact = BTreeSet::new();
    // A build's images come before their parents, which cannot be removed first, and are intact if a child is.
    while let Some(index) = suspects
        .iter()
        .position(|image| suspects.iter().all(|other| other.parent_id != image.id))
    {
        let image = suspects.swap_remove(index);
        let checked = if intact.contains(&image.id) {
            Ok(true)
        } else {
            is_intact(docker, &image.id).await
        };
        let result = match checked {
            Ok(true) => {
                intact.insert(image.parent_id.clone());
                Ok(())
            }
            Ok(false) => withdraw(docker, &image, durable, owns_docker).await,
            Err(error) => Err(error),
        };
        match result {
            Err(error) if is_unreachable(&error) && docker.ping().await.is_err() => return Err(error),
            Err(error) => warn!(image.id, %error, "failed to check or remove an image"),
            Ok(()) => {}
        }
    }
    if ImageDisk::try_of(docker).await?.uses_containerd
        && let Err(error) = snapshots::remove_unused(&docker.info().await?).await
    {
        warn!(%error, "failed to release the layers of interrupted transfers with `ctr`");
    }
    remove_unused_layers(docker).await
}

/// Returns whether an image's files match their checksums.
pub(in super::super) async fn is_intact(docker: &Docker, id: &str) -> Result<bool, Error> {
    let docker = docker.clone().with_timeout(EXPORT_TIMEOUT);
    if ImageDisk::try_of(&docker).await?.uses_containerd {
        return Box::pin(snapshots::is_intact(&docker, id)).await;
    }
    // Docker compares every file with its checksum before it sends the first byte.
    let Some(Err(error)) = pin!(docker.export_image(id, None::<ExportImageOptions>))
        .next()
        .await
    else {
        return Ok(true);
    };
    let text = docker_message(&error).unwrap_or_default();
    // An image that is being removed lacks files too. Damage to its layers' records makes this request fail in another way.
    let inspected = docker.inspect_image(id, None::<InspectImageOptions>).await.err();
    let exists = inspected.is_none_or(|error| status(&error).is_some_and(|status| status != 404));
    if exists && SIGNS_OF_DAMAGE.iter().any(|sign| text.contains(sign)) {
        warn!(id, %error, "an image is damaged");
        Ok(false)
    } else {
        Err(error)
    }
}

/// Lists the containers of an image, even if it has been removed.
pub(in super::super) async fn containers_of(
    docker: &Docker,
    id: &str,
) -> Result<Vec<ContainerSummary>, Error> {
    let options = ListContainersOptionsBuilder::default().all(true).build();
    let mut containers = docker.list_containers(Some(options)).await?;
    containers.retain(|container| container.image_id.as_deref() == Some(id));
    Ok(containers)
}

pub(in super::super) fn is_ours(container: &ContainerSummary) -> bool {
    let mut labels = container.labels.iter().flatten();
    labels.any(|(name, _)| name == NODE || name == APP_NODE)
}

/// Removes an image that did not arrive intact, and returns its tags to the images that had them.
async fn withdraw(
    docker: &Docker,
    image: &ImageSummary,
    durable: &Tags,
    owns_docker: bool,
) -> Result<(), Error> {
    // The tags go back first, so that a second power cut cannot lose them.
    for (id, tags) in durable {
        if tags.iter().any(|tag| image.repo_tags.contains(tag)) {
            restore(docker, id, tags).await?;
        }
    }
    discard(docker, &image.id, owns_docker, false).await
}

/// Removes an image and its containers, which would keep its layers. Named volumes stay. If it `prunes`, the unnamed
/// images that it was built on go too.
pub(in super::super) async fn discard(
    docker: &Docker,
    id: &str,
    owns_docker: bool,
    prunes: bool,
) -> Result<(), Error> {
    // The second round finds a container that was being created during the first.
    for _ in 0..2 {
        let containers = containers_of(docker, id).await?;
        if !owns_docker && !containers.iter().all(is_ours) {
            return Err(Error::DockerStreamError {
                error: "another program's container uses the damaged image; remove both with `docker`"
                    .to_owned(),
            });
        }
        for container in containers.into_iter().filter_map(|container| container.id) {
            tool::remove(docker, &container).await?;
        }
        let options = RemoveImageOptionsBuilder::default().force(true).noprune(!prunes);
        let removed = docker.remove_image(id, Some(options.build()), None).await;
        ignore_statuses(removed.map(drop), &[404])?;
    }
    Ok(())
}

/// Gives an image back the tags that it had, including the one that protects a pushed image.
async fn restore(docker: &Docker, id: &str, tags: &[String]) -> Result<(), Error> {
    let tags = tags.iter().filter(|tag| *tag != "<none>:<none>");
    for (repository, tag) in tags.filter_map(|tag| tag.rsplit_once(':')) {
        let options = TagImageOptionsBuilder::default()
            .repo(repository)
            .tag(tag)
            .build();
        ignore_statuses(docker.tag_image(id, Some(options)).await, &[404])?;
    }
    Ok(())
}

/// Removes the layers that no image uses. Docker would reuse them instead of fetching them again, and has no request that
/// lists or removes them. But a load that fails releases the layers that it has found, which deletes the unused ones.
pub(super) async fn remove_unused_layers(docker: &Docker) -> Result<(), Error> {
    let info = docker.info().await?;
    let (root, driver) = (
        info.docker_root_dir.unwrap_or_default(),
        info.driver.unwrap_or_default(),
    );
    let layers = blocking(move || read_layers(&Path::new(&root).join("image").join(driver))).await;
    for stack in stacks(&layers) {
        let archive = body_full(incomplete_archive(&stack)?.into());
        let mut loading = docker.import_image(ImportImageOptions::default(), archive, None);
        while let Some(message) = loading.next().await {
            match message {
                Err(error) if is_unreachable(&error) => return Err(error),
                _ => {}
            }
        }
    }
    Ok(())
}

struct Layer {
    /// The digest of its files.
    diff: String,
    /// The id of the layer below it.
    parent: Option<String>,
}

/// Reads Docker's records of layers, by id. There are none if Docker's folder is on another machine or needs root.
fn read_layers(store: &Path) -> BTreeMap<String, Layer> {
    let entries = fs::read_dir(store.join("layerdb/sha256"))
        .into_iter()
        .flatten()
        .flatten();
    let layers = entries.filter_map(|entry| {
        let read = |name| fs::read_to_string(entry.path().join(name)).ok();
        let layer = Layer {
            diff: read("diff")?,
            parent: read("parent"),
        };
        Some((format!("sha256:{}", entry.file_name().display()), layer))
    });
    layers.collect()
}

/// For each layer with nothing above it, returns the digests of the layers from the bottom up to that one.
fn stacks(layers: &BTreeMap<String, Layer>) -> Vec<Vec<&str>> {
    let parents: BTreeSet<_> = layers
        .values()
        .filter_map(|layer| layer.parent.as_ref())
        .collect();
    let tops = layers.iter().filter(|(id, _)| !parents.contains(id));
    let stack = |(_, top)| {
        let down = std::iter::successors(Some(top), |layer: &&Layer| layers.get(layer.parent.as_ref()?));
        // Damaged records could form a loop.
        let mut digests = Vec::from_iter(down.take(layers.len()).map(|layer| layer.diff.as_str()));
        digests.reverse();
        digests
    };
    tops.map(stack).collect()
}

/// Returns an archive that describes an image of `layers` and one more, but contains no layers.
fn incomplete_archive(layers: &[&str]) -> std::io::Result<Vec<u8>> {
    let unknown = format!("sha256:{:064}", 0);
    let layers = [layers, &[&unknown]].concat();
    let config = json!({"os": "linux", "rootfs": {"type": "layers", "diff_ids": layers}});
    let manifest = json!([{"Config": "config.json", "Layers": vec!["missing"; layers.len()]}]);
    let mut archive = tar::Builder::new(Vec::new());
    for (path, json) in [("config.json", config), ("manifest.json", manifest)] {
        let (text, mut header) = (json.to_string(), tar::Header::new_gnu());
        header.set_mode(0o644);
        header.set_size(text.len() as u64);
        archive.append_data(&mut header, path, text.as_bytes())?;
    }
    archive.into_inner()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_top_layer_gives_one_stack_even_if_the_records_form_a_loop() {
        let records = [
            ("a", None),
            ("b", Some("a")),
            ("c", Some("b")),
            ("d", Some("a")),
            ("x", Some("y")),
            ("y", Some("y")),
        ];
        let layers = BTreeMap::from(records.map(|(id, parent)| {
            let (diff, parent) = (id.to_uppercase(), parent.map(str::to_owned));
            (id.to_owned(), Layer { diff, parent })
        }));
        let stacks = Vec::from_iter(stacks(&layers).iter().map(|stack| stack.concat()));
        assert_eq!(stacks, ["ABC", "AD", "YYYYYX"]);
    }
}
