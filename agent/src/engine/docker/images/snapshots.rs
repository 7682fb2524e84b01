//! Checks and releases the unpacked layers, or *snapshots*, of containerd's image store.
//!
//! That store exports layers as they were downloaded, so an export does not reveal damage. The node instead compares the
//! files of a container that never starts with those layers.

use std::{
    collections::{HashMap, HashSet},
    io::{self, BufRead as _, BufReader, Read},
    path::{Component, Path, PathBuf},
    pin::pin,
};

use bollard::{
    Docker,
    errors::Error,
    models::{ContainerCreateBody, SystemInfo},
    query_parameters::{CreateContainerOptionsBuilder, ExportImageOptions},
};
use bytes::Bytes;
use flate2::bufread::MultiGzDecoder;
use futures_util::{Stream, StreamExt as _};
use sha2::{Digest as _, Sha256};
use tokio::{process::Command, sync::mpsc, task::spawn_blocking};
use tokio_util::io::{StreamReader, SyncIoBridge};
use tracing::warn;

use crate::engine::docker::{apps::tool, client::docker_message, labels};

/// The files that Docker adds to every container.
const ADDED: [&str; 6] = [
    ".dockerenv",
    "dev/console",
    "etc/hostname",
    "etc/hosts",
    "etc/mtab",
    "etc/resolv.conf",
];

/// The hashes of a path's versions in all layers. `None` stands for a hard link, whose content is not known.
type Versions = HashMap<PathBuf, Vec<Option<[u8; 32]>>>;

/// Returns whether every file of an image is one that its layers contain.
pub(super) async fn is_intact(docker: &Docker, id: &str) -> Result<bool, Error> {
    let Some(versions) = read(docker.export_image(id, None::<ExportImageOptions>), read_layers).await? else {
        return Err(
            io::Error::other("some of its layers are missing, or are not compressed with gzip").into(),
        );
    };
    let name = format!("bramble-check-{}", id.trim_start_matches("sha256:"));
    tool::remove(docker, &name).await?;
    let body = ContainerCreateBody {
        image: Some(id.to_owned()),
        entrypoint: Some(vec!["never-started".to_owned()]),
        // A repair must be able to remove it after a power cut.
        labels: Some([(labels::APP_NODE.to_owned(), String::new())].into()),
        ..ContainerCreateBody::default()
    };
    let options = CreateContainerOptionsBuilder::new().name(&name).build();
    let compared = match docker.create_container(Some(options), body).await {
        Ok(_) => {
            read(docker.export_container(&name), move |files| {
                first_difference(files, &versions)
            })
            .await
        }
        Err(error) => Err(error),
    };
    tool::remove(docker, &name).await?;
    let difference = match compared {
        Err(error) if docker_message(&error).is_some_and(|text| text.contains("no such file")) => {
            Some(PathBuf::new())
        }
        compared => compared?,
    };
    Ok(difference
        .inspect(|file| warn!(id, ?file, "an image is damaged"))
        .is_none())
}

/// Passes an archive from Docker to `parse`, on a separate thread.
async fn read<T: Send + 'static>(
    archive: impl Stream<Item = Result<Bytes, Error>>,
    parse: impl FnOnce(&mut dyn Read) -> io::Result<T> + Send + 'static,
) -> Result<T, Error> {
    let (sender, mut receiver) = mpsc::channel::<io::Result<Bytes>>(2);
    let chunks = futures_util::stream::poll_fn(move |context| receiver.poll_recv(context));
    let mut reader = SyncIoBridge::new(StreamReader::new(chunks));
    let parsed = spawn_blocking(move || parse(&mut reader));
    let mut archive = pin!(archive);
    while let Some(chunk) = archive.next().await {
        if sender.send(Ok(chunk?)).await.is_err() {
            break;
        }
    }
    drop(sender);
    Ok(parsed.await.map_err(io::Error::other)??)
}

/// Calls `visit` with the path and hash of each file and hard link in a tar archive.
fn each_file(archive: impl Read, mut visit: impl FnMut(PathBuf, Option<[u8; 32]>)) -> io::Result<()> {
    let mut buffer = vec![0; 64 << 10];
    for entry in tar::Archive::new(archive).entries()? {
        let mut entry = entry?;
        let (kind, mut hash) = (entry.header().entry_type(), Sha256::new());
        while let count @ 1.. = entry.read(&mut buffer)? {
            hash.update(&buffer[..count]);
        }
        if kind.is_file() || kind.is_hard_link() {
            let path = entry.path()?;
            let path = path
                .components()
                .filter(|part| matches!(part, Component::Normal(_)));
            visit(path.collect(), kind.is_file().then(|| hash.finalize().into()));
        }
    }
    Ok(())
}

/// Reads an exported image. Returns `None` unless all its layers can be read.
fn read_layers(export: &mut dyn Read) -> io::Result<Option<Versions>> {
    let (mut versions, mut readable, mut manifest) =
        (Versions::new(), HashSet::new(), serde_json::Value::Null);
    for entry in tar::Archive::new(export).entries()? {
        let entry = entry?;
        let (path, mut blob) = (entry.path()?.into_owned(), BufReader::new(entry));
        let add = |path, hash| versions.entry(path).or_default().push(hash);
        if path == Path::new("manifest.json") {
            manifest = serde_json::from_reader(blob)?;
        } else if blob.fill_buf()?.starts_with(&[0x1f, 0x8b]) {
            readable.extend(each_file(MultiGzDecoder::new(blob), add).ok().map(|()| path));
        } else {
            readable.extend(each_file(blob, add).ok().map(|()| path));
        }
    }
    let is_readable =
        |layer: &serde_json::Value| readable.contains(Path::new(layer.as_str().unwrap_or_default()));
    let is_complete = manifest[0]["Layers"]
        .as_array()
        .is_some_and(|layers| layers.iter().all(is_readable));
    Ok(is_complete.then_some(versions))
}

/// Returns the first of a container's files that differs from all its versions.
fn first_difference(files: &mut dyn Read, versions: &Versions) -> io::Result<Option<PathBuf>> {
    let mut found = None;
    each_file(files, |path, hash| {
        let differs = |known: &Vec<_>| hash.is_some() && !known.contains(&hash) && !known.contains(&None);
        if versions.get(&path).is_some_and(differs) && !ADDED.map(Path::new).contains(&path.as_path()) {
            found.get_or_insert(path);
        }
    })?;
    Ok(found)
}

/// Ends the leases with which interrupted transfers keep their snapshots for hours. Docker would reuse those instead of
/// unpacking them again, and has no request that ends all of them. Leases have no owner, so call this only right after an
/// interruption, when another program is unlikely to be pulling.
pub(super) async fn remove_unused(info: &SystemInfo) -> io::Result<()> {
    let containerd = info.containerd.clone().unwrap_or_default();
    let namespace = containerd.namespaces.and_then(|namespaces| namespaces.containers);
    let leases = async |arguments: &[&str]| {
        let mut ctr = Command::new("ctr");
        // Docker 26 and earlier do not name the address.
        ctr.args(
            containerd
                .address
                .iter()
                .flat_map(|address| ["--address", address]),
        );
        ctr.args(["--namespace", namespace.as_deref().unwrap_or("moby"), "leases"]);
        let output = ctr.args(arguments).kill_on_drop(true).output().await?;
        if output.status.success() {
            Ok(String::from_utf8_lossy(&output.stdout).into_owned())
        } else {
            Err(io::Error::other(String::from_utf8_lossy(&output.stderr).trim()))
        }
    };
    // The leases of containers do not expire.
    let temporary = leases(&["list", "--quiet", r#"labels."containerd.io/gc.expire""#]).await?;
    for lease in temporary.lines() {
        leases(&["delete", "--sync", lease]).await?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn archive(files: &[(&str, &[u8])]) -> Vec<u8> {
        let mut archive = tar::Builder::new(Vec::new());
        for (path, content) in files {
            let mut header = tar::Header::new_gnu();
            header.set_size(content.len() as u64);
            archive.append_data(&mut header, path, *content).unwrap();
        }
        archive.into_inner().unwrap()
    }

    #[test]
    fn file_is_damaged_if_no_layer_has_that_version_of_it() {
        let lower = archive(&[("./page", b"old"), ("etc/hosts", b"x")]);
        let mut upper = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
        io::copy(&mut &archive(&[("page", b"new")])[..], &mut upper).unwrap();
        let (upper, manifest) = (upper.finish().unwrap(), br#"[{"Layers": ["a", "b"]}]"#);
        let versions = |upper: &[u8]| {
            read_layers(&mut &archive(&[("a", &lower), ("b", upper), ("manifest.json", manifest)])[..])
                .unwrap()
        };
        assert_eq!(
            versions(&[0x28; 600]),
            None,
            "an unreadable layer could hold any version"
        );
        let compare = |page: &[u8]| {
            let files = archive(&[("etc/hosts", b""), ("page", page), ("other", b"")]);
            first_difference(&mut &files[..], &versions(&upper).unwrap()).unwrap()
        };
        assert_eq!([compare(b"new"), compare(b"")], [None, Some("page".into())]);
    }
}
