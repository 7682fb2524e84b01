//! The `watch` command of `bramble-firstboot`: keeps the status text up to date on the screen and in a status file.

mod network;
mod supplicant;

use std::{
    fs,
    io::{self, Read, Write},
    net::{IpAddr, SocketAddr, TcpStream},
    path::Path,
    time::{Duration, Instant},
};

use appliance::{
    apply::{Applied, HOSTS},
    status::{Address, Portal, Status},
};
use if_addrs::IfAddr;

use crate::{NOTE, applied, make_parent, run, write_atomically};

/// The file with the node's message for the screen. The node's systemd unit uses the same path.
const SIGN_FILE: &str = "/run/bramble/sign";
/// The file in which the node reports the bramble's current name.
const NAME_FILE: &str = "/run/bramble/sign.name";
/// The interval between checks of the addresses and the node. It is short, because someone may be waiting at the
/// screen.
const POLL_INTERVAL: Duration = Duration::from_secs(5);
/// How long a state must last before it is written to the card. This skips transient states, such as a change of
/// leader.
const WRITE_DELAY: Duration = Duration::from_secs(30);

pub(crate) fn watch() -> io::Result<()> {
    let applied = applied();
    let mut shown = None;
    let mut changed_at = Instant::now();
    let mut written = None;
    let mut has_responded = false;
    let mut network = network::Observer::new();
    loop {
        let addresses = addresses();
        let (wifi, fixed) = network.check(&applied, &addresses);
        let is_responding = portal_responds();
        has_responded |= is_responding;
        let status = Status {
            board: fs::read_to_string("/proc/device-tree/model")
                .map_or_else(|_| "a Pi".to_owned(), |text| text.trim_matches('\0').to_owned()),
            hostname: fs::read_to_string("/proc/sys/kernel/hostname")
                .unwrap_or_default()
                .trim()
                .to_owned(),
            portal: applied.portal.clone(),
            name_notes: Vec::new(),
            addresses,
            wifi,
            fixed,
            containers: applied.containers,
            portal_state: match (is_responding, has_responded) {
                (true, _) => Portal::Ready,
                (false, true) => Portal::Unresponsive,
                (false, false) => Portal::Starting,
            },
            screen_message: fs::read_to_string(SIGN_FILE)
                .unwrap_or_default()
                .trim()
                .to_owned(),
            card_problems: applied
                .complaints
                .iter()
                .cloned()
                .chain(missing_interfaces(&applied))
                .collect(),
        };
        let status = status.with_name(&fs::read_to_string(NAME_FILE).unwrap_or_default());
        update_hosts(&applied.hosts(&status.portal));
        let text = status.text();
        if shown.as_ref().map(Status::text).as_ref() != Some(&text) {
            changed_at = Instant::now();
        }
        if shown.as_ref() != Some(&status) {
            show_on_screen(&status);
            shown = Some(status);
        }
        if written.as_ref() != Some(&text) && (written.is_none() || changed_at.elapsed() >= WRITE_DELAY) {
            if let Err(error) = write_atomically(Path::new(NOTE), &text) {
                eprintln!("cannot write {NOTE}: {error}");
            }
            written = Some(text);
        }
        network.wait(POLL_INTERVAL);
    }
}

/// Reports an `interfaces` setting that leaves the node without a network.
fn missing_interfaces(applied: &Applied) -> Option<String> {
    let exists = |name: &String| Path::new("/sys/class/net").join(name).exists();
    let names = &applied.interfaces;
    (!names.is_empty() && !names.iter().any(exists)).then(|| {
        format!(
            "bramble.toml: interfaces lists {}, which this Pi does not have: use eth0 or wlan0, or remove the line",
            names.join(", ")
        )
    })
}

/// Updates the hosts file, so that the access point resolves the bramble's current name.
fn update_hosts(hosts: &str) {
    let path = Path::new("/").join(HOSTS);
    if fs::read_to_string(&path).is_ok_and(|current| current != hosts)
        && let Err(error) = write_atomically(&path, hosts)
    {
        eprintln!("cannot write {}: {error}", path.display());
    }
}

fn show_on_screen(status: &Status) {
    let screen = Path::new("/run/issue.d/bramble.issue");
    let shown = make_parent(screen)
        .and_then(|()| fs::write(screen, status.screen()))
        // agetty reads the file only at start-up and on reload.
        .and_then(|()| run("agetty", &["--reload"]));
    if let Err(error) = shown {
        eprintln!("cannot write to the screen: {error}");
    }
}

fn addresses() -> Vec<Address> {
    let mut found: Vec<Address> = if_addrs::get_if_addrs()
        .unwrap_or_default()
        .into_iter()
        .filter(|interface| !interface.is_loopback() && is_physical(&interface.name))
        .map(|interface| Address {
            ip: interface.ip(),
            prefix: match &interface.addr {
                IfAddr::V4(v4) => v4.prefixlen,
                IfAddr::V6(v6) => v6.prefixlen,
            },
            is_wifi: interface.name == "wlan0",
        })
        .filter(|address| match address.ip {
            IpAddr::V4(_) => true,
            // Link-local addresses need a zone, which browsers do not accept.
            IpAddr::V6(ip) => !ip.is_unicast_link_local(),
        })
        .collect();
    found.sort_by_key(|address| match address.ip {
        IpAddr::V4(v4) => (v4.is_link_local(), address.ip),
        IpAddr::V6(_) => (true, address.ip),
    });
    found.dedup();
    found
}

/// Returns whether the interface is Ethernet or Wi-Fi, rather than a virtual Docker interface.
fn is_physical(name: &str) -> bool {
    Path::new("/sys/class/net").join(name).join("device").exists()
}

fn portal_responds() -> bool {
    let probe = || -> io::Result<bool> {
        let timeout = Duration::from_secs(2);
        let mut stream = TcpStream::connect_timeout(&SocketAddr::from(([127, 0, 0, 1], 8080)), timeout)?;
        stream.set_read_timeout(Some(timeout))?;
        stream.write_all(b"GET /healthz HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n")?;
        let mut head = [0; 12];
        stream.read_exact(&mut head)?;
        Ok(head.starts_with(b"HTTP/1.1 200"))
    };
    probe().unwrap_or(false)
}
