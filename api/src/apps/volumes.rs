//! Volumes that are declared by an image but not by the Compose file. The app's node adds them to the model, so the
//! leader knows only their names.

use super::Service;

impl Service {
    /// Returns the paths at which something is mounted, without trailing slashes.
    pub fn mount_points(&self) -> impl Iterator<Item = &str> {
        let mounts = self.mounts.iter().map(|mount| &mount.target);
        mounts
            .chain(self.tmpfs.keys())
            .map(|path| path.trim_end_matches('/'))
    }
}

/// Returns the base name for a volume that the image of `service` declares at `path`. The node appends a hyphen and
/// four hexadecimal digits. The naming scheme must not change, or existing apps would get new, empty volumes.
pub fn image_volume_stem(service: &str, path: &str) -> String {
    let slug = path
        .chars()
        .map(|c| if c.is_ascii_alphanumeric() { c } else { '-' });
    service.chars().chain(slug.take(60)).collect()
}
