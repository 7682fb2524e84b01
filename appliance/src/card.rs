//! Reads the card's settings for the system: the table `[card]` of `bramble.toml`. Text in, settings and complaints
//! out.
//!
//! - [`read`]: reads the system's lines.
//! - `wifi`, `network` and `certificate`: the settings for networks, and their checks.
//! - `countries`: those with known rules for Wi-Fi.
//! - `values`: checks countries, time zones and keys, wherever they are written.
//!
//! Not here: the node's own settings in the same file (`api::settings::file`), Imager's files (`imager`).

mod certificate;
mod countries;
mod network;
mod reader;
#[cfg(test)]
mod tests;
pub(crate) mod values;
mod wifi;

#[cfg(test)]
pub(crate) use certificate::A_CERTIFICATE;
pub use certificate::Certificate;
pub(crate) use network::is_mac;
pub use network::{FixedAddress, Network};
pub use reader::read;
pub use values::ssh_keys;
pub use wifi::{Enterprise, EnterpriseFields, Method, Wifi};

/// The card's settings for the system. `None` and empty mean "not set".
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Card {
    /// Wi-Fi networks to join; the first suitable one in reach is used.
    pub wifi: Vec<Wifi>,
    /// A Wi-Fi network to create, for schools whose own keeps its clients apart.
    pub access_point: Option<Wifi>,
    /// Two letters; without it Wi-Fi is limited to what is allowed everywhere.
    pub country: Option<String>,
    /// As in `Europe/London`.
    pub time_zone: Option<String>,
    /// Public keys that may sign in by ssh, as root. Without one, ssh is off.
    pub ssh_keys: Vec<String>,
    /// Address range of containers: a /16.
    pub container_addresses: Option<[u8; 2]>,
    /// Time servers, fixed addresses, DNS servers and the proxy.
    pub network: Network,
}
