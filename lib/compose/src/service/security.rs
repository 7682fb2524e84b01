//! Parses the keys that give a container extra privileges. Anything not listed here is rejected.

use std::collections::BTreeSet;

use api::{
    Devices,
    apps::{
        Service,
        rights::{NetworkRight, TUN_DEVICE},
    },
    message,
    nodes::devices::Device,
};

use crate::{messages::tunnel, optional, paths, reader::Reader, yaml::Node};

/// The Linux capabilities that affect only the container or, in the case of `NET_RAW`, only the app's network.
const CONTAINED: [&str; 16] = [
    "AUDIT_WRITE",
    "CHOWN",
    "DAC_OVERRIDE",
    "FOWNER",
    "FSETID",
    "IPC_LOCK",
    "IPC_OWNER",
    "KILL",
    "NET_BIND_SERVICE",
    "NET_BROADCAST",
    "NET_RAW",
    "SETFCAP",
    "SETGID",
    "SETPCAP",
    "SETUID",
    "SYS_CHROOT",
];

/// Capabilities that Bramble does not grant. Most programs that request them still work.
const WITHHELD: [&str; 3] = ["MKNOD", "SYS_NICE", "SYS_RESOURCE"];

pub(super) fn capability(name: &str) -> String {
    name.to_ascii_uppercase().trim_start_matches("CAP_").to_owned()
}

pub(super) fn added_capabilities(
    reader: &mut Reader,
    at: &Node,
    right: Option<NetworkRight>,
) -> BTreeSet<String> {
    let mut added = BTreeSet::new();
    for item in reader.list(at) {
        match reader.text(item).map(capability) {
            Some(name) if name == "NET_ADMIN" && right == Some(NetworkRight::Tunnel) => reader.change(item, tunnel()),
            Some(name) if name == "NET_RAW" && right == Some(NetworkRight::HomeNetwork) => reader.ignore(
                item,
                message!(
                    "compose.net-raw-withheld",
                    "NET_RAW is not granted on the home network, so the service cannot capture packets or scan with ARP"
                ),
            ),
            Some(name) if CONTAINED.contains(&name.as_str()) => _ = added.insert(name),
            Some(name) if let Some(loss) = optional::capability(&name) => reader.ignore(item, loss),
            Some(name) if WITHHELD.contains(&name.as_str()) => reader.ignore(
                item,
                message!(
                    "compose.capability-withheld",
                    "the capability {name} is not granted",
                    name = item.written
                ),
            ),
            Some(_) => reader.refuse(
                item,
                message!(
                    "compose.capability",
                    "the capability {name} reaches beyond the container, or is unknown; remove it",
                    name = item.written
                ),
            ),
            None => {}
        }
    }
    added
}

pub(super) fn options(reader: &mut Reader, at: &Node, service: &mut Service) {
    for item in reader.list(at) {
        let Some(text) = reader.text(item) else { continue };
        match text.split_once([':', '=']).unwrap_or((text, "true")) {
            ("no-new-privileges", value @ ("true" | "false")) => service.no_new_privileges = value == "true",
            (_, "unconfined") => reader.unsafe_setting(item),
            // Containers have no SELinux labels.
            ("label", _) => reader.no_effect(item),
            // Docker applies this profile anyway, wherever AppArmor is enabled.
            ("apparmor", "docker-default") => reader.no_effect(item),
            _ => reader.unsupported(item),
        }
    }
}

pub(super) fn sysctls(reader: &mut Reader, at: &Node, service: &mut Service) {
    const NAMESPACED: [&str; 5] = ["net.", "fs.mqueue.", "kernel.msg", "kernel.sem", "kernel.shm"];
    for (node, name, value) in reader.pairs(at) {
        let is_namespaced =
            NAMESPACED.iter().any(|prefix| name.starts_with(prefix)) && name.split('.').all(paths::is_name);
        // Binding to a foreign address would let the service send packets as someone else.
        if !is_namespaced || name.ends_with("nonlocal_bind") {
            reader.unsafe_setting(node);
        } else if name.contains("forward") && service.network_right == Some(NetworkRight::HomeNetwork) {
            reader.ignore(
                node,
                message!(
                    "compose.no-forwarding",
                    "a service on the home network cannot forward packets"
                ),
            );
        } else if let Some(value) = value.or_else(|| reader.invalid(node, "net.core.somaxconn=1024")) {
            service.sysctls.insert(name.to_owned(), value.to_owned());
        }
    }
}

pub(super) fn devices(reader: &mut Reader, at: &Node, service: &mut Service) {
    for item in reader.list(at) {
        device(reader, item, service);
    }
}

fn device(reader: &mut Reader, at: &Node, service: &mut Service) -> Option<()> {
    const KEYS: [&str; 3] = ["source", "target", "permissions"];
    reader.only_keys(at, &KEYS);
    let mut parts: Vec<&str> = match at.get("source") {
        Some(_) => KEYS.iter().filter_map(|key| reader.text(at.get(key)?)).collect(),
        None => reader.text(at)?.split(':').collect(),
    };
    let permissions = parts.pop_if(|last| !last.starts_with('/'));
    if parts.len() > 2 {
        return reader.invalid(at, "/dev/ttyUSB0:/dev/ttyUSB0");
    }
    let source = paths::normalise(parts.first().unwrap_or(&""));
    if source == TUN_DEVICE {
        reader.change(at, tunnel());
        return None;
    }
    let Some(kind) = kind(&source) else {
        reader.refuse(
            at,
            message!(
                "compose.device",
                "apps can use only these kinds of device: {known}; remove this one",
                known = Devices::all()
            ),
        );
        return None;
    };
    if permissions.is_some_and(|permissions| !permissions.starts_with("rw")) {
        reader.unsupported(at);
    }
    reader.change(
        at,
        message!(
            "compose.device-kind",
            "the service gets all {kind} devices of a Pi on which an admin has allowed them",
            kind
        ),
    );
    service.devices = service.devices.union(&[kind].into_iter().collect());
    let target = reader.target(at, parts.last()?)?;
    if target != source || source.starts_with("/dev/serial") {
        service.device_paths.insert(target, source);
    }
    Some(())
}

fn kind(path: &str) -> Option<Device> {
    let name = path.strip_prefix("/dev/")?;
    match name.trim_end_matches(|c: char| c.is_ascii_digit()) {
        "gpiochip" | "gpiomem" => Some(Device::Gpio),
        "i2c-" => Some(Device::I2c),
        "video" | "media" | "v4l-subdev" => Some(Device::Camera),
        "ttyUSB" | "ttyACM" | "ttyAMA" | "serial" => Some(Device::Serial),
        _ if name.starts_with("serial/by-") => Some(Device::Serial),
        _ if name.starts_with("spidev") => Some(Device::Spi),
        _ => None,
    }
}
