//! Tests pulling an image whose lower layers Docker has already unpacked from another source. Only containerd's image
//! store skips such layers, so run `make test-all PART=engine` after changing how images are pulled.

use std::{io::Write as _, sync::Arc};

use agent::images::{ImageStore, NeededImage};
use api::{
    Timestamp,
    functions::images::{ImageFacts, Reference},
    leader::sync::DesiredReplica,
};
use bytes::Bytes;
use flate2::{Compression, write::GzEncoder};
use futures_util::TryStreamExt;
use serde_json::{Value, json};

use crate::docker::{
    images::{COPY_LOCK, add, load},
    registry::{self, LIST, MANIFEST, digest, files_in},
    world::{R1, World, builtin_dir, desired, start, with_docker},
};

fn tar(files: &[(&str, &[u8])]) -> Vec<u8> {
    let mut archive = tar::Builder::new(Vec::new());
    for (name, bytes) in files {
        add(&mut archive, name, 0o755, bytes);
    }
    archive.into_inner().unwrap()
}

fn gzip(bytes: &[u8]) -> Vec<u8> {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::none());
    encoder.write_all(bytes).unwrap();
    encoder.finish().unwrap()
}

fn config(world: &World, layers: &[Vec<u8>]) -> Vec<u8> {
    let diff_ids: Vec<_> = layers.iter().map(|layer| digest(layer)).collect();
    let config = json!({
        "os": "linux", "architecture": world.engine_facts.platforms[0].architecture(),
        "config": {"Env": ["fprocess=/fwatchdog"], "Entrypoint": ["/fwatchdog"]},
        "rootfs": {"type": "layers", "diff_ids": diff_ids},
    });
    config.to_string().into_bytes()
}

/// Publishes an image with compressed `layers`, and resolves it as a controller would.
async fn publish(world: &World, layers: &[Vec<u8>], is_listed: bool) -> (String, ImageFacts) {
    let mut blobs = Vec::new();
    let mut store = |kind: &'static str, bytes: Vec<u8>| {
        let descriptor = json!({"mediaType": kind, "size": bytes.len(), "digest": digest(&bytes)});
        blobs.push((Bytes::from(bytes), kind));
        descriptor
    };
    let config = store(
        "application/vnd.docker.container.image.v1+json",
        config(world, layers),
    );
    let layers: Vec<_> = layers
        .iter()
        .map(|layer| store("application/vnd.docker.image.rootfs.diff.tar.gzip", gzip(layer)))
        .collect();
    let manifest = json!({"schemaVersion": 2, "mediaType": MANIFEST, "config": config, "layers": layers});
    let mut root = store(MANIFEST, manifest.to_string().into_bytes());
    if is_listed {
        root["platform"] =
            json!({"os": "linux", "architecture": world.engine_facts.platforms[0].architecture()});
        let foreign = json!({
            "mediaType": MANIFEST, "size": 7, "digest": digest(b"foreign"),
            "platform": {"os": "linux", "architecture": "s390x"},
        });
        let list = json!({"schemaVersion": 2, "mediaType": LIST, "manifests": [foreign, root]});
        root = store(LIST, list.to_string().into_bytes());
    }
    let address = registry::serve(blobs, Vec::new()).await;
    let image = format!("{address}/team/shared@{}", root["digest"].as_str().unwrap());
    let reference: Reference = image.parse().unwrap();
    let facts = outbound::registry::look_up(&reference, &[], None, Timestamp::default()).await;
    (image, facts.unwrap())
}

fn pull_and_export(is_listed: bool) {
    let _lock = fixtures::lock(COPY_LOCK);
    with_docker(async |world| {
        let base = format!("bramble-test/base-{}:1", world.config.node.tail());
        let watchdog = std::fs::read(builtin_dir().join("fwatchdog")).unwrap();
        let layers = [
            tar(&[("mark", base.as_bytes())]),
            tar(&[("fwatchdog", &watchdog)]),
            tar(&[("handler", base.as_bytes())]),
        ];
        let manifest = json!([{"Config": "config.json", "RepoTags": [base], "Layers": ["0.tar", "1.tar"]}]);
        let archive = tar(&[
            ("0.tar", &layers[0]),
            ("1.tar", &layers[1]),
            ("config.json", &config(world, &layers[..2])),
            ("manifest.json", manifest.to_string().as_bytes()),
        ]);
        load(world, archive).await;
        let (image, facts) = publish(world, &layers, is_listed).await;
        world.images.extend([base.clone(), image.clone()]);

        let need = NeededImage::of(&facts, &world.engine_facts.platforms).unwrap();
        let replica = DesiredReplica {
            image: Some(Arc::new(facts)),
            ..desired("shared", &image, "")
        };
        world.run(start(R1, replica)).await;

        // Removing an image makes containerd delete all content that no image refers to.
        let options = None::<bollard::query_parameters::RemoveImageOptions>;
        world.docker.remove_image(&base, options, None).await.unwrap();
        let (held, archive) = world.config.image_store.export(&need).await.unwrap().unwrap();
        world.images.push(held.id);
        let files = files_in(&archive.try_collect::<Vec<_>>().await.unwrap().concat());
        let manifest: Value = serde_json::from_slice(&files["manifest.json"]).unwrap();
        for (index, layer) in layers.iter().enumerate() {
            let exported = files.get(manifest[0]["Layers"][index].as_str().unwrap());
            assert!(
                exported.is_some_and(|bytes| bytes == layer || *bytes == gzip(layer)),
                "the export lacks layer {index}"
            );
        }
    });
}

#[test]
fn pulled_image_is_exported_with_the_layers_that_it_shares() {
    pull_and_export(false);
}

#[test]
fn pulled_image_for_several_platforms_is_exported_with_the_layers_that_it_shares() {
    pull_and_export(true);
}
