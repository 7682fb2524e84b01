//! Parses the system settings, which are in the `[card]` table of `bramble.toml`.
//!
//! - [`read`]: returns the valid settings and any problems.
//! - `wifi`, `network` and `certificate`: network settings and their validation.
//! - `countries`: the countries with known Wi-Fi regulations.
//! - `values`: validates countries, time zones and SSH keys from any file.
//!
//! The node's settings in the same file are parsed by `api::settings::file`, and Imager's files by `imager`.

mod certificate;
mod countries;
mod network;
mod reader;
#[cfg(test)]
mod tests;
pub(crate) mod values;
mod wifi;

pub use certificate::Certificate;
#[cfg(test)]
pub(crate) use certificate::TEST_CERTIFICATE;
pub(crate) use network::is_mac;
pub use network::{FixedAddress, Network};
pub use reader::read;
pub use values::ssh_keys;
pub use wifi::{Enterprise, EnterpriseFields, Method, Wifi};

/// Maximum size of a settings file. Readers take one byte more, so that an oversized file is detected.
pub const MAX_FILE_BYTES: usize = 64 * 1024;

/// The operating system settings from the SD card. `None` and empty lists mean "not set".
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Card {
    /// Wi-Fi networks to join. The first suitable one in range is used.
    pub wifi: Vec<Wifi>,
    /// A Wi-Fi network to create, for schools whose own network isolates its clients.
    pub access_point: Option<Wifi>,
    /// The two-letter country code. Without it, Wi-Fi uses only channels that are allowed worldwide.
    pub country: Option<String>,
    /// The time zone, such as `Europe/London`.
    pub time_zone: Option<String>,
    /// Public keys that may sign in as root over SSH. SSH is disabled if there are none.
    pub ssh_keys: Vec<String>,
    /// The first two octets of the /16 address range for containers.
    pub container_addresses: Option<[u8; 2]>,
    /// Time servers, fixed addresses, DNS servers and the proxy.
    pub network: Network,
}
