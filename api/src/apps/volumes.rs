//! The volumes that only an image declares. A node adds them to the model, so the leader knows only their names.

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

/// Returns the name of the volume that the image of `service` declares at `path`. The node adds a hyphen and four hexadecimal
/// digits. Changing this would give existing apps empty volumes.
pub fn image_volume_stem(service: &str, path: &str) -> String {
    let slug = path
        .chars()
        .map(|c| if c.is_ascii_alphanumeric() { c } else { '-' });
    service.chars().chain(slug.take(60)).collect()
}
