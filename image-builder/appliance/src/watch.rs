//! The `watch` command of `bramble-firstboot`: keeps the status up to date on the screen, the LED and the card.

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
    status::{
        Address, Status, card,
        progress::{Progress, Response},
    },
};
use if_addrs::IfAddr;

use crate::{
    input::applied,
    machine::{CARD, NOTE, board, bootloader, make_parent, run, show_on_light, write_atomically},
};

/// The file with the node's message for the screen. The node's systemd unit uses the same path.
const SIGN_FILE: &str = "/run/bramble/sign";
/// The file in which the node reports the bramble's current name.
const NAME_FILE: &str = "/run/bramble/sign.name";
/// The file that the node's systemd unit touches after each failure.
const CRASH_FILE: &str = "/run/bramble/crashed";
/// The interval between checks of the addresses and the node. It is short, because someone may be waiting at the
/// screen.
const POLL_INTERVAL: Duration = Duration::from_secs(5);

pub(crate) fn watch() -> io::Result<()> {
    let (applied, started) = (applied(), Instant::now());
    let recorded = fs::read(Path::new(CARD).join(card::STATUS.name)).unwrap_or_default();
    let mut recorded = String::from_utf8_lossy(&recorded).into_owned();
    let mut shown = Status::default();
    let mut changed_at = started;
    let mut last_crash = None;
    let mut progress = Progress::default();
    let mut network = network::Observer::new();
    loop {
        let crash = fs::metadata(CRASH_FILE).and_then(|file| file.modified()).ok();
        if std::mem::replace(&mut last_crash, crash) != crash {
            progress.crashed();
        }
        let mut status = observe(&applied, &mut network);
        progress.update(&mut status, check_health(), started.elapsed());
        update_hosts(&applied.hosts(&status.portal));
        let text = status.card_text();
        if shown.card_text() != text {
            changed_at = Instant::now();
        }
        if shown.stage != status.stage {
            show_on_light(status.stage);
        }
        if shown != status {
            show_on_screen(&status);
            shown = status;
        }
        if card::should_write(&recorded, &text, shown.is_final(), changed_at.elapsed()) {
            if let Err(error) = write_atomically(Path::new(NOTE), &text) {
                eprintln!("cannot write {NOTE}: {error}");
            }
            recorded = String::from_utf8_lossy(&card::STATUS.fill(&text)).into_owned();
        }
        network.wait(POLL_INTERVAL);
    }
}

/// Returns the status, except for the parts that [`Progress`] decides.
fn observe(applied: &Applied, network: &mut network::Observer) -> Status {
    let read = |path| fs::read_to_string(path).unwrap_or_default().trim().to_owned();
    let addresses = addresses();
    let (wifi, fixed) = network.check(applied, &addresses);
    let mut interfaces = fs::read_dir("/sys/class/net").into_iter().flatten().flatten();
    let complaints = applied.complaints.iter().cloned();
    let status = Status {
        board: board(),
        bootloader: bootloader(),
        hostname: read("/proc/sys/kernel/hostname"),
        portal: applied.portal.clone(),
        addresses,
        has_ethernet: interfaces.any(|entry| {
            let name = entry.file_name().to_string_lossy().into_owned();
            is_physical(&name) && !name.starts_with("wlan")
        }),
        wifi,
        fixed,
        containers: applied.containers,
        screen_message: read(SIGN_FILE),
        card_problems: complaints.chain(missing_interfaces(applied)).collect(),
        ..Status::default()
    };
    status.with_name(&read(NAME_FILE))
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

fn check_health() -> Response {
    let probe = || -> io::Result<bool> {
        // A node that cannot reach its controllers tries each of them before it responds.
        let timeout = Duration::from_secs(8);
        let mut stream = TcpStream::connect_timeout(&SocketAddr::from(([127, 0, 0, 1], 8080)), timeout)?;
        stream.set_read_timeout(Some(timeout))?;
        stream.write_all(b"GET /healthz HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n")?;
        let mut head = [0; 12];
        stream.read_exact(&mut head)?;
        Ok(head.starts_with(b"HTTP/1.1 200"))
    };
    match probe() {
        Ok(true) => Response::Healthy,
        Ok(false) => Response::Unavailable,
        Err(_) => Response::None,
    }
}
