//! Adds the layers that a pull has skipped, so that the image can be sent to other nodes.
//!
//! containerd's store does not download a layer that it has already unpacked from another source
//! (<https://github.com/moby/moby/issues/49784>). An export then omits the layer without an error, and Docker 26 does not
//! even list the image. Pulling again changes nothing, so the node downloads the layer itself.

use std::{collections::BTreeSet, io, path::Path, sync::Arc, time::Duration};

use api::{
    Message, ToMessage,
    functions::images::{Reference, RegistryCredentials},
    message,
    text::hex,
};
use bollard::Docker;
use bytes::Bytes;
use futures_util::{StreamExt, TryStreamExt, stream};
use parking_lot::Mutex;
use serde::Deserialize;
use sha2::{Digest as _, Sha256};
use tokio::{task::spawn_blocking, time::timeout};
use tokio_util::io::{StreamReader, SyncIoBridge};
use tracing::{debug, info, warn};

use super::image_store::DockerImageStore;
use crate::images::{Bytestream, body_stream};

/// How long a download may stall before it fails.
const IDLE_TIMEOUT: Duration = Duration::from_secs(60);

const TAR_BLOCK: u64 = 512;

impl DockerImageStore {
    /// Completes the image `id`, which was pulled from `reference` into containerd's store.
    pub(super) async fn repair(
        &self,
        id: &str,
        reference: &Reference,
        credentials: Option<&RegistryCredentials>,
    ) -> Result<(), Message> {
        let docker = self.docker().await.map_err(|error| error.message())?;
        let mut added = BTreeSet::new();
        // An export may omit all layers if it lacks any. The skipped ones are always the lowest, so check after each.
        loop {
            let missing = missing_layers(&docker, id)
                .await
                .map_err(|error| error.to_string())?;
            if missing.is_empty() {
                return Ok(());
            }
            let Some(path) = missing.into_iter().find(|path| added.insert(path.clone())) else {
                return Err(message!("images.layers-not-stored", "Docker did not store them"));
            };
            let digest = path.trim_start_matches("blobs/").replace('/', ":");
            let opened = outbound::registry::open_layer(reference, &digest, credentials).await;
            let (size, layer) = opened.map_err(|error| error.message())?;
            info!(%reference, digest, size, "downloading a layer that Docker skipped");
            self.load_layer(&docker, &path, size, body_stream(layer)).await?;
        }
    }

    /// Passes a layer to Docker, and checks that its hash matches its `path` in an archive.
    async fn load_layer(
        &self,
        docker: &Docker,
        path: &str,
        size: u64,
        layer: Bytestream,
    ) -> Result<(), Message> {
        let hash = Arc::new(Mutex::new(Sha256::new()));
        let layer = layer.inspect_ok({
            let hash = Arc::clone(&hash);
            move |chunk| hash.lock().update(chunk)
        });
        let archive = archive_of(path, size, Box::pin(layer)).map_err(|error| error.to_string())?;
        // An error proves nothing: Docker stores the layer, and then complains that the archive has no image.
        let result = self.load(docker, archive).await;
        if path.ends_with(&hex(&hash.lock().finalize_reset())) {
            debug!(path, ?result, "passed a layer to Docker");
            return Ok(());
        }
        warn!(path, ?result, "a layer did not arrive intact");
        Err(message!(
            "images.layer-damaged",
            "a download was interrupted or damaged"
        ))
    }
}

/// Returns the paths of the layers that an export of the image `id` lists but does not contain, lowest first.
async fn missing_layers(docker: &Docker, id: &str) -> io::Result<Vec<String>> {
    let export = DockerImageStore::archive(docker, id).map_err(io::Error::other);
    let export = SyncIoBridge::new(StreamReader::new(export));
    spawn_blocking(|| missing_from(export)).await?
}

fn missing_from(archive: impl io::Read) -> io::Result<Vec<String>> {
    #[derive(Deserialize)]
    #[serde(rename_all = "PascalCase")]
    struct Image {
        layers: Option<Vec<String>>,
    }
    let mut images: Vec<Image> = Vec::new();
    let mut present = BTreeSet::new();
    for entry in tar::Archive::new(archive).entries()? {
        let entry = entry?;
        let path = entry.path()?.into_owned();
        if path == Path::new("manifest.json") {
            images = serde_json::from_reader(entry)?;
        }
        present.insert(path);
    }
    let layers = images.into_iter().filter_map(|image| image.layers).flatten();
    Ok(layers.filter(|path| !present.contains(Path::new(path))).collect())
}

/// Wraps a layer of `size` bytes in an OCI archive without images, so that loading it creates no names.
fn archive_of(path: &str, size: u64, layer: Bytestream) -> io::Result<Bytestream> {
    let header = |path: &str, size: u64| -> io::Result<tar::Header> {
        let mut header = tar::Header::new_gnu();
        header.set_path(path)?;
        header.set_size(size);
        header.set_cksum();
        Ok(header)
    };
    let padding = (TAR_BLOCK - size % TAR_BLOCK) % TAR_BLOCK;
    let mut rest = tar::Builder::new(vec![0; padding as usize]);
    for (path, text) in [
        ("oci-layout", r#"{"imageLayoutVersion":"1.0.0"}"#),
        ("index.json", r#"{"schemaVersion":2,"manifests":[]}"#),
    ] {
        rest.append(&header(path, text.len() as u64)?, text.as_bytes())?;
    }
    let layer = stream::try_unfold(layer, |mut layer| async {
        let chunk = timeout(IDLE_TIMEOUT, layer.try_next()).await??;
        Ok(chunk.map(|chunk| (chunk, layer)))
    });
    let once = |bytes: &[u8]| stream::iter([Ok(Bytes::copy_from_slice(bytes))]);
    let start = once(header(path, size)?.as_bytes());
    Ok(Box::pin(start.chain(layer).chain(once(&rest.into_inner()?))))
}

#[cfg(test)]
mod tests {
    use super::*;

    async fn pack(path: &str, bytes: Vec<u8>) -> Vec<u8> {
        let size = bytes.len() as u64;
        let archive = archive_of(path, size, Box::pin(stream::iter([Ok(bytes.into())])));
        archive.unwrap().try_collect::<Vec<_>>().await.unwrap().concat()
    }

    #[tokio::test]
    async fn layer_of_any_size_gives_a_valid_archive() {
        for size in [0, 1, 511, 512, 513] {
            let archive = pack("blobs/sha256/0a", vec![b'x'; size]).await;
            let mut archive = tar::Archive::new(archive.as_slice());
            let entries = archive.entries().unwrap();
            let files: Vec<_> = entries
                .map(|entry| io::read_to_string(entry.unwrap()).unwrap())
                .collect();
            assert_eq!(files.len(), 3);
            assert_eq!(files[0], "x".repeat(size));
        }
    }

    #[tokio::test]
    async fn missing_layers_are_listed_lowest_first() {
        let manifest = r#"[{"Layers":["b","oci-layout","a"]},{"Layers":null}]"#;
        let archive = pack("manifest.json", manifest.into()).await;
        assert_eq!(missing_from(archive.as_slice()).unwrap(), ["b", "a"]);
    }

    #[tokio::test(start_paused = true)]
    async fn stalled_download_fails() {
        let archive = archive_of("blobs/sha256/0a", 1, Box::pin(stream::pending())).unwrap();
        let error = archive.try_collect::<Vec<_>>().await.unwrap_err();
        assert!(error.is::<tokio::time::error::Elapsed>(), "{error}");
    }
}
