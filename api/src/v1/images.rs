//! Container images: `/api/v1/images`.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// One image in GET `/api/v1/images`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Image {
    /// The image's name, such as `ghcr.io/x/y:1`, or its digest if it has no name.
    pub name: String,
    /// The digest that the name currently refers to.
    pub digest: String,
    /// The platforms that the image supports.
    pub platforms: Vec<String>,
    /// The unpacked size. For a multi-platform image, the size of the largest variant.
    pub size_bytes: u64,
    /// The names of the nodes that have the image.
    pub nodes: Vec<String>,
    /// The functions and apps that use the image. Apps are listed last, as `app/NAME`.
    pub used_by: Vec<String>,
    /// Whether this is a built-in image, which nodes create themselves.
    pub built_in: bool,
}

/// Response to POST `/api/v1/images`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct PushedImages {
    /// The names of the images in the archive.
    pub images: Vec<String>,
    /// The name of the node that received the images. Other nodes copy them from there when needed.
    pub node: String,
}
