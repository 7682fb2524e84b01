//! Gives a container access to this node's devices: the device files, and the groups needed to open them.
//!
//! A container sees each device under the same name as on the host. It may read and write these devices, but cannot
//! create others. A device keeps its owner, group and mode, and replicas run unprivileged, so a replica is added to the
//! groups that own its devices. A replica is never added to the root group, because devices in that group are
//! restricted deliberately.

use std::{
    collections::BTreeSet,
    fs, io,
    os::unix::fs::MetadataExt,
    path::{Path, PathBuf},
};

use api::{Devices, message, nodes::devices::ANNOTATION};
use bollard::models::{ContainerCreateBody, DeviceMapping};

use crate::engine::EngineError;

/// A device file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct DeviceFile {
    /// The path on this node, with symlinks resolved.
    host_path: PathBuf,
    /// The path in the container.
    container_path: String,
    /// The id of the group that owns the device on this node.
    group: u32,
}

impl DeviceFile {
    /// Returns whether `path` on this node refers to this device.
    pub(super) fn is_at(&self, path: &Path) -> bool {
        Path::new(&self.container_path) == path
            || fs::canonicalize(path).is_ok_and(|path| path == self.host_path)
    }

    pub(super) fn mapping(&self) -> DeviceMapping {
        DeviceMapping {
            path_on_host: Some(self.host_path.display().to_string()),
            path_in_container: Some(self.container_path.clone()),
            cgroup_permissions: Some("rw".to_owned()),
        }
    }
}

/// Returns the files of the requested devices.
///
/// # Errors
/// Fails if a requested device is not allowed or does not exist.
pub(super) fn find(
    root: &Path,
    requested: &Devices,
    allowed: &Devices,
) -> Result<Vec<DeviceFile>, EngineError> {
    let refused = requested.without(allowed);
    if !refused.is_empty() {
        return Err(EngineError::Refused(message!(
            "devices.not-allowed-here",
            "the function requests {devices} in its {annotation} annotation, which is not allowed on this \
             node; an admin can allow it with `bramble nodes devices`",
            devices = refused,
            annotation = ANNOTATION
        )));
    }
    let mut files = Vec::new();
    for device in requested.iter() {
        let before = files.len();
        for name in hardware::devices::names_of(root, device.name()) {
            match file(root, &name) {
                Ok(file) => {
                    let alias = hardware::devices::usual_name(root, &name).map(|usual| DeviceFile {
                        container_path: format!("/dev/{usual}"),
                        ..file.clone()
                    });
                    files.push(file);
                    files.extend(alias);
                }
                // The device was just unplugged.
                Err(error) if error.kind() == io::ErrorKind::NotFound => {}
                Err(error) => {
                    return Err(EngineError::Failed {
                        what: message!("devices.inspect-failed", "failed to inspect /dev/{name}", name),
                        source: Box::new(error),
                    });
                }
            }
        }
        if files.len() == before {
            return Err(EngineError::Refused(message!(
                "devices.not-connected",
                "the function requests {device}, but this node currently has no such device; plug it in, or \
                 enable it in config.txt",
                device
            )));
        }
    }
    Ok(files)
}

fn file(root: &Path, name: &str) -> io::Result<DeviceFile> {
    let host = fs::canonicalize(root.join("dev").join(name))?;
    let group = fs::metadata(&host)?.gid();
    Ok(DeviceFile {
        host_path: host,
        container_path: format!("/dev/{name}"),
        group,
    })
}

/// Adds these devices to a container's settings.
pub(super) fn attach(body: &mut ContainerCreateBody, devices: &[DeviceFile]) {
    if devices.is_empty() {
        return;
    }
    let groups: BTreeSet<u32> = devices.iter().map(|devices| devices.group).collect();
    let groups = groups.into_iter().filter(|group| *group != 0);
    let host = body.host_config.get_or_insert_default();
    host.devices = Some(devices.iter().map(DeviceFile::mapping).collect());
    host.group_add = Some(groups.map(|group| group.to_string()).collect());
}

#[cfg(test)]
mod tests {
    use api::ToMessage;

    use super::*;

    fn tree(names: &[&str]) -> tempfile::TempDir {
        let root = tempfile::tempdir().unwrap();
        fs::create_dir(root.path().join("dev")).unwrap();
        for name in names {
            fs::write(root.path().join("dev").join(name), "").unwrap();
        }
        root
    }

    fn devices(text: &str) -> Devices {
        text.parse().unwrap()
    }

    fn refusal(root: &Path, requested: &str, allowed: &str) -> String {
        find(root, &devices(requested), &devices(allowed))
            .unwrap_err()
            .message()
            .into()
    }

    #[test]
    fn devices_have_the_same_name_in_the_container_as_on_the_host() {
        let root = tree(&["gpiochip0", "i2c-1", "null"]);
        std::os::unix::fs::symlink("gpiochip0", root.path().join("dev/gpiochip4")).unwrap();
        let files = find(root.path(), &devices("gpio"), &devices("gpio,i2c")).unwrap();
        let mut body = ContainerCreateBody::default();
        attach(&mut body, &files);
        let host = body.host_config.unwrap();
        let mapped = host.devices.unwrap();
        let chip = fs::canonicalize(root.path().join("dev/gpiochip0")).unwrap();
        for (mapping, inside) in mapped.iter().zip(["/dev/gpiochip0", "/dev/gpiochip4"]) {
            assert_eq!(
                mapping.path_on_host.as_deref(),
                chip.to_str(),
                "links are followed"
            );
            assert_eq!(mapping.path_in_container.as_deref(), Some(inside));
            assert_eq!(mapping.cgroup_permissions.as_deref(), Some("rw"));
        }
        assert_eq!(mapped.len(), 2);
    }

    #[test]
    fn forbidden_or_missing_devices_are_refused() {
        let root = tree(&["gpiochip0"]);
        let refusal_text = refusal(root.path(), "gpio,i2c", "i2c");
        assert!(
            refusal_text.contains("requests gpio in its bramble.devices annotation"),
            "{refusal_text}"
        );
        let refusal_text = refusal(root.path(), "gpio,i2c", "gpio,i2c");
        assert!(
            refusal_text.contains("requests i2c, but this node currently has no such device"),
            "{refusal_text}"
        );
    }

    #[test]
    fn allowed_devices_are_not_added_unless_requested() {
        let root = tree(&["gpiochip0"]);
        let files = find(root.path(), &Devices::default(), &devices("gpio")).unwrap();
        let mut body = ContainerCreateBody::default();
        attach(&mut body, &files);
        assert_eq!(body, ContainerCreateBody::default());
    }

    #[test]
    fn replica_joins_every_device_group_except_root() {
        let device = |name: &str, group| DeviceFile {
            host_path: format!("/dev/{name}").into(),
            container_path: format!("/dev/{name}"),
            group,
        };
        let mut body = ContainerCreateBody::default();
        attach(
            &mut body,
            &[
                device("gpiochip0", 986),
                device("gpiomem", 986),
                device("i2c-1", 0),
                device("i2c-2", 44),
            ],
        );
        assert_eq!(body.host_config.unwrap().group_add.unwrap(), ["44", "986"]);
    }
}
