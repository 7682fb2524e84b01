//! Parses the manifests, manifest lists and image configurations that registries return. Does no I/O.

use api::{Message, Platform, message};
use serde::Deserialize;

/// The manifest that a registry returns for a tag or digest.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Manifest {
    /// One image.
    Image {
        /// The digest of the image's configuration, which older engines use as the image id.
        config: String,
        /// The compressed size of the image's layers.
        size_bytes: u64,
        /// The digest of the largest layer. Some registries send small ones themselves, without a redirect.
        largest_layer: Option<String>,
    },
    /// One image for each of several platforms.
    List(Vec<Entry>),
}

/// An entry of a manifest list.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Entry {
    /// The digest of the image's manifest.
    pub(super) digest: String,
    /// The image's platform.
    pub(super) platform: Platform,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Raw {
    schema_version: u32,
    #[serde(default)]
    manifests: Option<Vec<RawEntry>>,
    #[serde(default)]
    config: Option<RawBlob>,
    #[serde(default)]
    layers: Vec<RawBlob>,
}

#[derive(Deserialize)]
struct RawEntry {
    digest: String,
    #[serde(default)]
    platform: Option<RawPlatform>,
}

#[derive(Deserialize)]
struct RawBlob {
    digest: String,
    #[serde(default)]
    size: u64,
}

#[derive(Deserialize)]
struct RawPlatform {
    #[serde(default)]
    os: String,
    #[serde(default)]
    architecture: String,
    #[serde(default)]
    variant: String,
}

impl RawPlatform {
    /// Returns the platform, or `None` for metadata entries such as attestations, whose platform is `unknown/unknown`.
    fn read(&self) -> Option<Platform> {
        let known = |text: &str| !text.is_empty() && text != "unknown";
        (known(&self.os) && known(&self.architecture))
            .then(|| Platform::new(&self.os, &self.architecture, &self.variant))
    }
}

impl Manifest {
    /// Parses a manifest in the Docker or OCI format.
    ///
    /// # Errors
    /// If the manifest is invalid. The error gives the reason as a clause for use in a longer message.
    pub(super) fn parse(json: &[u8]) -> Result<Self, Message> {
        let raw: Raw = serde_json::from_slice(json)
            .map_err(|_| message!("images.manifest-invalid", "the manifest is not valid"))?;
        if raw.schema_version != 2 {
            return Err(message!(
                "images.manifest-too-old",
                "manifest version {version} is too old; build and push the image again",
                version = raw.schema_version
            ));
        }
        if let Some(manifests) = raw.manifests {
            let entries = manifests.into_iter().filter_map(|entry| {
                Some(Entry {
                    platform: entry.platform?.read()?,
                    digest: entry.digest,
                })
            });
            return Ok(Self::List(entries.collect()));
        }
        let config = raw.config.ok_or_else(|| {
            message!(
                "images.manifest-without-config",
                "the manifest does not specify a configuration"
            )
        })?;
        Ok(Self::Image {
            config: config.digest,
            size_bytes: raw.layers.iter().map(|layer| layer.size).sum(),
            largest_layer: raw
                .layers
                .into_iter()
                .max_by_key(|layer| layer.size)
                .map(|layer| layer.digest),
        })
    }
}

/// Reads the platform from an image's configuration.
///
/// # Errors
/// If the configuration is invalid. The error gives the reason as a clause for use in a longer message.
pub(super) fn platform_of(config: &[u8]) -> Result<Platform, Message> {
    let raw: RawPlatform = serde_json::from_slice(config).map_err(|_| {
        message!(
            "images.config-unreadable",
            "the image's configuration cannot be read"
        )
    })?;
    raw.read().ok_or_else(|| {
        message!(
            "images.config-without-platform",
            "the image does not specify its platform"
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn manifest_list_skips_entries_without_a_platform() {
        let list = br#"{"schemaVersion":2,"mediaType":"application/vnd.oci.image.index.v1+json","manifests":[
            {"mediaType":"m","digest":"sha256:a","size":1,"platform":{"architecture":"arm64","os":"linux","variant":"v8"}},
            {"mediaType":"m","digest":"sha256:b","size":1,"platform":{"architecture":"arm","os":"linux","variant":"v7"}},
            {"mediaType":"m","digest":"sha256:c","size":1,"platform":{"architecture":"unknown","os":"unknown"},
             "annotations":{"vnd.docker.reference.type":"attestation-manifest"}},
            {"mediaType":"m","digest":"sha256:d","size":1}]}"#;
        let entry = |digest: &str, platform: &str| Entry {
            digest: digest.to_owned(),
            platform: platform.parse().unwrap(),
        };
        assert_eq!(
            Manifest::parse(list),
            Ok(Manifest::List(vec![
                entry("sha256:a", "linux/arm64"),
                entry("sha256:b", "linux/arm/v7")
            ]))
        );
    }

    #[test]
    fn config_digest_and_image_size_are_read_from_the_manifest() {
        let manifest = br#"{"schemaVersion":2,"mediaType":"application/vnd.docker.distribution.manifest.v2+json",
            "config":{"mediaType":"c","digest":"sha256:c","size":7},
            "layers":[{"mediaType":"l","digest":"sha256:l","size":100},{"mediaType":"l","digest":"sha256:m","size":20}]}"#;
        assert_eq!(
            Manifest::parse(manifest),
            Ok(Manifest::Image {
                config: "sha256:c".to_owned(),
                size_bytes: 120,
                largest_layer: Some("sha256:l".to_owned()),
            })
        );
    }

    #[test]
    fn platform_is_read_from_the_image_config() {
        let config =
            br#"{"architecture":"arm","os":"linux","variant":"v6","rootfs":{"type":"layers","diff_ids":[]}}"#;
        assert_eq!(platform_of(config).unwrap().to_string(), "linux/arm/v6");
        assert!(platform_of(b"{}").is_err());
    }

    #[test]
    fn invalid_manifests_are_rejected() {
        let old = Manifest::parse(br#"{"schemaVersion":1,"fsLayers":[]}"#).unwrap_err();
        assert!(old.contains("too old"), "{old}");
        let whole = br#"{"schemaVersion":2,"config":{"digest":"sha256:c"}}"#;
        for cut in 0..whole.len() {
            assert!(Manifest::parse(&whole[..cut]).is_err());
        }
        assert!(Manifest::parse(br#"{"schemaVersion":2}"#).is_err());
    }
}
