//! Observes the Wi-Fi and the fixed address, for the status text and for the node's warnings.

use std::{
    collections::BTreeMap,
    fs, io,
    net::IpAddr,
    path::Path,
    time::{Duration, Instant},
};

use api::nodes::sensors::{ADDRESS_IN_USE_FILE, WIFI_CLIENTS_FILE};
use appliance::{
    apply::{Applied, CONTROL_DIRECTORY},
    status::{
        Address, Wifi,
        fixed::{self, Interface, Problem},
        join::{self, Radio},
    },
};

use super::supplicant::Supplicant;
use crate::machine::{serial, write_atomically};

const WIFI: &str = "wlan0";

/// The time that a connected interface is given to get its address.
const SETTLE_TIME: Duration = Duration::from_secs(30);

/// Tracks the network's state from one check to the next.
pub(super) struct Observer {
    supplicant: Supplicant,
    radio: Radio,
    /// When each currently connected interface came up.
    connected: BTreeMap<String, Instant>,
}

impl Observer {
    pub(super) fn new() -> Self {
        Self {
            supplicant: Supplicant::new(Path::new(CONTROL_DIRECTORY).join(WIFI)),
            radio: Radio::Unavailable,
            connected: BTreeMap::new(),
        }
    }

    /// Waits for `duration`, recording Wi-Fi events.
    pub(super) fn wait(&mut self, duration: Duration) {
        self.supplicant.listen(duration);
    }

    /// Returns the current state, and publishes it for the node.
    pub(super) fn check(&mut self, applied: &Applied, addresses: &[Address]) -> (Wifi, Option<Problem>) {
        let mut interfaces = self.interfaces();
        let wlan = interfaces.iter().find(|interface| interface.name == WIFI);
        let uses_dhcp = |wlan: &Interface| fixed::assigned(&applied.assignments, wlan).is_none();
        let is_assigned = |address: &Address| {
            address.is_wifi && !matches!(address.ip, IpAddr::V4(ip) if ip.is_link_local())
        };
        let lacks_address =
            wlan.is_some_and(|wlan| wlan.is_settled && uses_dhcp(wlan)) && !addresses.iter().any(is_assigned);
        if !applied.wifi.is_empty() {
            match self.supplicant.radio() {
                Ok(radio) => self.radio = radio,
                // Keep the previous radio state if `wpa_supplicant` is merely slow to reply.
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
                Err(_) => self.radio = Radio::Unavailable,
            }
        }
        let wifi = Wifi {
            networks: applied.wifi.iter().map(|wifi| wifi.name()).collect(),
            access_point: applied.access_point.clone(),
            works: wlan.is_some(),
            problems: join::explain(
                &applied.wifi,
                applied.has_country,
                &self.radio,
                &self.supplicant.history,
                lacks_address,
            ),
            clients: applied
                .access_point
                .as_ref()
                .and_then(|_| self.supplicant.clients().ok()),
        };
        // Skip the Wi-Fi interface in access point mode, where it always uses the access point's built-in address.
        interfaces.retain(|interface| interface.name != WIFI || applied.access_point.is_none());
        let problem = if applied.lists_addresses || !applied.assignments.is_empty() {
            fixed::check(&applied.assignments, &interfaces, addresses, &serial())
        } else {
            None
        };
        publish(WIFI_CLIENTS_FILE, wifi.clients.map(|count| count.to_string()));
        let in_use = match &problem {
            Some(Problem::InUse(ip)) => Some(ip.to_string()),
            _ => None,
        };
        publish(ADDRESS_IN_USE_FILE, in_use);
        (wifi, problem)
    }

    fn interfaces(&mut self) -> Vec<Interface> {
        let before = std::mem::take(&mut self.connected);
        let mut interfaces = Vec::new();
        for entry in fs::read_dir("/sys/class/net").into_iter().flatten().flatten() {
            let name = entry.file_name().to_string_lossy().into_owned();
            if !super::is_physical(&name) {
                continue;
            }
            let read = |file: &str| {
                fs::read_to_string(entry.path().join(file))
                    .unwrap_or_default()
                    .trim()
                    .to_owned()
            };
            // Do not require `operstate` to be "up", because some drivers report "unknown". A Wi-Fi interface reports
            // "dormant" until it has authenticated.
            let is_connected = read("carrier") == "1" && read("operstate") != "dormant";
            let since = is_connected.then(|| before.get(&name).copied().unwrap_or_else(Instant::now));
            self.connected.extend(since.map(|since| (name.clone(), since)));
            interfaces.push(Interface {
                name,
                mac: read("address"),
                is_settled: since.is_some_and(|since| since.elapsed() >= SETTLE_TIME),
            });
        }
        interfaces
    }
}

/// Writes `content` to an in-memory file for the node to read, or removes the file if `content` is `None`.
fn publish(path: &str, content: Option<String>) {
    let path = Path::new("/").join(path);
    if fs::read_to_string(&path).ok() == content {
        return;
    }
    let written = match content {
        Some(content) => write_atomically(&path, &content),
        None => fs::remove_file(&path),
    };
    if let Err(error) = written {
        eprintln!("cannot update {}: {error}", path.display());
    }
}
