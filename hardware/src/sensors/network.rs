//! Reads the state of the physical network interfaces.

use std::{collections::BTreeMap, fs, path::Path};

use crate::files;

/// An Ethernet or Wi-Fi interface.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Link {
    /// The interface name, such as `eth0` or `wlan0`.
    pub name: String,
    /// The interface type, with its speed or signal strength.
    pub kind: LinkKind,
    /// Whether the interface is connected.
    pub up: bool,
    /// Whether the default route uses this interface.
    pub default_route: bool,
}

/// The type of a network interface, with its speed or signal strength.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LinkKind {
    /// An Ethernet port.
    Wired {
        /// The negotiated speed in Mbit/s, or `None` if no cable is connected.
        speed_mbit: Option<u32>,
    },
    /// A Wi-Fi adapter.
    Wifi {
        /// The signal strength in dBm, where -50 is strong and -80 is barely usable.
        signal_dbm: Option<i32>,
    },
}

pub(super) fn links(root: &Path) -> Vec<Link> {
    let signals = signals(&fs::read_to_string(root.join("proc/net/wireless")).unwrap_or_default());
    let default = default_route(&fs::read_to_string(root.join("proc/net/route")).unwrap_or_default());
    files::entries(&root.join("sys/class/net"))
        .into_iter()
        // Bridges, tunnels and the loopback have no device behind them.
        .filter(|(_, link)| link.join("device").exists())
        .map(|(name, link)| Link {
            kind: if link.join("wireless").exists() || link.join("phy80211").exists() {
                LinkKind::Wifi {
                    signal_dbm: signals.get(&name).copied(),
                }
            } else {
                LinkKind::Wired {
                    // The kernel reports -1 if no cable is connected.
                    speed_mbit: files::number::<u32>(&link.join("speed")).filter(|speed| *speed > 0),
                }
            },
            up: is_connected(
                files::text(&link.join("operstate")).as_deref(),
                files::text(&link.join("carrier")).as_deref(),
            ),
            default_route: default.as_deref() == Some(name.as_str()),
            name,
        })
        .collect()
}

/// Parses the signal levels in `/proc/net/wireless`. In `wlan0: 0000 54. -56. -256 0 …`, the level is -56 dBm.
fn signals(text: &str) -> BTreeMap<String, i32> {
    let signal = |line: &str| -> Option<(String, i32)> {
        let (name, rest) = line.split_once(':')?;
        let level = rest.split_whitespace().nth(2)?.trim_end_matches('.');
        let dbm = level.parse().ok().filter(|dbm| (-120..0).contains(dbm))?;
        Some((name.trim().to_owned(), dbm))
    };
    text.lines().filter_map(signal).collect()
}

/// Returns the interface of the default route with the lowest metric.
fn default_route(text: &str) -> Option<String> {
    text.lines()
        .skip(1)
        .filter_map(|line| {
            let fields: Vec<&str> = line.split_whitespace().collect();
            let [link, "00000000", _, _, _, _, metric, "00000000", ..] = fields[..] else {
                return None;
            };
            Some((metric.parse::<u32>().ok()?, link.to_owned()))
        })
        .min()
        .map(|(_, link)| link)
}

/// Returns whether a link works. Some USB adapters never report their state, but they do report a carrier.
fn is_connected(state: Option<&str>, carrier: Option<&str>) -> bool {
    matches!((state, carrier), (Some("up"), _) | (Some("unknown"), Some("1")))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::board::tests::tree;

    #[test]
    fn only_physical_network_interfaces_are_listed() {
        let root = tree(&[
            ("sys/class/net/lo/operstate", "unknown\n"),
            ("sys/class/net/docker0/operstate", "up\n"),
            ("sys/class/net/eth0/device/uevent", ""),
            ("sys/class/net/eth0/operstate", "up\n"),
            ("sys/class/net/eth0/speed", "100\n"),
            ("sys/class/net/wlan0/device/uevent", ""),
            ("sys/class/net/wlan0/wireless/x", ""),
            ("sys/class/net/wlan0/operstate", "up\n"),
            (
                "proc/net/wireless",
                "Inter-| sta-|   Quality        |   Discarded packets\n face | tus | link level noise |  nwid\n wlan0: 0000   54.  -56.  -256        0\n",
            ),
            (
                "proc/net/route",
                "Iface\tDestination\tGateway \tFlags\tRefCnt\tUse\tMetric\tMask\n\
                 wlan0\t00000000\t0101A8C0\t0003\t0\t0\t600\t00000000\t0\t0\t0\n\
                 eth0\t00000000\t0101A8C0\t0003\t0\t0\t100\t00000000\t0\t0\t0\n\
                 eth0\t0001A8C0\t00000000\t0001\t0\t0\t0\t00FFFFFF\t0\t0\t0\n",
            ),
        ]);
        assert_eq!(
            links(root.path()),
            [
                Link {
                    name: "eth0".to_owned(),
                    kind: LinkKind::Wired {
                        speed_mbit: Some(100)
                    },
                    up: true,
                    default_route: true,
                },
                Link {
                    name: "wlan0".to_owned(),
                    kind: LinkKind::Wifi {
                        signal_dbm: Some(-56)
                    },
                    up: true,
                    default_route: false,
                },
            ]
        );
    }

    #[test]
    fn unplugged_port_has_no_speed() {
        let root = tree(&[
            ("sys/class/net/eth0/device/uevent", ""),
            ("sys/class/net/eth0/operstate", "down\n"),
            ("sys/class/net/eth0/speed", "-1\n"),
        ]);
        let link = &links(root.path())[0];
        assert_eq!(
            (link.kind, link.up),
            (LinkKind::Wired { speed_mbit: None }, false)
        );
    }

    #[test]
    fn link_in_unknown_state_is_connected_if_carrier_is_detected() {
        assert!(is_connected(Some("unknown"), Some("1")));
        assert!(!is_connected(Some("unknown"), Some("0")));
        assert!(!is_connected(Some("dormant"), Some("1")));
    }
}
