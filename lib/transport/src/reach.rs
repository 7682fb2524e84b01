//! Opens TCP connections to peers. An IPv6 link-local address reported by another node has no scope, because interface
//! numbers differ between machines. Such an address is therefore tried on every local interface.

use std::{
    fs, io,
    net::{SocketAddr, SocketAddrV6},
    path::Path,
};

use futures_util::future::select_ok;
use tokio::net::TcpStream;

/// Maximum number of interfaces on which an address is tried.
const MAX_INTERFACES: usize = 16;

/// The kernel's list of interfaces.
const INTERFACES_DIR: &str = "/sys/class/net";

/// Connects to `address`. Using the first interface that connects is safe, because the peer is authenticated later.
pub(crate) async fn connect(address: SocketAddr) -> io::Result<TcpStream> {
    match address {
        SocketAddr::V6(v6) if is_unscoped_link_local(&v6) => {
            let candidates = on_each_interface(v6, &interfaces(Path::new(INTERFACES_DIR)));
            if candidates.is_empty() {
                return TcpStream::connect(address).await;
            }
            let attempts = candidates
                .into_iter()
                .map(|address| Box::pin(TcpStream::connect(address)));
            select_ok(attempts).await.map(|(stream, _)| stream)
        }
        address => TcpStream::connect(address).await,
    }
}

fn is_unscoped_link_local(address: &SocketAddrV6) -> bool {
    address.ip().is_unicast_link_local() && address.scope_id() == 0
}

fn on_each_interface(address: SocketAddrV6, indices: &[u32]) -> Vec<SocketAddr> {
    let with_scope = |index: &u32| SocketAddrV6::new(*address.ip(), address.port(), 0, *index);
    indices.iter().map(with_scope).map(SocketAddr::V6).collect()
}

/// Returns the indices of the interfaces that are up, excluding loopback.
fn interfaces(root: &Path) -> Vec<u32> {
    let entries = fs::read_dir(root).into_iter().flatten().flatten();
    let up = entries.filter_map(|entry| {
        let read = |file: &str| fs::read_to_string(entry.path().join(file)).ok();
        let is_up = read("operstate").is_some_and(|state| matches!(state.trim(), "up" | "unknown"));
        let index = read("ifindex")?.trim().parse().ok()?;
        (is_up && entry.file_name() != "lo").then_some(index)
    });
    let mut up: Vec<u32> = up.collect();
    up.sort_unstable();
    up.truncate(MAX_INTERFACES);
    up
}

#[cfg(test)]
mod tests {
    use super::*;

    fn v6(text: &str) -> SocketAddrV6 {
        text.parse().unwrap()
    }

    #[test]
    fn only_unscoped_link_local_addresses_are_tried_on_every_interface() {
        assert!(is_unscoped_link_local(&v6("[fe80::1]:7443")));
        for address in ["[fe80::1%3]:7443", "[2001:db8::1]:7443", "[::1]:7443"] {
            assert!(!is_unscoped_link_local(&v6(address)), "{address}");
        }
        let candidates = on_each_interface(v6("[fe80::1]:7443"), &[2, 5]);
        let actual: Vec<_> = candidates.iter().map(ToString::to_string).collect();
        assert_eq!(actual, ["[fe80::1%2]:7443", "[fe80::1%5]:7443"]);
    }

    #[test]
    fn down_and_loopback_interfaces_are_skipped() {
        let root = tempfile::tempdir().unwrap();
        for (name, index, state) in [
            ("lo", "1", "unknown"),
            ("eth0", "2", "up"),
            ("wlan0", "3", "down"),
            ("usb0", "5", "unknown"),
        ] {
            let folder = root.path().join(name);
            fs::create_dir(&folder).unwrap();
            fs::write(folder.join("ifindex"), format!("{index}\n")).unwrap();
            fs::write(folder.join("operstate"), format!("{state}\n")).unwrap();
        }
        assert_eq!(interfaces(root.path()), [2, 5]);
        assert_eq!(interfaces(&root.path().join("none")), [] as [u32; 0]);
    }
}
