//! Generates an image's companion files, such as checksums and a manifest for Raspberry Pi Imager.
//!
//! - [`bill`]: the bill of materials.
//! - [`block_map`]: the blocks that must be written to a card.
//! - [`combined`]: one manifest for all images in a folder.

pub mod bill;
pub mod block_map;
pub mod combined;

use std::{
    fs::File,
    io::Read,
    path::{self, Path},
};

use anyhow::{Context, Result, bail};
use api::text::hex;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_encode};
use ring::digest::{self, SHA256};
use serde_json::{Value, json};

use crate::arch::Arch;

/// Returns a file's size and SHA-256.
///
/// # Errors
/// If the file cannot be read.
pub fn sum(path: &Path) -> Result<(u64, String)> {
    let mut file = File::open(path).with_context(|| format!("cannot read {}", path.display()))?;
    let mut hash = digest::Context::new(&SHA256);
    let (mut size, mut block) = (0, vec![0; 1 << 20]);
    loop {
        let read = file.read(&mut block)?;
        if read == 0 {
            return Ok((size, hex(hash.finish().as_ref())));
        }
        size += read as u64;
        hash.update(&block[..read]);
    }
}

/// The icon of an image in Imager's lists.
pub const ICON: &str = include_str!("../../web/static/bramble.svg");

/// The characters that are percent-encoded in package names (`PLAIN`) and URL paths (`PATH`).
const PLAIN: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_');
const PATH: &AsciiSet = &PLAIN.remove(b'/').remove(b'~');

/// Returns the URL of `file` under `base`, or else a `file://` URL. Imager accepts only absolute URLs.
///
/// # Errors
/// If `base` is not a valid URL.
pub fn url(base: Option<&str>, file: &Path) -> Result<String> {
    let Some(base) = base else {
        let path =
            path::absolute(file).with_context(|| format!("cannot find the path of {}", file.display()))?;
        return Ok(format!("file://{}", encoded(&path)));
    };
    if !["https://", "http://", "file:///"]
        .iter()
        .any(|scheme| base.starts_with(scheme))
    {
        bail!("--url {base} must start with https://, http:// or file:/// and point to the image's folder");
    }
    if base.contains(|letter: char| letter.is_whitespace() || letter.is_control()) {
        bail!("--url {base:?} contains a space, which is not allowed in a URL: write %20 instead");
    }
    Ok(format!("{}/{}", base.trim_end_matches('/'), encoded_name(file)))
}

/// Returns whether `manifest` describes `file`.
pub fn describes(manifest: &Value, file: &Path) -> bool {
    offers(&manifest["os_list"][0], file)
}

/// Returns whether a manifest entry refers to `file`. Only names are compared, because the published location differs
/// from the local path.
fn offers(entry: &Value, file: &Path) -> bool {
    let url = entry["url"].as_str().unwrap_or_default();
    let name = url.rsplit('/').next().unwrap_or_default();
    !name.is_empty() && name == encoded_name(file)
}

fn encoded(path: &Path) -> String {
    percent_encode(path.as_os_str().as_encoded_bytes(), PATH).to_string()
}

fn encoded_name(file: &Path) -> String {
    encoded(Path::new(file.file_name().unwrap_or_default()))
}

/// The metadata that Imager needs about an image and its compressed form.
#[derive(Clone, Debug)]
pub struct ImageInfo {
    /// The target architecture.
    pub arch: Arch,
    /// Version of the program.
    pub version: String,
    /// URL of the compressed image.
    pub url: String,
    /// The time of the release.
    pub date: api::Timestamp,
    /// URL of the image's icon.
    pub icon: String,
    /// The size in bytes and SHA-256 of the image.
    pub image: (u64, String),
    /// The size in bytes and SHA-256 of the compressed image.
    pub download: (u64, String),
}

/// Builds the `.rpi-imager-manifest`, which makes Imager offer the image for the right boards and show its settings
/// page.
pub fn manifest(info: &ImageInfo) -> Value {
    let (tags, architecture) = info.arch.imager();
    let device = |tag: &&str| {
        let board = match tag.as_bytes()[2] {
            b'5' => "Raspberry Pi 5",
            b'4' => "Raspberry Pi 4 and 400",
            b'3' => "Raspberry Pi 3 and Zero 2 W",
            _ if info.arch == Arch::Arm64 => "Raspberry Pi 2 B v1.2",
            _ => "Raspberry Pi 2 B v1.1",
        };
        json!({
            "name": board, "description": board, "tags": [tag], "icon": info.icon, "matching_type": "exclusive",
            "architecture": architecture,
        })
    };
    json!({
        "imager": { "devices": tags.iter().map(device).collect::<Vec<_>>() },
        "os_list": [{
            "name": format!("Bramble {} ({})", info.version, info.arch.name()),
            "description": format!("Turns a handful of Pis into one serverless computer. For {}", info.arch.boards()),
            "icon": info.icon,
            "url": info.url,
            "extract_size": info.image.0,
            "extract_sha256": info.image.1,
            "image_download_size": info.download.0,
            "image_download_sha256": info.download.1,
            "release_date": info.date.to_rfc3339().split('T').next(),
            "devices": tags,
            // Bramble does not include cloud-init, but reads cloud-init's user-data and network-config files at first
            // boot.
            "init_format": "cloudinit",
            "architecture": architecture,
        }],
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn image_info(arch: Arch) -> ImageInfo {
        ImageInfo {
            arch,
            version: "0.1.0".to_owned(),
            url: "file:///bramble.img.xz".to_owned(),
            date: api::Timestamp::from_rfc3339("2027-03-04T05:06:07Z").unwrap(),
            icon: "file:///icon.svg".to_owned(),
            image: (1024, "a".to_owned()),
            download: (512, "b".to_owned()),
        }
    }

    #[test]
    fn manifest_defines_every_device_that_it_references() {
        for arch in [Arch::Arm64, Arch::Armhf] {
            let manifest = manifest(&image_info(arch));
            let known: Vec<&Value> = manifest["imager"]["devices"]
                .as_array()
                .unwrap()
                .iter()
                .map(|device| &device["tags"][0])
                .collect();
            for tag in manifest["os_list"][0]["devices"].as_array().unwrap() {
                assert!(known.contains(&tag), "{tag}");
            }
            assert_eq!(manifest["os_list"][0]["release_date"], "2027-03-04");
        }
    }

    #[test]
    fn arm64_image_is_offered_for_the_pi_5() {
        let manifest = manifest(&image_info(Arch::Arm64));
        let device = &manifest["imager"]["devices"][0];
        assert_eq!(device["name"], "Raspberry Pi 5");
        assert_eq!(device["tags"], json!(["pi5-64bit"]));
        assert_eq!(manifest["os_list"][0]["devices"][0], "pi5-64bit");
    }

    #[test]
    fn manifest_urls_are_absolute() {
        let file = Path::new("/srv/the images/bramble~1.img.xz");
        assert_eq!(
            url(None, file).unwrap(),
            "file:///srv/the%20images/bramble~1.img.xz"
        );
        assert!(url(None, Path::new("a.img")).unwrap().starts_with("file:///"));
        for base in ["https://school.example/pi", "https://school.example/pi/"] {
            assert_eq!(
                url(Some(base), file).unwrap(),
                "https://school.example/pi/bramble~1.img.xz"
            );
        }
        assert!(
            url(Some("school.example"), file)
                .unwrap_err()
                .to_string()
                .contains("https://")
        );
        let blank = url(Some("https://school.example/the pi"), file).unwrap_err();
        assert!(blank.to_string().contains("%20"), "{blank}");
        for arch in [Arch::Arm64, Arch::Armhf] {
            let manifest = manifest(&image_info(arch));
            assert_eq!(manifest["imager"]["devices"][0]["icon"], "file:///icon.svg");
            assert_eq!(manifest["os_list"][0]["icon"], "file:///icon.svg");
        }
    }

    #[test]
    fn manifest_matches_its_image_for_any_base_url() {
        let image = Path::new("images/class 4b~ü.img");
        for base in [None, Some("https://school.example/pi/"), Some("file:///srv")] {
            let mut info = image_info(Arch::Arm64);
            info.url = url(base, image).unwrap();
            assert!(describes(&manifest(&info), image), "{}", info.url);
            for other in ["images/class 4b~ü.img.xz", "4b~ü.img", "images"] {
                assert!(!describes(&manifest(&info), Path::new(other)), "{other}");
            }
        }
        assert!(!describes(&Value::Null, Path::new("/")));
    }
}
