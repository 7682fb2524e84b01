//! The network rights that an admin can grant an app (docs/apps/network.md).

use std::net::Ipv4Addr;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{Message, message};

/// The device through which programs create tunnels.
pub const TUN_DEVICE: &str = "/dev/net/tun";

/// The path prefix on the node-to-node port, followed by an IPv4 address. `GET` fails if a device on the node's network
/// uses that address.
pub const ADDRESS_PREFIX: &str = "/v1/apps/addresses/";

/// A right that a Compose file can ask for, but only an admin can grant. An app has at most one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum NetworkRight {
    /// `/dev/net/tun`, `NET_ADMIN` and `NET_RAW` inside the app's own network.
    Tunnel,
    /// An address of its own on the Pi's network, without `NET_ADMIN` or `NET_RAW`.
    HomeNetwork,
}

impl NetworkRight {
    /// Returns the right's name.
    pub fn title(self) -> Message {
        match self {
            Self::Tunnel => message!("apps.right-tunnel", "Tunnel"),
            Self::HomeNetwork => message!("apps.right-home-network", "Home network"),
        }
    }

    /// Says what granting the right exposes.
    pub fn exposes(self) -> Message {
        match self {
            Self::Tunnel => message!(
                "apps.tunnel-exposes",
                "The app can run a VPN, so anyone whom it lets in can reach your whole network, including the portal's sign-in page."
            ),
            Self::HomeNetwork => message!(
                "apps.home-network-exposes",
                "The app becomes a device on your network, so it sees the other devices' announcements, and they can reach every port that it opens."
            ),
        }
    }
}

/// A granted right. Also the body of PUT `/api/v1/apps/{name}/grant`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Grant {
    /// The right.
    pub right: NetworkRight,
    /// For `home_network`, the app's address. It must be one that the router does not hand out.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub address: Option<Ipv4Addr>,
}
