//! Sets a container's CPU priority in its control group. `docker update` would start a process and write to the card.

use std::{fs, io};

use super::cgroups::Cgroups;

/// Lowers or restores a container's CPU weight. Thirty low-priority containers weigh about as much as one normal
/// container.
pub(super) fn set(cgroups: &Cgroups, id: &str, is_low: bool) -> io::Result<()> {
    let mut files = cgroups.names(id).flat_map(|group| {
        let version_2 = cgroups.root.join(&group).join("cpu.weight");
        let version_1 = cgroups.root.join("cpu").join(group).join("cpu.shares");
        [(version_2, ["100", "3"]), (version_1, ["1024", "32"])]
    });
    let (file, weights) = files
        .find(|(file, _)| file.exists())
        .ok_or(io::ErrorKind::NotFound)?;
    fs::write(file, weights[usize::from(is_low)])
}
