//! Checks that an image's program supports this node's page size. The Pi 5 kernel uses 16 KiB pages, and programs
//! linked for 4 KiB pages do not start on it.
//!
//! Only the entry point is checked, and only if it is a regular file.

use bollard::{
    Docker,
    models::ImageInspect,
    query_parameters::{DownloadFromContainerOptionsBuilder, InspectImageOptions},
};
use futures_util::StreamExt;

use super::image_store::DockerImageStore;
use crate::images::builtin::elf;

/// The number of bytes to read from a program. Its segment table is at the start.
const HEAD_BYTES: usize = 64 << 10;

/// Length of the header before the file in Docker's archive.
const TAR_HEADER: usize = 512;

/// Offset of the entry type in a tar header, and its values for a regular file.
const ENTRY_TYPE: (usize, [u8; 2]) = (156, [b'0', 0]);

/// The default search path, for images that do not set one.
pub(in super::super) const DEFAULT_PATH: &str =
    "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";

/// Returns the largest page size in bytes that the program of image `id` supports, if it can be determined. `container`
/// must have been created from that image. The result is cached.
pub(in super::super) async fn max_page_size(
    docker: &Docker,
    image_store: &DockerImageStore,
    container: &str,
    id: &str,
) -> Option<u32> {
    if let Some(cached) = image_store.image_index.page_bytes(id) {
        return Some(cached);
    }
    let image = docker.inspect_image(id, None::<InspectImageOptions>).await.ok()?;
    for path in entry_point_paths(&image) {
        if let Some(head) = head(docker, container, &path).await {
            let found = elf::page_bytes(&head)?;
            image_store.image_index.set_page_bytes(id, found);
            return Some(found);
        }
    }
    None
}

/// Returns the possible paths of the image's entry point.
fn entry_point_paths(image: &ImageInspect) -> Vec<String> {
    let config = image.config.as_ref();
    let first = |args: Option<&Vec<String>>| args.and_then(|args| args.first()).cloned();
    let program = first(config.and_then(|config| config.entrypoint.as_ref()))
        .or_else(|| first(config.and_then(|config| config.cmd.as_ref())));
    let Some(program) = program else {
        return Vec::new();
    };
    if program.starts_with('/') {
        return vec![program];
    }
    let env = config.and_then(|config| config.env.as_ref());
    let path = env.and_then(|env| env.iter().find_map(|pair| pair.strip_prefix("PATH=")));
    path.unwrap_or(DEFAULT_PATH)
        .split(':')
        .map(|folder| format!("{}/{program}", folder.trim_end_matches('/')))
        .collect()
}

/// Reads the first bytes of a file in `container`.
pub(in super::super) async fn head(docker: &Docker, container: &str, path: &str) -> Option<Vec<u8>> {
    let options = DownloadFromContainerOptionsBuilder::default().path(path).build();
    let mut archive = std::pin::pin!(docker.download_from_container(container, Some(options)));
    let mut bytes = Vec::new();
    while bytes.len() < TAR_HEADER + HEAD_BYTES {
        match archive.next().await {
            Some(chunk) => bytes.extend_from_slice(&chunk.ok()?),
            None => break,
        }
    }
    let is_file = bytes
        .get(ENTRY_TYPE.0)
        .is_some_and(|kind| ENTRY_TYPE.1.contains(kind));
    (is_file && bytes.len() > TAR_HEADER).then(|| bytes.split_off(TAR_HEADER))
}

#[cfg(test)]
mod tests {
    use super::*;
    use bollard::models::ImageConfig;

    fn image(entrypoint: &[&str], cmd: &[&str], env: &[&str]) -> ImageInspect {
        let list = |texts: &[&str]| Some(texts.iter().map(|text| (*text).to_owned()).collect());
        ImageInspect {
            config: Some(ImageConfig {
                entrypoint: list(entrypoint),
                cmd: list(cmd),
                env: list(env),
                ..ImageConfig::default()
            }),
            ..ImageInspect::default()
        }
    }

    #[test]
    fn entry_point_lookup_matches_docker() {
        assert_eq!(
            entry_point_paths(&image(&["/bin/a", "b"], &["c"], &[])),
            ["/bin/a"]
        );
        assert_eq!(
            entry_point_paths(&image(&[], &["c"], &["A=1", "PATH=/x/:/y"])),
            ["/x/c", "/y/c"]
        );
        assert_eq!(entry_point_paths(&image(&["w"], &[], &[])).len(), 6);
        assert!(entry_point_paths(&image(&[], &[], &[])).is_empty());
    }
}
