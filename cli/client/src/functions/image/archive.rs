//! Reads image archives: the output of `docker save`, and OCI archives.
//!
//! Docker's classic image store loads only the images in `manifest.json`. OCI archives lack that file, and containerd's
//! store lists only one platform in it. Such archives are therefore split into one Docker archive per platform.

use std::{
    collections::{BTreeMap, BTreeSet},
    io::{self, Read, Seek},
    ops::Range,
};

use api::{Platform, functions::images::Reference};
use serde::{Deserialize, de::DeserializeOwned};
use serde_json::json;
use tar::{Builder, Header};

/// The size limit for archive entries that are read into memory. Manifests and configs fit.
const MAX_ENTRY_BYTES: u64 = 4 << 20;

/// Total size limit for the entries kept in memory.
const MAX_TOTAL_BYTES: u64 = 64 << 20;

/// The tar block size.
const BLOCK: u64 = 512;

const INCOMPLETE: &str =
    "parts of the image are missing from the archive; build it again, or update Docker and pull it again";

/// The contents of an archive.
#[derive(Debug)]
pub(super) struct Archive {
    /// One image per name and platform.
    pub(super) images: Vec<Image>,
    /// Whether `manifest.json` lists all the images, so that any Docker can load the archive unchanged.
    pub(super) is_loadable: bool,
    entries: Entries,
}

/// One image of an archive.
#[derive(Debug)]
pub(super) struct Image {
    /// The image's name in its short form, if the archive has one.
    pub(super) name: Option<String>,
    /// The platform that the image was built for.
    pub(super) platform: String,
    config: String,
    layers: Vec<String>,
}

/// A Docker archive of one image, made from parts of a larger archive.
#[derive(Debug)]
pub(super) struct Extract {
    /// The parts of the decompressed archive to copy, in order.
    ranges: Vec<Range<u64>>,
    /// The new `manifest.json`, and the end of the archive.
    tail: Vec<u8>,
}

/// The entries of a tar archive, by path.
#[derive(Debug, Default)]
struct Entries {
    /// The position of each entry after decompression, including its headers and padding.
    ranges: BTreeMap<String, Range<u64>>,
    documents: BTreeMap<String, Vec<u8>>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct DockerEntry {
    config: String,
    repo_tags: Option<Vec<String>>,
    layers: Option<Vec<String>>,
}

#[derive(Deserialize)]
struct Descriptor {
    digest: String,
    #[serde(default)]
    annotations: BTreeMap<String, String>,
}

/// An index, or the manifest of one image.
#[derive(Deserialize)]
struct Manifest {
    #[serde(default)]
    manifests: Vec<Descriptor>,
    config: Option<Descriptor>,
    #[serde(default)]
    layers: Vec<Descriptor>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Config {
    os: String,
    architecture: String,
    variant: Option<String>,
}

impl Archive {
    /// Scans an archive to find its images.
    ///
    /// # Errors
    /// If the file is unreadable, is not an image archive or has no complete image.
    pub(super) fn read(file: impl Read + Seek) -> Result<Self, String> {
        let entries = Entries::read(file).map_err(|error| {
            format!("it is not an image archive ({error}); create one with: docker save NAME:TAG -o FILE")
        })?;
        let (images, is_loadable) = match entries.parse::<Vec<DockerEntry>>("manifest.json")? {
            None => (entries.indexed_images()?, false),
            Some(listed) => {
                let indexed = entries.indexed_images().unwrap_or_default();
                if indexed
                    .iter()
                    .all(|image| listed.iter().any(|entry| entry.config == image.config))
                {
                    (entries.listed_images(listed)?, true)
                } else {
                    (indexed, false)
                }
            }
        };
        if images.is_empty() {
            return Err("the archive contains no images".to_owned());
        }
        Ok(Self {
            images,
            is_loadable,
            entries,
        })
    }

    /// Whether the archive has different images for the same platform.
    pub(super) fn has_conflicting_images(&self) -> bool {
        self.images.iter().any(|one| {
            self.images
                .iter()
                .any(|other| one.platform == other.platform && one.config != other.config)
        })
    }

    /// Plans an archive with only `image`. It has no OCI index, which containerd's store would prefer to the manifest.
    pub(super) fn extract(&self, image: &Image) -> Extract {
        let paths = image.layers.iter().chain([&image.config]);
        let mut ranges: Vec<_> = paths
            .filter_map(|path| self.entries.ranges.get(path).cloned())
            .collect();
        ranges.sort_by_key(|range| range.start);
        ranges.dedup();
        let manifest =
            json!([{"Config": image.config, "RepoTags": image.name.as_slice(), "Layers": image.layers}])
                .to_string();
        let mut header = Header::new_gnu();
        header.set_mode(0o644);
        header.set_size(manifest.len() as u64);
        let mut tail = Builder::new(Vec::new());
        let tail = tail
            .append_data(&mut header, "manifest.json", manifest.as_bytes())
            .and_then(|()| tail.into_inner())
            .expect("writing to a Vec cannot fail");
        Extract { ranges, tail }
    }
}

impl Extract {
    /// Returns the size of the new archive in bytes.
    pub(super) fn size(&self) -> u64 {
        self.ranges
            .iter()
            .map(|range| range.end - range.start)
            .sum::<u64>()
            + self.tail.len() as u64
    }

    /// Passes the new archive to `write`, one part at a time. `file` is the original archive.
    pub(super) fn copy(
        &self,
        file: impl Read + Seek,
        mut write: impl FnMut(&mut dyn Read) -> io::Result<()>,
    ) -> io::Result<()> {
        let (mut reader, mut position) = (decompressed(file)?, 0);
        for range in &self.ranges {
            io::copy(&mut reader.by_ref().take(range.start - position), &mut io::sink())?;
            write(&mut reader.by_ref().take(range.end - range.start))?;
            position = range.end;
        }
        write(&mut self.tail.as_slice())
    }
}

impl Entries {
    fn read(file: impl Read + Seek) -> io::Result<Self> {
        let mut archive = tar::Archive::new(decompressed(file)?);
        let (mut entries, mut total_bytes, mut start) = (Self::default(), 0, 0);
        for entry in archive.entries()? {
            let mut entry = entry?;
            let path = String::from_utf8_lossy(&entry.path_bytes())
                .trim_start_matches("./")
                .to_owned();
            let size = entry.size();
            let end = entry.raw_file_position() + size.div_ceil(BLOCK) * BLOCK;
            entries.ranges.insert(path.clone(), start..end);
            start = end;
            if size <= MAX_ENTRY_BYTES && total_bytes + size <= MAX_TOTAL_BYTES {
                let mut bytes = Vec::new();
                entry.read_to_end(&mut bytes)?;
                // Keep only JSON, so that small layers do not use up the limit.
                if matches!(bytes.trim_ascii_start().first(), Some(b'{' | b'[')) {
                    total_bytes += size;
                    entries.documents.insert(path, bytes);
                }
            }
        }
        Ok(entries)
    }

    fn contains(&self, path: &str) -> bool {
        self.ranges.contains_key(path.trim_start_matches("./"))
    }

    /// Parses the JSON file at `path`, if there is one.
    fn parse<T: DeserializeOwned>(&self, path: &str) -> Result<Option<T>, String> {
        let bytes = self.documents.get(path.trim_start_matches("./"));
        bytes
            .map(|bytes| serde_json::from_slice(bytes))
            .transpose()
            .map_err(|_| format!("its {path} is invalid"))
    }

    /// Returns the images in `manifest.json`.
    fn listed_images(&self, listed: Vec<DockerEntry>) -> Result<Vec<Image>, String> {
        let mut images = Vec::new();
        for entry in listed {
            let layers = entry.layers.unwrap_or_default();
            let settings = self.parse::<Config>(&entry.config)?;
            let settings = settings
                .filter(|_| layers.iter().all(|layer| self.contains(layer)))
                .ok_or(INCOMPLETE)?;
            let mut names: Vec<_> = entry
                .repo_tags
                .iter()
                .flatten()
                .map(|tag| short_name(tag))
                .collect();
            if names.is_empty() {
                names.push(None);
            }
            images.extend(names.into_iter().map(|name| Image {
                name,
                platform: settings.platform(),
                config: entry.config.clone(),
                layers: layers.clone(),
            }));
        }
        Ok(images)
    }

    /// Returns the complete images in `index.json`. An index also lists the platforms that Docker never pulled.
    fn indexed_images(&self) -> Result<Vec<Image>, String> {
        let index: Manifest = self
            .parse("index.json")?
            .ok_or("the archive contains no images: it has neither manifest.json nor index.json")?;
        let mut pending: Vec<_> = index
            .manifests
            .iter()
            .map(|entry| (entry.name(), entry.path()))
            .collect();
        let (mut images, mut seen, mut has_gaps) = (Vec::new(), BTreeSet::new(), false);
        while let Some((name, path)) = pending.pop() {
            // An index may refer to itself or to an index that was already visited.
            if !seen.insert((name.clone(), path.clone())) {
                continue;
            }
            let Some(manifest) = self.parse::<Manifest>(&path)? else {
                has_gaps = true;
                continue;
            };
            pending.extend(
                manifest
                    .manifests
                    .iter()
                    .map(|entry| (name.clone(), entry.path())),
            );
            let Some(config) = manifest.config.as_ref().map(Descriptor::path) else {
                continue;
            };
            let layers: Vec<_> = manifest.layers.iter().map(Descriptor::path).collect();
            if !layers.iter().chain([&config]).all(|path| self.contains(path)) {
                has_gaps = true;
                continue;
            }
            let settings = self.parse::<Config>(&config).ok().flatten().unwrap_or_default();
            // Skip build attestations, which are stored like images but name no real operating system.
            if !settings.os.is_empty() && settings.os != "unknown" {
                images.push(Image {
                    name,
                    platform: settings.platform(),
                    config,
                    layers,
                });
            }
        }
        if images.is_empty() && has_gaps {
            return Err(INCOMPLETE.to_owned());
        }
        images.sort_by(|a, b| (&a.name, &a.platform).cmp(&(&b.name, &b.platform)));
        Ok(images)
    }
}

impl Descriptor {
    /// Returns the blob's path in the archive.
    fn path(&self) -> String {
        format!("blobs/{}", self.digest.replace(':', "/"))
    }

    fn name(&self) -> Option<String> {
        let annotation = |key: &str| self.annotations.get(key);
        let name = annotation("io.containerd.image.name")
            .or_else(|| annotation("org.opencontainers.image.ref.name"));
        // Accept only a full image name, because some tools put just the tag in this annotation.
        short_name(name.filter(|name| name.contains([':', '/']))?)
    }
}

impl Config {
    fn platform(&self) -> String {
        Platform::new(
            &self.os,
            &self.architecture,
            self.variant.as_deref().unwrap_or_default(),
        )
        .to_string()
    }
}

fn short_name(name: &str) -> Option<String> {
    Some(name.parse::<Reference>().ok()?.to_string())
}

/// Reads the file from its start, decompressing it if it is gzipped.
fn decompressed<'a>(mut file: impl Read + Seek + 'a) -> io::Result<Box<dyn Read + 'a>> {
    let mut magic = [0; 2];
    file.rewind()?;
    file.read_exact(&mut magic)?;
    file.rewind()?;
    Ok(if magic == [0x1f, 0x8b] {
        Box::new(flate2::read::GzDecoder::new(file))
    } else {
        Box::new(file)
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::{Cursor, Write as _};

    fn file(entries: &[(&str, String)], gzip: bool) -> Cursor<Vec<u8>> {
        let mut archive = Builder::new(Vec::new());
        for (name, text) in entries {
            let mut header = Header::new_gnu();
            header.set_mode(0o644);
            header.set_size(text.len() as u64);
            archive.append_data(&mut header, name, text.as_bytes()).unwrap();
        }
        let mut bytes = archive.into_inner().unwrap();
        if gzip {
            let mut encoder = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
            encoder.write_all(&bytes).unwrap();
            bytes = encoder.finish().unwrap();
        }
        Cursor::new(bytes)
    }

    fn images(archive: &Archive) -> Vec<String> {
        let describe = |image: &Image| format!("{} {}", image.name.as_deref().unwrap(), image.platform);
        archive.images.iter().map(describe).collect()
    }

    /// Returns the files that containerd's store saves on a PC for an image with two platforms, except for `omitted`.
    fn saved(omitted: &[&str]) -> Vec<(&'static str, String)> {
        let index = json!({"manifests":[{"digest":"sha256:list","annotations":
            {"io.containerd.image.name":"docker.io/team/hello:1","org.opencontainers.image.ref.name":"1"}}]});
        let list = ["sha256:a", "sha256:b", "sha256:c", "sha256:never-pulled"]
            .map(|digest| json!({"digest":digest}));
        let manifest = |config: &str, layer: &str| {
            json!({"config":{"digest":config},"layers":[{"digest":layer},{"digest":layer}]}).to_string()
        };
        let config = |os: &str, architecture: &str| json!({"os":os,"architecture":architecture}).to_string();
        let listed =
            json!([{"Config":"blobs/sha256/ca","RepoTags":["team/hello:1"],"Layers":["blobs/sha256/la"]}]);
        let mut files = vec![
            ("blobs/sha256/list", json!({"manifests":list}).to_string()),
            ("blobs/sha256/a", manifest("sha256:ca", "sha256:la")),
            ("blobs/sha256/b", manifest("sha256:cb", "sha256:lb")),
            ("blobs/sha256/c", manifest("sha256:cc", "sha256:la")),
            ("blobs/sha256/ca", config("linux", "amd64")),
            ("blobs/sha256/cb", config("linux", "arm64")),
            ("blobs/sha256/cc", config("unknown", "unknown")),
            ("blobs/sha256/la", "a".repeat(1000)),
            ("blobs/sha256/lb", "b".repeat(1000)),
            ("index.json", index.to_string()),
            ("manifest.json", listed.to_string()),
            ("oci-layout", "{}".to_owned()),
        ];
        files.retain(|(name, _)| !omitted.contains(name));
        files
    }

    #[test]
    fn archive_is_sent_unchanged_if_its_manifest_lists_every_image() {
        for (omitted, gzip) in [
            ("index.json", false),
            ("index.json", true),
            ("blobs/sha256/lb", false),
        ] {
            let archive = Archive::read(file(&saved(&[omitted]), gzip)).unwrap();
            assert!(archive.is_loadable);
            assert_eq!(images(&archive), ["team/hello:1 linux/amd64"]);
        }
    }

    #[test]
    fn platform_that_only_the_index_lists_is_extracted_with_its_own_files() {
        for (omitted, gzip) in [("", false), ("", true), ("manifest.json", false)] {
            let mut file = file(&saved(&[omitted]), gzip);
            let archive = Archive::read(&mut file).unwrap();
            assert!(!archive.is_loadable);
            assert_eq!(
                images(&archive),
                ["team/hello:1 linux/amd64", "team/hello:1 linux/arm64"]
            );

            let (extract, mut bytes) = (archive.extract(&archive.images[1]), Vec::new());
            extract
                .copy(file, |part| part.read_to_end(&mut bytes).map(drop))
                .unwrap();
            assert_eq!(extract.size(), bytes.len() as u64);
            let sent = Archive::read(Cursor::new(bytes)).unwrap();
            assert!(sent.is_loadable);
            assert_eq!(images(&sent), ["team/hello:1 linux/arm64"]);
            let paths: Vec<_> = sent.entries.ranges.into_keys().collect();
            assert_eq!(paths, ["blobs/sha256/cb", "blobs/sha256/lb", "manifest.json"]);
        }
    }

    #[test]
    fn oci_index_that_refers_to_itself_does_not_cause_an_endless_loop() {
        let index = json!({"manifests":[{"digest":"sha256:list"}]}).to_string();
        let file = file(
            &[("index.json", index.clone()), ("blobs/sha256/list", index)],
            false,
        );
        assert_eq!(Archive::read(file).unwrap_err(), "the archive contains no images");
    }

    #[test]
    fn invalid_archives_are_rejected_with_a_reason() {
        for text in ["", "hello"] {
            let error = Archive::read(Cursor::new(text)).unwrap_err();
            assert!(error.contains("docker save"), "{error}");
        }
        let without = |omitted: &[&str]| Archive::read(file(&saved(omitted), false)).unwrap_err();
        assert!(without(&["index.json", "manifest.json"]).contains("neither manifest.json nor index.json"));
        assert_eq!(without(&["blobs/sha256/la", "blobs/sha256/lb"]), INCOMPLETE);
        assert_eq!(without(&["blobs/sha256/list", "manifest.json"]), INCOMPLETE);
    }
}
