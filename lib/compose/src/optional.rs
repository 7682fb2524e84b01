//! The lines that popular apps list for optional features. Granting them would put the Pi at risk, so they are ignored,
//! and the owner is told what the app loses.

use api::{Message, message};

pub(crate) fn privileged() -> Message {
    message!(
        "compose.privileged-withheld",
        "privileged mode is never granted, so the service sees only the hardware that you list under `devices`, such as a USB radio at /dev/ttyUSB0"
    )
}

/// Returns what a service loses without a capability, if it is optional.
pub(crate) fn capability(name: &str) -> Option<Message> {
    match name {
        "NET_ADMIN" => Some(message!(
            "compose.net-admin-withheld",
            "NET_ADMIN is not granted here, so the service cannot serve DHCP, or change routes and firewall rules; if it is a VPN, list /dev/net/tun under `devices`"
        )),
        "SYS_TIME" => Some(message!(
            "compose.sys-time-withheld",
            "SYS_TIME is not granted, so the service cannot set the clock; Bramble does that itself"
        )),
        "SYS_MODULE" => Some(modules()),
        _ => None,
    }
}

/// Returns what a service loses without a host folder, if it is optional.
pub(crate) fn folder(path: &str) -> Option<Message> {
    match path {
        "/run/udev" | "/run/udev/data" => Some(message!(
            "compose.udev-withheld",
            "this folder is not mounted, so the service cannot detect USB adapters; name the adapter and its type in the app's settings, and list it under `devices`"
        )),
        "/run/dbus" | "/var/run/dbus" | "/run/dbus/system_bus_socket" | "/var/run/dbus/system_bus_socket" => {
            Some(message!(
                "compose.dbus-withheld",
                "D-Bus is never mounted, because it controls the Pi, so the service cannot use the Pi's Bluetooth"
            ))
        }
        "/lib/modules" | "/usr/lib/modules" => Some(modules()),
        _ => None,
    }
}

fn modules() -> Message {
    message!(
        "compose.modules-withheld",
        "the service cannot load kernel modules; Bramble's card loads those for WireGuard and NAT itself"
    )
}
