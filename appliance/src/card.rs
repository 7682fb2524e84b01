//! Reads the card's settings for the system: the table `[card]` of `bramble.toml`. Text in, settings and complaints
//! out.
//!
//! - [`split`]: separates the node's lines from the system's.
//! - [`read`]: reads the system's lines.
//! - `countries`: those with known rules for Wi-Fi.
//! - `values`: checks countries, time zones and keys, wherever they are written.
//!
//! Not here: the node's own settings in the same file (`api::settings`), Imager's files (`imager`).

mod countries;
mod parts;
mod reader;
#[cfg(test)]
mod tests;
pub(crate) mod values;

pub use parts::split;
pub use reader::read;
pub use values::ssh_keys;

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
}

/// A Wi-Fi network.
#[derive(Clone, PartialEq, Eq)]
pub struct Wifi {
    /// Whether it does not broadcast its name.
    pub ssid: Vec<u8>,
    /// 8 to 63 characters, or 64 hexadecimal digits; none for an open network.
    pub password: Option<String>,
    /// Whether it does not say its name.
    pub hidden: bool,
}

impl std::fmt::Debug for Wifi {
    /// Without the password.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Wifi")
            .field("ssid", &String::from_utf8_lossy(&self.ssid))
            .finish_non_exhaustive()
    }
}

impl Wifi {
    /// A network with a valid name and password. An empty password means none, and an open network.
    ///
    /// # Errors
    /// The mistake, in words.
    pub fn new(ssid: Vec<u8>, password: Option<String>, hidden: bool) -> Result<Self, String> {
        if !(1..=32).contains(&ssid.len()) {
            return Err(
                "the network name (ssid) must be 1 to 32 characters long; accented and non-Latin letters \
                 count as two to four each"
                    .to_owned(),
            );
        }
        let password = password.filter(|password| !password.is_empty());
        if let Some(password) = &password {
            let printable = password.bytes().all(|byte| (b' '..=b'~').contains(&byte));
            let key = password.len() == 64 && password.bytes().all(|byte| byte.is_ascii_hexdigit());
            if !(key || printable && (8..=63).contains(&password.len())) {
                return Err("the password must be 8 to 63 characters long, without accents".to_owned());
            }
        }
        Ok(Self {
            ssid,
            password,
            hidden,
        })
    }
}
