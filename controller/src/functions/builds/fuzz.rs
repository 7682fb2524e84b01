//! Exposes the Dockerfile rewriter to the `fuzz` crate.

use std::collections::BTreeSet;

use super::dockerfile::Dockerfile;

/// Returns the rewritten Dockerfile and the images that it references.
pub fn rewrite_dockerfile(text: &str) -> Result<(String, BTreeSet<String>), String> {
    Dockerfile::read(text)
        .map(|dockerfile| (dockerfile.text, dockerfile.images))
        .map_err(String::from)
}
