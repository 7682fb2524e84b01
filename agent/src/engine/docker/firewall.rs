//! Installs the firewall rules that admit functions to the gateway and restrict closed networks. The rules go in this
//! node's own chain, and are installed with the same iptables programs that Docker uses. [`super::rules`] generates them.

use std::{env, fs, io, net::IpAddr, process::Stdio, time::Duration};

use api::{Message, NodeId, access::namespaces::Network, message};
use if_addrs::IfAddr;
use tokio::{io::AsyncWriteExt, process::Command, time::timeout};

use super::{
    netlink::{AddressWatch, RuleCounter},
    rules::{HostNetwork, chain_rules, hooks, name_servers, transaction},
};
use crate::engine::last_output;

/// The time limit for a firewall command. `iptables-restore` waits while other programs change the firewall.
const COMMAND_TIMEOUT: Duration = Duration::from_secs(8);

/// The time limit for a probe. It is long, so that a busy machine is not mistaken for one without a firewall.
const PROBE_TIMEOUT: Duration = Duration::from_secs(60);

/// The kernel setting that sends packets between containers on one bridge through the firewall.
const BRIDGE_FILTER_SYSCTL: &str = "/proc/sys/net/bridge/bridge-nf-call-iptables";

/// Removes a node's firewall rules. Failures are ignored, because a node that cannot change the firewall has no rules
/// to remove.
pub(super) async fn remove_rules(node: NodeId) {
    _ = Firewall::of(node).set(Vec::new()).await;
    _ = Firewall::nat_of(node).set(Vec::new()).await;
}

/// The part of the network rules that this machine cannot enforce, with the cause.
#[derive(Clone, Debug)]
pub enum FirewallGap {
    /// This process cannot install any rules.
    All(Message),
    /// Traffic between the containers of one network bypasses the rules.
    WithinNetworks(Message),
}

impl FirewallGap {
    /// Finds the gap by trying, if there is one.
    pub(super) async fn probe() -> Option<Self> {
        // Reading the rules needs the same capability as changing them.
        match run(PROBE_TIMEOUT, "iptables-save", &["-t", "filter"], "").await {
            Ok(_) => check_bridge_filter().err().map(Self::WithinNetworks),
            Err(reason) => Some(Self::All(reason)),
        }
    }

    /// Returns the warning of a virtual Pi that runs restricted functions despite this gap.
    pub fn warning(&self) -> Message {
        match self.clone() {
            Self::All(reason) => message!(
                "engine.rules-not-enforced",
                "Network rules are not enforced: restricted functions can reach the whole network, and \
                 functions cannot connect to apps. Run the demo with sudo to fix both ({reason})",
                reason
            ),
            Self::WithinNetworks(reason) => message!(
                "engine.rules-partly-enforced",
                "Network rules do not keep restricted functions apart, because {reason}",
                reason
            ),
        }
    }
}

/// This node's iptables chain.
#[derive(Debug)]
pub(super) struct Firewall {
    table: &'static str,
    chain: String,
    /// The rules that were last installed, and how iptables listed them right afterwards. If iptables later lists
    /// something different, another program has changed them.
    installed: Option<(Vec<String>, Vec<String>)>,
    counter: RuleCounter,
    /// The kernel's count of changes just before a listing last matched `installed`.
    verified_at: Option<u32>,
}

impl Firewall {
    pub(super) fn of(node: NodeId) -> Self {
        Self {
            table: "filter",
            chain: format!("BRAMBLE-{}", node.tail()),
            installed: None,
            counter: RuleCounter::default(),
            verified_at: None,
        }
    }

    /// Returns the node's chain for redirecting connections.
    pub(super) fn nat_of(node: NodeId) -> Self {
        Self {
            table: "nat",
            ..Self::of(node)
        }
    }

    /// Ensures that the chain contains exactly these rules, and that packets are sent through it. Idempotent.
    ///
    /// # Errors
    /// Returns the cause of the failure and its fix.
    pub(super) async fn set(&mut self, rules: Vec<String>) -> Result<(), Message> {
        let count = self.counter.read();
        let is_untouched = count.is_some() && count == self.verified_at;
        if is_untouched && self.installed.as_ref().is_some_and(|(set, _)| *set == rules) {
            return Ok(());
        }
        self.verified_at = None;
        let listed = list(self.table).await?;
        let current: Vec<_> = chain_rules(&self.chain, &listed).map(str::to_owned).collect();
        if let Some((set, last_listing)) = &self.installed
            && *set == rules
            && *last_listing == current
        {
            // The kernel does not count changes to the legacy tables.
            let is_counted = listed
                .lines()
                .next()
                .is_some_and(|line| line.contains("(nf_tables)"));
            self.verified_at = count.filter(|_| is_counted);
            return Ok(());
        }
        if let Some(transaction) = transaction(&self.chain, &rules, &listed) {
            run(
                COMMAND_TIMEOUT,
                "iptables-restore",
                &["--noflush", "--wait"],
                &transaction,
            )
            .await?;
        }
        let listed = list(self.table).await?;
        let current: Vec<_> = chain_rules(&self.chain, &listed).map(str::to_owned).collect();
        let jumps = if rules.is_empty() { 0 } else { hooks(&listed).len() };
        if current.len() != rules.len() + jumps {
            return Err(message!(
                "engine.firewall-busy",
                "another program is changing this node's firewall; retrying"
            ));
        }
        self.installed = Some((rules, current));
        Ok(())
    }
}

/// Returns the networks that this machine is on, by interface.
fn local_networks() -> Vec<(String, Network)> {
    let interfaces = if_addrs::get_if_addrs().unwrap_or_default().into_iter();
    let networks = interfaces.filter_map(|interface| match interface.addr {
        IfAddr::V4(address) => {
            let network = format!("{}/{}", address.ip, address.prefixlen).parse();
            Some((interface.name, network.ok()?))
        }
        IfAddr::V6(_) => None,
    });
    networks.collect()
}

/// Caches this machine's networks. Listing them is slow, because every container has an interface.
#[derive(Debug, Default)]
pub(super) struct HostCache {
    watch: AddressWatch,
    networks: Vec<(String, Network)>,
}

impl HostCache {
    /// Returns the same as [`HostNetwork::detect`].
    pub(super) fn detect(&mut self, gateway: Option<IpAddr>) -> HostNetwork {
        if self.watch.may_have_changed() || self.networks.is_empty() {
            self.networks = local_networks();
        }
        HostNetwork::on(self.networks.clone(), gateway)
    }
}

impl HostNetwork {
    /// Inspects this machine. `gateway` is the address at which functions reach the gateway.
    pub(super) fn detect(gateway: Option<IpAddr>) -> Self {
        Self::on(local_networks(), gateway)
    }

    fn on(networks: Vec<(String, Network)>, gateway: Option<IpAddr>) -> Self {
        Self {
            gateway,
            name_servers: name_servers(&fs::read_to_string("/etc/resolv.conf").unwrap_or_default()),
            networks,
        }
    }

    /// Checks that at least one of these interfaces exists on this machine.
    ///
    /// # Errors
    /// If none of them exists. The message gives the cause and a fix.
    pub(super) fn check_local<'a>(
        &self,
        interfaces: impl IntoIterator<Item = &'a String>,
    ) -> Result<(), Message> {
        let is_local = |interface: &String| self.networks.iter().any(|(name, _)| name == interface);
        if !interfaces.into_iter().any(is_local) {
            return Err(message!(
                "engine.docker-not-local",
                "Docker's networks are not on this machine; run Docker locally and as root"
            ));
        }
        Ok(())
    }

    /// Checks that packets from these interfaces pass through this machine's firewall.
    ///
    /// # Errors
    /// If the packets bypass the firewall. The message gives the cause and a fix.
    pub(super) fn check<'a>(&self, interfaces: impl IntoIterator<Item = &'a String>) -> Result<(), Message> {
        self.check_local(interfaces)?;
        check_bridge_filter()
    }
}

fn check_bridge_filter() -> Result<(), Message> {
    let are_filtered = fs::read_to_string(BRIDGE_FILTER_SYSCTL);
    if !are_filtered.is_ok_and(|value| value.trim() == "1") {
        return Err(message!(
            "engine.bridges-unfiltered",
            "traffic between containers bypasses the firewall; run `modprobe br_netfilter` and `sysctl \
             net.bridge.bridge-nf-call-iptables=1` as root"
        ));
    }
    Ok(())
}

/// Lists the rules of all programs in all tables. Skips the tools that are not installed.
pub(super) async fn list_all_backends() -> String {
    let list = |program: &'static str, arguments: &'static [&'static str]| async move {
        run(PROBE_TIMEOUT, program, arguments, "")
            .await
            .unwrap_or_default()
    };
    let current = list("iptables-nft-save", &[]).await;
    let legacy = list("iptables-legacy-save", &[]).await;
    let native = list("nft", &["--stateless", "list", "ruleset"]).await;
    [current, legacy, native].concat()
}

async fn list(table: &str) -> Result<String, Message> {
    run(COMMAND_TIMEOUT, "iptables-save", &["-t", table], "").await
}

/// Runs a program with `input` on stdin, and returns its output.
pub(super) async fn run(
    limit: Duration,
    program: &str,
    arguments: &[&str],
    input: &str,
) -> Result<String, Message> {
    // An ordinary user's PATH lacks the folders of these programs.
    let mut path = env::var_os("PATH").unwrap_or_else(|| "/usr/bin".into());
    path.push(":/usr/sbin:/sbin");
    // Given only a name and another PATH, the standard library would fork the whole node to search for the program.
    let found = env::split_paths(&path)
        .map(|folder| folder.join(program))
        .find(|file| file.is_file());
    let execute = async {
        let mut child = Command::new(found.ok_or(io::ErrorKind::NotFound)?)
            .env("PATH", path)
            .args(arguments)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .kill_on_drop(true)
            .spawn()?;
        if let Some(mut stdin) = child.stdin.take() {
            // Ignore errors from writing. If the program exits before reading all its input, its error output gives the
            // reason.
            _ = stdin.write_all(input.as_bytes()).await;
        }
        child.wait_with_output().await
    };
    let output = timeout(limit, execute)
        .await
        .unwrap_or(Err(io::ErrorKind::TimedOut.into()));
    match output {
        Ok(output) if output.status.success() => Ok(String::from_utf8_lossy(&output.stdout).into_owned()),
        // The program failed, for example because the node does not run as root.
        Ok(output) => Err(last_output::of(&output.stderr).into()),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Err(message!(
            "engine.iptables-missing",
            "{program} was not found; install iptables",
            program
        )),
        Err(error) => Err(message!(
            "engine.iptables-failed",
            "{program} failed: {error}",
            program,
            error
        )),
    }
}
