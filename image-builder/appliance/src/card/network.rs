//! The card's settings for managed networks: time servers, fixed addresses, DNS servers and a proxy.

use std::{
    fmt,
    net::{IpAddr, Ipv4Addr},
};

use api::settings::proxy::{Exception, Proxy, is_host_name};

use super::Certificate;

/// The network settings. `None` and empty mean "not set".
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Network {
    /// NTP servers, by name or address.
    pub time_servers: Vec<String>,
    /// The fixed address of the Pi that boots from this card. An entry for that Pi in `addresses` takes precedence.
    pub address: Option<FixedAddress>,
    /// Fixed addresses for individual Pis. Each Pi is identified by its name, serial number or MAC address, in lower
    /// case.
    pub addresses: Vec<(String, FixedAddress)>,
    /// The default gateway for Pis with a fixed address.
    pub gateway: Option<Ipv4Addr>,
    /// DNS servers, which replace those from DHCP.
    pub dns_servers: Vec<IpAddr>,
    /// The proxy for Docker and the node.
    pub proxy: Option<Proxy>,
    /// Hosts that bypass the proxy, in addition to local ones.
    pub proxy_exceptions: Vec<Exception>,
    /// The certificate authority of a proxy or filter that inspects HTTPS.
    pub proxy_ca: Option<Certificate>,
}

/// An IPv4 address with the length of its network prefix.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FixedAddress {
    /// The address.
    pub ip: Ipv4Addr,
    /// The prefix length, from 8 to 30 bits.
    prefix: u8,
}

impl FixedAddress {
    /// Parses an address such as `192.168.1.21/24`.
    ///
    /// # Errors
    /// If the address is malformed or reserved. The message includes the fix.
    pub fn parse(text: &str) -> Result<Self, String> {
        let parsed = text.split_once('/').and_then(|(ip, prefix)| {
            Some(Self {
                ip: ip.parse().ok()?,
                prefix: prefix.parse().ok().filter(|prefix| (8..=30).contains(prefix))?,
            })
        });
        let address = parsed.ok_or_else(|| {
            format!(
                "\"{text}\" must be an IPv4 address with its prefix length, such as 192.168.1.21/24 for the \
                 subnet mask 255.255.255.0"
            )
        })?;
        if address.has_host(address.ip) && matches!(address.ip.octets()[0], 1..=126 | 128..=223) {
            Ok(address)
        } else {
            Err(format!(
                "{text} is reserved and cannot be assigned to a Pi: choose another address"
            ))
        }
    }

    /// Whether `gateway` is another host in this address's network.
    pub fn can_use(self, gateway: Ipv4Addr) -> bool {
        gateway != self.ip && self.has_host(gateway)
    }

    fn has_host(self, ip: Ipv4Addr) -> bool {
        let hosts = u32::MAX >> self.prefix;
        let first = self.ip.to_bits() & !hosts;
        (first + 1..first | hosts).contains(&ip.to_bits())
    }
}

impl fmt::Display for FixedAddress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.ip, self.prefix)
    }
}

impl Network {
    /// Sets `key` to `text`, or appends `text` if the setting is a list.
    ///
    /// # Errors
    /// If the value is invalid. The message includes the fix, but not the setting's name.
    pub fn set(&mut self, key: &str, text: &str) -> Result<(), String> {
        match key {
            "time_servers" if is_host_name(text) || text.parse::<IpAddr>().is_ok() => {
                self.time_servers.push(text.to_owned());
            }
            "time_servers" => {
                return Err(format!(
                    "\"{text}\" must be one host name or address, such as ntp.example.org"
                ));
            }
            "address" => self.address = Some(FixedAddress::parse(text)?),
            "gateway" => self.gateway = Some(text.parse().map_err(|_| not_an_address(text))?),
            "dns_servers" => self
                .dns_servers
                .push(text.parse().map_err(|_| not_an_address(text))?),
            "proxy" => self.proxy = Some(text.parse::<Proxy>()?),
            "proxy_exceptions" => self.proxy_exceptions.push(text.parse::<Exception>()?),
            _ => match Certificate::parse(text)? {
                Certificate::System => {
                    return Err("the system's authorities are always trusted: remove the line".to_owned());
                }
                certificate => self.proxy_ca = Some(certificate),
            },
        }
        Ok(())
    }

    /// Adds an entry to `addresses`.
    ///
    /// # Errors
    /// If the entry is invalid, or repeats a Pi or an address. The message includes the fix.
    pub fn assign(&mut self, pi: &str, address: &str) -> Result<(), String> {
        let mut pi = pi.trim().to_ascii_lowercase();
        // Windows writes MAC addresses with hyphens.
        if is_mac(&pi.replace('-', ":")) {
            pi = pi.replace('-', ":");
        } else if pi.is_empty()
            || !pi
                .bytes()
                .all(|byte| byte.is_ascii_alphanumeric() || byte == b'-')
        {
            return Err(format!(
                "\"{pi}\" must be a Pi's name, serial number or MAC address"
            ));
        }
        let address = FixedAddress::parse(address.trim())?;
        for (other, assigned) in &self.addresses {
            if *other == pi {
                return Err(format!("{pi} is listed twice: remove one of the entries"));
            }
            if assigned.ip == address.ip {
                return Err(format!(
                    "{} is already assigned to {other}: give {pi} another address",
                    address.ip
                ));
            }
        }
        self.addresses.push((pi, address));
        Ok(())
    }

    /// Returns the conflicts between settings, each with the key that the user should correct. `is_written` reports
    /// whether the file contains a key, so that an invalid value is not also reported as missing.
    pub(super) fn conflicts(&self, is_written: impl Fn(&str) -> bool) -> Vec<(&'static str, String)> {
        let mut conflicts = Vec::new();
        if let Some(gateway) = self.gateway {
            let listed = self.addresses.iter().map(|(_, address)| address);
            if let Some(address) = listed
                .chain(&self.address)
                .find(|address| !address.can_use(gateway))
            {
                let problem = format!(
                    "{gateway} is not another device in the network of {address}: correct one of them"
                );
                conflicts.push(("gateway", problem));
            } else if !is_written("address") && !is_written("addresses") {
                let problem = "it applies only to a fixed address: set address or addresses, or remove it";
                conflicts.push(("gateway", problem.to_owned()));
            }
        }
        if !self.proxy_exceptions.is_empty() && !is_written("proxy") {
            let problem = "they have no effect without a proxy: set proxy, or remove them";
            conflicts.push(("proxy_exceptions", problem.to_owned()));
        }
        conflicts
    }
}

fn not_an_address(text: &str) -> String {
    format!("\"{text}\" must be one IP address, such as 192.168.1.1")
}

/// Whether `text` is a MAC address with colons.
pub(crate) fn is_mac(text: &str) -> bool {
    let is_byte = |part: &str| part.len() == 2 && part.bytes().all(|byte| byte.is_ascii_hexdigit());
    text.len() == 17 && text.split(':').all(is_byte)
}
