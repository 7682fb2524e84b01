//! Writes the configuration for addresses, DNS, time servers and the proxy.

use std::{fmt::Write as _, net::Ipv4Addr};

use api::{
    settings::proxy::{EXCEPTIONS_VARIABLE, Exception, PROXY_VARIABLE},
    text::hex,
};
use sha1::{Digest, Sha1};

use super::CardInput;
use crate::card::{Card, Certificate, FixedAddress, Network, is_mac};

/// The directory of additional certificate authorities. Docker's systemd unit refers to the same path.
const AUTHORITIES: &str = "run/bramble/authorities";

/// The system's certificate authorities.
pub(super) const SYSTEM_AUTHORITIES: &str = "/etc/ssl/certs/ca-certificates.crt";

const CABLE: &str = include_str!("../../files/usr/lib/systemd/network/80-bramble.network");
const WIFI: &str = include_str!("../../files/usr/lib/systemd/network/81-bramble-wifi.network");

/// A fixed address for one network interface. It applies only if this Pi has that interface.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Assignment {
    /// The interface's name or MAC address.
    pub interface: String,
    pub address: FixedAddress,
}

/// Returns the fixed-address assignments for the Pi with these `names`. Each interface uses the first assignment that
/// matches it. MAC addresses are left for networkd to match, because interfaces may appear after the card's settings
/// have been applied.
pub(super) fn assignments(card: &Card, serial: &str, names: &[&str]) -> Vec<Assignment> {
    let listed = &card.network.addresses;
    let serial = serial.to_ascii_lowercase();
    // Match a suffix, because printed labels and the bootloader show only the serial number's last eight digits.
    let by_serial = listed
        .iter()
        .find(|(pi, _)| pi.len() >= 8 && serial.ends_with(pi.as_str()));
    let by_name = || {
        names
            .iter()
            .find_map(|name| listed.iter().find(|(pi, _)| pi == name))
    };
    let own = by_serial.or_else(by_name).map(|(_, address)| *address);
    let joins_wifi = !card.wifi.is_empty() && card.access_point.is_none();
    let interface = if joins_wifi { "wlan0" } else { "eth0" };
    let by_mac = listed.iter().filter(|(pi, _)| is_mac(pi)).cloned();
    by_mac
        .chain(
            own.or(card.network.address)
                .map(|address| (interface.to_owned(), address)),
        )
        .map(|(interface, address)| Assignment { interface, address })
        .collect()
}

/// Returns the paths and contents of the world-readable configuration files.
pub(super) fn files(
    network: &Network,
    assignments: &[Assignment],
    input: &CardInput,
) -> Vec<(String, String)> {
    let mut files = Vec::new();
    for name in ["80-bramble", "81-bramble-wifi"] {
        let text = common(network, &input.serial, name == "81-bramble-wifi");
        if !text.is_empty() {
            files.push((format!("run/systemd/network/{name}.network.d/50-card.conf"), text));
        }
    }
    for (number, assignment) in assignments.iter().enumerate() {
        let path = format!("run/systemd/network/20-fixed-{number:04}.network");
        files.push((path, fixed(network, assignment, &input.serial)));
    }
    if !network.time_servers.is_empty() {
        files.push((
            "run/systemd/timesyncd.conf.d/60-card.conf".to_owned(),
            format!("[Time]\nNTP={}\n", network.time_servers.join(" ")),
        ));
    }
    if let Some(Certificate::Pem(text)) = &network.proxy_ca {
        files.push((format!("{AUTHORITIES}/proxy.crt"), text.clone()));
    }
    files
}

/// Returns the settings that apply with and without DHCP.
fn common(network: &Network, serial: &str, is_wifi: bool) -> String {
    let mut text = String::new();
    if !serial.is_empty() {
        _ = writeln!(
            text,
            "[Network]\nIPv4LLStartAddress={}",
            link_local(serial, is_wifi)
        );
    }
    if !network.dns_servers.is_empty() {
        text += "[Network]\n";
        for server in &network.dns_servers {
            _ = writeln!(text, "DNS={server}");
        }
        text += "[DHCPv4]\nUseDNS=no\n[DHCPv6]\nUseDNS=no\n[IPv6AcceptRA]\nUseDNS=no\n";
    }
    text
}

/// Returns the networkd configuration for a fixed address. It extends the default configuration, so that mDNS and the
/// link-local address keep working. networkd checks that the address is free, so a Pi with a cloned card cannot take
/// another Pi's address.
fn fixed(network: &Network, Assignment { interface, address }: &Assignment, serial: &str) -> String {
    let (base, matched, metric) = match interface.as_str() {
        "eth0" => (CABLE, "Name=eth0".to_owned(), 100),
        "wlan0" => (WIFI, "Name=wlan0".to_owned(), 600),
        mac => (CABLE, format!("Type=wlan\nMACAddress={mac}"), 100),
    };
    let mut text = format!(
        "{base}\n{}[Match]\n{matched}\n[Network]\nDHCP=no\n[Address]\nAddress={address}\n\
         DuplicateAddressDetection=ipv4\nRouteMetric={metric}\n",
        common(network, serial, interface == "wlan0")
    );
    if let Some(gateway) = network.gateway.filter(|gateway| address.can_use(*gateway)) {
        _ = writeln!(text, "[Route]\nGateway={gateway}\nMetric={metric}");
        if network.dns_servers.is_empty() {
            _ = writeln!(text, "[Network]\nDNS={gateway}");
        }
    }
    text
}

fn digest(serial: &str, purpose: &str) -> [u8; 20] {
    Sha1::digest(format!("{purpose} {serial}")).into()
}

/// Returns a stable link-local address to try first. networkd's own choice would depend on the machine ID, which
/// changes at each boot.
fn link_local(serial: &str, is_wifi: bool) -> Ipv4Addr {
    let [third, fourth, ..] = digest(serial, if is_wifi { "wifi" } else { "cable" });
    // RFC 3927 reserves the first and last 256 addresses.
    Ipv4Addr::new(169, 254, 1 + third % 254, 1 + fourth % 254)
}

/// Returns a locally administered MAC address for a Wi-Fi chip that has no unique address.
pub fn wifi_mac(serial: &str) -> String {
    let bytes = digest(serial, "mac").into_iter().take(5);
    bytes.fold("02".to_owned(), |text, byte| format!("{text}:{}", hex(&[byte])))
}

/// Returns the node's environment variables, which may contain the proxy's password.
pub(super) fn environment(network: &Network) -> String {
    let mut text = String::new();
    if let Some(proxy) = &network.proxy {
        _ = writeln!(text, "{PROXY_VARIABLE}={}", proxy.secret_url());
        _ = writeln!(
            text,
            "{EXCEPTIONS_VARIABLE}={}",
            joined(network.proxy_exceptions.iter().cloned())
        );
    }
    if network.proxy_ca.is_some() {
        // List the system's certificates too, because setting either variable disables the default certificate
        // locations.
        _ = writeln!(
            text,
            "SSL_CERT_FILE={SYSTEM_AUTHORITIES}\nSSL_CERT_DIR=/{AUTHORITIES}"
        );
    }
    text
}

/// Returns the proxy's line for Docker's `daemon.json`, which may contain the password.
pub(super) fn docker_proxies(network: &Network) -> String {
    let Some(proxy) = &network.proxy else {
        return String::new();
    };
    let url = proxy.secret_url();
    let direct = joined(Exception::built_in().chain(network.proxy_exceptions.iter().cloned()));
    format!(
        "  \"proxies\": {{\"http-proxy\": \"{url}\", \"https-proxy\": \"{url}\", \"no-proxy\": \"{direct}\"}},\n"
    )
}

fn joined(exceptions: impl Iterator<Item = Exception>) -> String {
    let texts: Vec<String> = exceptions.map(|exception| exception.to_string()).collect();
    texts.join(",")
}

#[cfg(test)]
mod tests;
