//! Reads image archives: the output of `docker save`, and OCI archives. Older Docker engines cannot read an OCI
//! archive, so a Docker manifest is appended to it.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs::File,
    io::{self, Read},
    path::Path,
};

use api::{Platform, functions::images::Reference};
use serde::Deserialize;
use serde_json::json;
use tar::{Builder, Header};

/// The size limit for archive entries that are read into memory. Manifests and configs fit, and larger entries such as
/// layers are skipped.
const MAX_ENTRY_BYTES: u64 = 4 << 20;

/// Total size limit for the entries read into memory.
const MAX_TOTAL_BYTES: u64 = 64 << 20;

/// The tar block size.
const BLOCK: u64 = 512;

/// The format of an archive.
#[derive(Debug)]
pub(super) enum Archive {
    /// The output of `docker save`, which is uploaded unchanged.
    Docker {
        /// The names of the images in the archive.
        names: Vec<String>,
    },
    /// An OCI archive.
    Oci(Oci),
}

/// An OCI archive.
#[derive(Debug)]
pub(super) struct Oci {
    /// The image name, if the archive has one.
    pub(super) name: Option<String>,
    /// The images, one per platform.
    pub(super) images: Vec<Image>,
    /// The offset at which the archive's entries end, after decompression.
    pub(super) end: u64,
}

/// One image of an OCI archive.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Image {
    /// The platform that the image was built for.
    pub(super) platform: String,
    config: String,
    layers: Vec<String>,
}

#[derive(Deserialize)]
struct DockerEntry {
    #[serde(rename = "RepoTags", default)]
    tags: Option<Vec<String>>,
}

#[derive(Default, Deserialize)]
struct Index {
    #[serde(default)]
    manifests: Vec<Descriptor>,
}

#[derive(Clone, Deserialize)]
struct Descriptor {
    digest: String,
    #[serde(default)]
    annotations: BTreeMap<String, String>,
}

#[derive(Deserialize)]
struct Manifest {
    #[serde(default)]
    manifests: Vec<Descriptor>,
    #[serde(default)]
    config: Option<Descriptor>,
    #[serde(default)]
    layers: Vec<Descriptor>,
}

#[derive(Deserialize)]
struct Config {
    #[serde(default)]
    os: String,
    #[serde(default)]
    architecture: String,
    #[serde(default)]
    variant: String,
}

impl Archive {
    /// Scans the archive at `path` to find its format and images.
    ///
    /// # Errors
    /// If the file is unreadable or is not a valid image archive.
    pub(super) fn read(path: &Path) -> Result<Self, String> {
        let reader = open_decompressed(path).map_err(|error| error.to_string())?;
        let (small_files, end) = read_small_files(reader)?;
        if let Some(manifest) = small_files.get("manifest.json") {
            let entries: Vec<DockerEntry> =
                serde_json::from_slice(manifest).map_err(|_| "its manifest.json is invalid".to_owned())?;
            let names = entries
                .into_iter()
                .flat_map(|entry| entry.tags.unwrap_or_default());
            return Ok(Self::Docker {
                names: names.collect(),
            });
        }
        let Some(index) = small_files.get("index.json") else {
            return Err(
                "the archive contains no images: it has neither manifest.json nor index.json".to_owned(),
            );
        };
        Oci::read(index, &small_files, end).map(Self::Oci)
    }
}

impl Oci {
    fn read(index: &[u8], small_files: &BTreeMap<String, Vec<u8>>, end: u64) -> Result<Self, String> {
        let index: Index =
            serde_json::from_slice(index).map_err(|_| "its index.json is invalid".to_owned())?;
        let name = index.manifests.iter().find_map(|entry| {
            let annotation = |key: &str| entry.annotations.get(key);
            let name = annotation("io.containerd.image.name")
                .or_else(|| annotation("org.opencontainers.image.ref.name"));
            // Accept only a full image name, because some tools put just the tag in this annotation.
            name.filter(|name| name.contains([':', '/']) && name.parse::<Reference>().is_ok())
                .cloned()
        });
        let mut images = Vec::new();
        let mut pending: Vec<Descriptor> = index.manifests;
        let mut seen = BTreeSet::new();
        while let Some(entry) = pending.pop() {
            // An index may refer to itself or to an index that was already visited.
            if !seen.insert(entry.digest.clone()) {
                continue;
            }
            let bytes = small_files
                .get(&blob_path(&entry.digest))
                .ok_or_else(|| format!("{} is missing from the archive", entry.digest))?;
            let manifest: Manifest = serde_json::from_slice(bytes)
                .map_err(|_| format!("{} is not a valid manifest", entry.digest))?;
            pending.extend(manifest.manifests);
            let Some(config) = manifest.config else { continue };
            let Some(settings) = small_files.get(&blob_path(&config.digest)) else {
                continue;
            };
            let Ok(settings) = serde_json::from_slice::<Config>(settings) else {
                continue;
            };
            // Skip build attestations, which are stored like images but name no real operating system.
            if settings.os.is_empty() || settings.os == "unknown" {
                continue;
            }
            let platform = Platform::new(&settings.os, &settings.architecture, &settings.variant);
            images.push(Image {
                platform: platform.to_string(),
                config: blob_path(&config.digest),
                layers: manifest
                    .layers
                    .iter()
                    .map(|layer| blob_path(&layer.digest))
                    .collect(),
            });
        }
        if images.is_empty() {
            return Err("the archive contains no images".to_owned());
        }
        images.sort_by(|a, b| a.platform.cmp(&b.platform));
        Ok(Self { name, images, end })
    }

    /// Returns the tar entries to append to the archive, so that any Docker version loads `image` under the name
    /// `name`.
    pub(super) fn tail(&self, image: &Image, name: &str) -> Vec<u8> {
        let manifest =
            json!([{"Config": image.config, "RepoTags": [name], "Layers": image.layers}]).to_string();
        let mut header = Header::new_gnu();
        header.set_mode(0o644);
        header.set_size(u64::try_from(manifest.len()).unwrap_or(0));
        let mut tail = Builder::new(Vec::new());
        tail.append_data(&mut header, "manifest.json", manifest.as_bytes())
            .and_then(|()| tail.into_inner())
            .expect("writing to a Vec cannot fail")
    }
}

/// Returns a blob's path in the archive.
fn blob_path(digest: &str) -> String {
    format!("blobs/{}", digest.replace(':', "/"))
}

/// Opens the file, decompressing it if it is gzipped.
pub(super) fn open_decompressed(path: &Path) -> io::Result<Box<dyn Read + Send>> {
    let mut file = File::open(path)?;
    Ok(if super::is_gzip(&mut file)? {
        Box::new(flate2::read::GzDecoder::new(io::BufReader::new(file)))
    } else {
        Box::new(file)
    })
}

/// Returns the small files in a tar archive, and the offset at which its entries end.
fn read_small_files(reader: impl Read) -> Result<(BTreeMap<String, Vec<u8>>, u64), String> {
    let invalid_archive = |error: io::Error| {
        format!("it is not an image archive ({error}); create one with: docker save NAME:TAG -o FILE")
    };
    let mut archive = tar::Archive::new(reader);
    let (mut small_files, mut total_bytes, mut end) = (BTreeMap::new(), 0, 0);
    for entry in archive.entries().map_err(invalid_archive)? {
        let mut entry = entry.map_err(invalid_archive)?;
        let size = entry.size();
        end = entry.raw_file_position() + size.div_ceil(BLOCK) * BLOCK;
        if size <= MAX_ENTRY_BYTES
            && total_bytes + size <= MAX_TOTAL_BYTES
            && entry.header().entry_type().is_file()
        {
            let name = entry.path().map_err(invalid_archive)?.display().to_string();
            let mut bytes = Vec::new();
            entry.read_to_end(&mut bytes).map_err(invalid_archive)?;
            total_bytes += size;
            small_files.insert(name.trim_start_matches("./").to_owned(), bytes);
        }
    }
    if end == 0 {
        return Err("it is not an image archive; create one with: docker save NAME:TAG -o FILE".to_owned());
    }
    Ok((small_files, end))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::Write;

    fn file(entries: &[(&str, String)], gzip: bool) -> tempfile::NamedTempFile {
        let mut archive = Builder::new(Vec::new());
        for (name, text) in entries {
            let mut header = Header::new_gnu();
            header.set_mode(0o644);
            header.set_size(text.len() as u64);
            archive.append_data(&mut header, name, text.as_bytes()).unwrap();
        }
        let bytes = archive.into_inner().unwrap();
        let mut file = tempfile::NamedTempFile::new().unwrap();
        if gzip {
            let mut encoder = flate2::write::GzEncoder::new(&mut file, flate2::Compression::fast());
            encoder.write_all(&bytes).unwrap();
            encoder.finish().unwrap();
        } else {
            file.write_all(&bytes).unwrap();
        }
        file
    }

    #[test]
    fn image_names_are_read_from_plain_and_gzipped_docker_archives() {
        let manifest = r#"[{"Config":"c.json","RepoTags":["hello:1","hello:2"],"Layers":[]}]"#.to_owned();
        for gzip in [false, true] {
            let file = file(
                &[("c.json", "{}".to_owned()), ("manifest.json", manifest.clone())],
                gzip,
            );
            match Archive::read(file.path()).unwrap() {
                Archive::Docker { names } => assert_eq!(names, ["hello:1", "hello:2"]),
                other => panic!("{other:?}"),
            }
        }
    }

    #[test]
    fn oci_index_that_refers_to_itself_does_not_cause_an_endless_loop() {
        let index = json!({"manifests":[{"digest":"sha256:list"}]}).to_string();
        let file = file(
            &[("index.json", index.clone()), ("blobs/sha256/list", index)],
            false,
        );
        assert_eq!(
            Archive::read(file.path()).unwrap_err(),
            "the archive contains no images"
        );
    }

    fn oci() -> Vec<(&'static str, String)> {
        let index = json!({"manifests":[{"digest":"sha256:list","annotations":
            {"io.containerd.image.name":"docker.io/team/hello:1","org.opencontainers.image.ref.name":"1"}}]});
        let list = json!({"manifests":[{"digest":"sha256:a"},{"digest":"sha256:b"},{"digest":"sha256:c"}]});
        let manifest = |config: &str| {
            json!({"config":{"digest":config},"layers":[{"digest":"sha256:layer"}]}).to_string()
        };
        vec![
            ("oci-layout", "{}".to_owned()),
            ("index.json", index.to_string()),
            ("blobs/sha256/list", list.to_string()),
            ("blobs/sha256/a", manifest("sha256:ca")),
            ("blobs/sha256/b", manifest("sha256:cb")),
            ("blobs/sha256/c", manifest("sha256:cc")),
            (
                "blobs/sha256/ca",
                json!({"os":"linux","architecture":"arm","variant":"v7"}).to_string(),
            ),
            (
                "blobs/sha256/cb",
                json!({"os":"linux","architecture":"arm64"}).to_string(),
            ),
            (
                "blobs/sha256/cc",
                json!({"os":"unknown","architecture":"unknown"}).to_string(),
            ),
            ("blobs/sha256/layer", "x".repeat(1000)),
        ]
    }

    #[test]
    fn docker_manifest_is_appended_to_an_oci_archive() {
        for gzip in [false, true] {
            let file = file(&oci(), gzip);
            let Archive::Oci(oci) = Archive::read(file.path()).unwrap() else {
                panic!()
            };
            assert_eq!(oci.name.as_deref(), Some("docker.io/team/hello:1"));
            let platforms: Vec<_> = oci.images.iter().map(|image| image.platform.as_str()).collect();
            assert_eq!(platforms, ["linux/arm/v7", "linux/arm64"]);

            let mut archive = Vec::new();
            open_decompressed(file.path())
                .unwrap()
                .take(oci.end)
                .read_to_end(&mut archive)
                .unwrap();
            archive.extend(oci.tail(&oci.images[0], "team/hello:1"));
            let (small_files, _) = read_small_files(archive.as_slice()).unwrap();
            let manifest: serde_json::Value = serde_json::from_slice(&small_files["manifest.json"]).unwrap();
            assert_eq!(manifest[0]["RepoTags"][0], "team/hello:1");
            assert_eq!(manifest[0]["Config"], "blobs/sha256/ca");
            assert_eq!(manifest[0]["Layers"][0], "blobs/sha256/layer");
            assert!(small_files.contains_key("blobs/sha256/layer"), "nothing was lost");
        }
    }

    #[test]
    fn invalid_archives_are_rejected_with_a_reason() {
        let read_error = |file: &tempfile::NamedTempFile| Archive::read(file.path()).unwrap_err();
        let mut text = tempfile::NamedTempFile::new().unwrap();
        text.write_all(b"hello").unwrap();
        assert!(read_error(&text).contains("docker save"), "{}", read_error(&text));
        assert!(read_error(&tempfile::NamedTempFile::new().unwrap()).contains("docker save"));
        let other = file(&[("a.txt", "a".to_owned())], false);
        assert!(read_error(&other).contains("neither manifest.json nor index.json"));
        let mut damaged = oci();
        damaged.retain(|(name, _)| *name != "blobs/sha256/a");
        assert!(read_error(&file(&damaged, false)).contains("sha256:a is missing from the archive"));
    }
}
