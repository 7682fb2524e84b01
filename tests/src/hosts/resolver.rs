//! Runs third-party mDNS resolvers on a simulated machine, with Debian's default settings. Each has its own `/run` and
//! resolver files, in a private mount namespace.

use std::{
    fs,
    net::IpAddr,
    process::{Child, Command, Stdio},
};

use super::machine::Machine;
use crate::process::folder_from_script;

/// A resolver, and the IP versions that it uses.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Software {
    /// avahi with libnss-mdns.
    Avahi,
    /// avahi with queries over IPv4 only.
    AvahiOverIpv4,
    /// avahi with queries over IPv6 only.
    AvahiOverIpv6,
    /// avahi that also copies mDNS packets between its interfaces.
    AvahiReflector,
    /// systemd-resolved.
    Resolved,
}

/// A script that gives the resolver daemon a private `/run` and `/etc`. It also maps the daemon's user to root, because
/// after switching users the daemon would no longer be killed when the test exits.
const SETUP_SCRIPT: &str = r#"
mount -t tmpfs tmpfs /run
mkdir -p /run/etc/upper /run/etc/work /run/systemd/netif/links
mount -t overlay overlay -o lowerdir=/etc,upperdir=/run/etc/upper,workdir=/run/etc/work /etc
for user in avahi systemd-resolve; do
  sed -i "/^$user:/d" /etc/passwd /etc/group
  echo "$user:x:0:0::/:/bin/false" >>/etc/passwd
  echo "$user:x:0:" >>/etc/group
done
rm -f /etc/resolv.conf /etc/nsswitch.conf
echo 'nameserver 127.0.0.53' >/etc/resolv.conf
printf 'passwd: files\ngroup: files\nhosts: files %s dns\n' "$NSS" >/etc/nsswitch.conf
"#;

const AVAHI: &str = r#"
sed -e "s/^\[server\]/&\nenable-dbus=no\nhost-name=$NAME/" -e "$EDIT" "$ROOT/etc/avahi/avahi-daemon.conf" >/run/avahi.conf
exec "$ROOT/usr/sbin/avahi-daemon" --file /run/avahi.conf --no-chroot --no-drop-root --no-rlimits
"#;

/// Writes the link file that systemd-networkd would create for `MulticastDNS=yes`.
const RESOLVED: &str = r#"
printf 'ADMIN_STATE=configured\nOPER_STATE=routable\nMDNS=yes\n' >"/run/systemd/netif/links/$(ip -o link show eth0 | cut -d : -f 1)"
SYSTEMD_LOG_TARGET=console exec "$ROOT/usr/lib/systemd/systemd-resolved"
"#;

/// A running resolver. It is stopped when dropped.
#[derive(Debug)]
pub struct Resolver {
    daemon: Child,
    libraries: String,
    log: tempfile::NamedTempFile,
}

impl Resolver {
    /// Starts a resolver and waits until it is ready. avahi publishes `name.local` for its machine.
    pub(super) fn start(machine: &Machine, software: Software, name: &str) -> Self {
        let root = folder_from_script("test-resolvers");
        let libraries = format!("{0}/usr/lib/native:{0}/usr/lib/native/systemd", root.display());
        let edit = match software {
            Software::Avahi | Software::Resolved => "",
            Software::AvahiOverIpv4 => "s/^use-ipv6=yes/use-ipv6=no/",
            Software::AvahiOverIpv6 => "s/^use-ipv4=yes/use-ipv4=no/",
            Software::AvahiReflector => "s/^#enable-reflector=no/enable-reflector=yes/",
        };
        let (script, nss, ready) = match software {
            Software::Resolved => (RESOLVED, "", "Using system hostname"),
            _ => (
                AVAHI,
                "mdns4_minimal [NOTFOUND=return]",
                "Server startup complete",
            ),
        };
        let log = tempfile::NamedTempFile::new().expect("there is a temporary folder");
        let script = format!("{SETUP_SCRIPT}export LD_LIBRARY_PATH={libraries}{script}");
        let daemon = machine
            .command_in_network("unshare")
            .args(["--mount", "--propagation", "private", "sh", "-ec", &script])
            .envs([("NAME", name), ("EDIT", edit), ("NSS", nss)])
            .env("ROOT", root)
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(log.reopen().expect("it was just created"))
            .spawn()
            .expect("`unshare` has started the machine");
        let resolver = Self {
            daemon,
            libraries,
            log,
        };
        wait::until("the resolver to start", || {
            let log = resolver.log();
            if log.contains(ready) { Ok(()) } else { Err(log) }
        });
        resolver
    }

    /// Returns the resolver's log.
    pub fn log(&self) -> String {
        fs::read_to_string(self.log.path()).unwrap_or_default()
    }

    /// Runs a program that uses this resolver. Returns its output if it succeeds.
    pub fn run(&self, program: &str, arguments: &[&str]) -> Option<String> {
        let output = Command::new("nsenter")
            .args([
                "--target",
                &self.daemon.id().to_string(),
                "--net",
                "--mount",
                "--",
            ])
            .args(["env", &format!("LD_LIBRARY_PATH={}", self.libraries), program])
            .args(arguments)
            .output()
            .expect("`nsenter` has started the resolver");
        output
            .status
            .success()
            .then(|| String::from_utf8_lossy(&output.stdout).into_owned())
    }

    /// Returns the first IPv4 address of a name.
    pub fn resolve(&self, name: &str) -> Option<IpAddr> {
        self.run("getent", &["ahostsv4", name])?
            .split_whitespace()
            .next()?
            .parse()
            .ok()
    }

    /// Sends an HTTP request to a bramble by host name. Returns the IP address that responded.
    pub fn visit(&self, name: &str) -> Option<IpAddr> {
        let url = format!("http://{name}:8080/healthz");
        let options = [
            "--silent",
            "--noproxy",
            "*",
            "--max-time",
            "1",
            "--output",
            "/dev/null",
        ];
        let arguments = [&options[..], &["--write-out", "%{remote_ip}", &url]].concat();
        self.run("curl", &arguments)?.parse().ok()
    }
}

impl Drop for Resolver {
    fn drop(&mut self) {
        _ = self.daemon.kill();
        _ = self.daemon.wait();
    }
}
