//! Detects images that can run but cannot be exported.
//!
//! [`super::repair`] completes an image after its pull. This check covers images that were pulled in another way, and
//! those whose repair failed.

use api::{Message, functions::images::HeldImage, message};
use bollard::{
    Docker,
    models::{ImageManifestSummary, ImageSummary},
    query_parameters::ListImagesOptionsBuilder,
};

/// Returns the first of `copies` that can be exported, or `None` if there are no copies.
///
/// # Errors
/// If every copy lacks layers.
pub(super) async fn exportable(
    docker: &Docker,
    copies: Vec<HeldImage>,
) -> Result<Option<HeldImage>, Message> {
    if copies.is_empty() {
        return Ok(None);
    }
    let options = ListImagesOptionsBuilder::default().manifests(true).build();
    // If Docker cannot provide the details, the export is still worth trying.
    let listed = docker.list_images(Some(options)).await.unwrap_or_default();
    let complete = copies.into_iter().find(|held| {
        !listed
            .iter()
            .any(|image| image.id == held.id && lacks_layers(image, held.platform.architecture()))
    });
    complete.map(Some).ok_or_else(|| {
        message!(
            "images.export-incomplete",
            "its Docker did not download all of the image's layers; upload the image with `bramble image push`, and deploy it again"
        )
    })
}

/// The classic store and Engine APIs before 1.47 list no manifests, so their images count as complete.
fn lacks_layers(image: &ImageSummary, architecture: &str) -> bool {
    let is_complete = |manifest: &ImageManifestSummary| {
        let platform = manifest.image_data.as_ref().map(|data| &data.platform);
        manifest.available
            && platform.is_some_and(|platform| platform.architecture.as_deref() == Some(architecture))
    };
    let manifests = image.manifests.as_deref().unwrap_or_default();
    manifests.iter().any(|manifest| !manifest.available) && !manifests.iter().any(is_complete)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_needed_architecture_must_have_all_its_layers() {
        let manifest = |architecture: &str, available| {
            let mut manifest = ImageManifestSummary {
                available,
                ..ImageManifestSummary::default()
            };
            manifest.image_data.get_or_insert_default().platform.architecture = Some(architecture.to_owned());
            manifest
        };
        let image = ImageSummary {
            manifests: Some(vec![manifest("amd64", true), manifest("arm64", false)]),
            ..ImageSummary::default()
        };
        assert!(lacks_layers(&image, "arm64"));
        assert!(!lacks_layers(&image, "amd64"));
        assert!(!lacks_layers(&ImageSummary::default(), "arm64"));
    }
}
